-- Reads records for Get and Scan, including expired ones. Rows without a topic are heartbeats or metadata.
SELECT {keyColumns}, {state}, owner, attempts, runs, lease_ms, horizon_ms, keep_ms, fence, expire_time,
	{leaseEnd} - {now}, LEAST(expire_time, 9000000000000000) - {now}, {absent}, {steps}
FROM {table} WHERE topic <> '' AND {where}

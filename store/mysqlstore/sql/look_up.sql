-- Returns the done records among the given keys, each with its remaining retention in milliseconds. A read-only
-- server returns no rows, because the records may have been deleted since it was the primary.
SELECT {uniqueKey}, LEAST(expire_time, {latestExpiry}) - {now}
FROM {table} WHERE ({keys}) AND {state} = 'CONSUMED' AND NOT ({absent})
AND NOT (@@read_only OR @@innodb_read_only)

-- Writes a node's heartbeat, or the marker that an application suspects a loss of records. The row cannot collide
-- with a record, because its topic is empty.
--
-- The column fence holds the sequence number. The column decision keeps the previous sequence number for
-- heartbeat_reply.sql, or 0 if there was none.
INSERT INTO {table} ({keyColumns}, status, owner, attempts, lease_ms, horizon_ms, keep_ms, fence, change_time, expire_time)
VALUES ({row})
ON DUPLICATE KEY UPDATE
decision = IF(expire_time <= {now}, 0, fence),
fence = VALUES(fence),
change_time = VALUES(change_time),
expire_time = VALUES(expire_time)

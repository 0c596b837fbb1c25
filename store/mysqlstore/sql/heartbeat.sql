-- One sign of life of a node, or that an application doubts its records. It is a
-- row with a status of its own, which is no record: nobody else can have its key,
-- because no topic is empty.
--
-- decision keeps the number from before for beat.sql, 0 if there was none.
INSERT INTO {table} ({names}, status, owner, attempts, lease_ms, horizon_ms, keep_ms, fence, change_time, expire_time)
VALUES ({row})
ON DUPLICATE KEY UPDATE
decision = IF(expire_time <= {now}, 0, fence),
fence = VALUES(fence),
change_time = VALUES(change_time),
expire_time = VALUES(expire_time)

-- Saves metadata items. Each item is a row without a topic, which a sweep deletes after it has expired.
INSERT INTO {table} ({keyColumns}, status, owner, attempts, lease_ms, horizon_ms, keep_ms, note, change_time, expire_time)
VALUES {rows}
ON DUPLICATE KEY UPDATE
note = VALUES(note),
change_time = {now},
expire_time = VALUES(expire_time)

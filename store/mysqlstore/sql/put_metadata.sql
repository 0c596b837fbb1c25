-- Saves notes. Like a pulse, a note is a row without a topic, which a sweep
-- removes when it has expired.
INSERT INTO {table} ({names}, status, owner, attempts, lease_ms, horizon_ms, keep_ms, note, change_time, expire_time)
VALUES {rows}
ON DUPLICATE KEY UPDATE
note = VALUES(note),
change_time = {now},
expire_time = VALUES(expire_time)

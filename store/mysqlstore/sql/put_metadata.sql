-- Saves metadata items. Each item is a row in the table of records, which a sweep deletes after it has expired.
INSERT INTO {table} ({keyColumns}, status, owner, data, retention_ms, expire_time)
VALUES {rows}
ON DUPLICATE KEY UPDATE data = VALUES(data), retention_ms = VALUES(retention_ms), expire_time = VALUES(expire_time)

-- Writes a node's heartbeat, or the marker that an application suspects a loss of records. The column fencing_token
-- holds the sequence number.
INSERT INTO {table} ({keyColumns}, status, owner, fencing_token, retention_ms, expire_time)
VALUES ({key}, 'HEARTBEAT', X'', ?, ?, {now} + ?)
ON DUPLICATE KEY UPDATE fencing_token = VALUES(fencing_token), expire_time = VALUES(expire_time)

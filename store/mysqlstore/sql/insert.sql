-- Inserts the records of new keys, in the order of the unique key. If any key has a row, the statement fails with a
-- duplicate-key error and inserts nothing.
INSERT INTO {table} ({keyColumns}, status, owner, attempts, lease_ms, retention_ms, {extraColumn}, expire_time)
VALUES {rows}

-- Finds expired rows with the given status, the oldest first. It locks nothing; sweep.sql checks the expiry again.
SELECT {keyColumns}, expire_time FROM {table} WHERE {status} AND expire_time <= {now} AND {absent}
ORDER BY expire_time LIMIT {limit}

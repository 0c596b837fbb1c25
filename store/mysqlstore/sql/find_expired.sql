-- Finds the expired rows in a range of keys. It locks nothing; sweep.sql checks the expiry again.
SELECT {keyColumns} FROM {table}{useKey} WHERE {range} AND {expiry} <= {clock} ORDER BY {keyColumns} LIMIT {limit}

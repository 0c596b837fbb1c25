-- Reads the records of the given keys, including expired ones. The first condition checks the session even if no row
-- is found; see session.go.
SELECT {keyColumns}, {record} FROM {table} WHERE {now} > 0 AND ({keys})

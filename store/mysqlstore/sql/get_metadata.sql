-- Reads the metadata items of the given groups, each with its age in milliseconds.
SELECT {keyColumns}, IF(data IS NULL, X'', data), GREATEST({now} - (expire_time - retention_ms), 0)
FROM {table} WHERE ({groups}) AND expire_time > {now}

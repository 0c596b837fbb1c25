-- Reads the metadata items of the given groups, each with its age in milliseconds.
SELECT {keyColumns}, note, GREATEST({now} - change_time, 0)
FROM {table} WHERE ({groups}) AND topic = '' AND expire_time > {now}

-- Reads records for Get and Scan, including expired ones. Rows without a topic are heartbeats or metadata.
SELECT {keyColumns}, {record}, expire_time, {steps}
FROM {table} WHERE topic <> '' AND {where}

-- Reads records for Get and Scan, including expired ones.
SELECT {keyColumns}, {record}, {steps} FROM {table} {where}

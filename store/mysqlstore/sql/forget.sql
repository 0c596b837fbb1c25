-- Deletes a record, unless it is a claim whose lease is still running. A claim without its durations is corrupt.
--
-- Result: the number of deleted rows, 0 or 1.
DELETE FROM {table} WHERE {keys}
AND NOT ({state} = 'CONSUMING' AND {hasDurations} AND {leaseEnd} > {now}) AND NOT ({absent})

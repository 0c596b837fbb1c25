-- Deletes a record, unless it is a claim whose lease is still running.
--
-- Result: the number of deleted rows, 0 or 1.
DELETE FROM {table} WHERE {keys}
AND NOT ({state} = 'CONSUMING' AND {leaseEnd} > {now} AND NOT ({absent})) AND NOT ({absent})

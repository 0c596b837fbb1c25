-- Deletes the given rows if they are still expired. Rows are locked in key order, as in all other statements;
-- deleting in the order of expire_time would deadlock with claims.
--
-- Result: the number of deleted rows.
DELETE FROM {table} WHERE ({keys}) AND {absent}

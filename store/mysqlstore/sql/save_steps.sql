-- Replaces the steps of claims. Each claim's condition also requires that the saved steps have a lower version.
-- Repeating the statement changes nothing.
-- IF() stops the optimizer from using an index on status or expire_time, where it would lock a range of rows.
--
-- Result: the number of changed rows. If it is too low, the rows are read with load_steps.sql.
UPDATE {table} SET data = CASE {steps} ELSE data END
WHERE ({owned}) AND IF({state} = 'CONSUMING' AND NOT ({absent}), 1, 0)

-- Replaces the steps of claims. Each claim's condition also requires that the saved steps have a lower version.
-- Repeating the statement changes nothing.
--
-- Result: the number of changed rows. If it is too low, the rows are read with load_steps.sql.
UPDATE {table}{useKey} SET data = CASE {steps} ELSE data END
WHERE ({owned}) AND {state} = 'CONSUMING' AND NOT ({absent})

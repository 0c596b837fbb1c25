-- Replaces the steps of claims. Each claim's condition also requires that the saved steps have no higher version.
-- Repeating the statement changes nothing.
--
-- Result: the last insert ID is 1 if a row matched, else 0. Unchanged rows are read back with load_steps.sql.
UPDATE {table} SET
decision = 0 * LAST_INSERT_ID(1),
note = CASE {steps} ELSE note END
WHERE ({owned}) AND {state} = 'CONSUMING' AND NOT ({absent})

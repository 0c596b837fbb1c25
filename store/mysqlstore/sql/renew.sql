-- Restarts the stored lease of claims, including expired claims that nobody has taken over.
--
-- Result: the last insert ID is 1 if a row matched, else 0. Several rows are read back with read_back.sql.
UPDATE {table} SET
decision = 0 * LAST_INSERT_ID(1),
expire_time = {now} + lease_ms + {expiryMargin}
WHERE ({owned}) AND {state} = 'CONSUMING' AND NOT ({absent})

-- Restarts the stored lease of claims, including expired claims that nobody has taken over.
--
-- Result: the number of changed rows. If it is too low, the rows are read to find out why.
UPDATE {table}{useKey} SET expire_time = {now} + lease_ms + {expiryMargin}
WHERE ({owned}) AND {state} = 'CONSUMING' AND {expiry} > {clock}

-- Marks the callers' own claims as done.
--
-- Result: the number of changed rows. If it is too low, the rows are read to find out why.
UPDATE {table}{useKey}
SET status = 'CONSUMED', lease_ms = NULL, data = NULL, retention_ms = {retention},
expire_time = {nowIfAutocommit} + {retention}{setFingerprint}
WHERE ({owned}) AND {state} = 'CONSUMING' AND {expiry} > {clock}

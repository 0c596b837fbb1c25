-- Marks the callers' own claims as done.
-- IF() stops the optimizer from using an index on status or expire_time, where it would lock a range of rows.
--
-- Result: the number of changed rows. If it is too low, the rows are read to find out why.
UPDATE {table}
SET status = 'CONSUMED', lease_ms = NULL, data = NULL, retention_ms = {retention},
expire_time = {nowIfAutocommit} + {retention}{setFingerprint}
WHERE ({owned}) AND IF({state} = 'CONSUMING' AND {expiry} > {clock}, 1, 0)

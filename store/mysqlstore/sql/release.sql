-- Releases claims. {ran} is 1 if the handler ran, which counts as an attempt and a run, and 0 if the claim does not
-- count. Repeating the statement changes nothing.
--
-- Result: the last insert ID is 1 if a row matched, else 0. Several rows are read back with read_back.sql.
UPDATE {table} SET
decision = 0 * LAST_INSERT_ID(1),
attempts = IF({state} = 'CONSUMING', attempts - 1 + {ran}, attempts),
runs = IF({state} = 'CONSUMING', runs + {ran}, runs),
expire_time = IF({state} = 'CONSUMING', {now} + {releasedTTL}, expire_time),
change_time = IF({state} = 'CONSUMING', {now}, change_time),
{setReleased}
WHERE ({owned}) AND {state} IN ('CONSUMING', 'RELEASED') AND NOT ({absent})

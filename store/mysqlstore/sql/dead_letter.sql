-- Marks a claimed record as dead for {retention} milliseconds. Repeating the statement changes nothing.
--
-- Result: the last insert ID is 1 if the row matched, else 0.
UPDATE {table} SET
decision = 0 * LAST_INSERT_ID(1),
expire_time = IF({state} = 'CONSUMING', {now} + {retention}, expire_time),
keep_ms = IF({state} = 'CONSUMING', {retention}, keep_ms),
change_time = IF({state} = 'CONSUMING', {now}, change_time),
{setDead}
WHERE ({owned}) AND {state} IN ('CONSUMING', 'PARKED') AND NOT ({absent})

-- Issues the next fencing token to the owner of a claim, and restores the record's expiry if it was lost.
--
-- Result: the last insert ID is the fencing token, or 0 if no row matched.
UPDATE {table} SET
fence = LAST_INSERT_ID(GREATEST(fence + 1, {now})),
expire_time = LEAST(expire_time, {now} + lease_ms + {expiryMargin})
WHERE ({owned}) AND {state} = 'CONSUMING' AND NOT ({absent})

-- Deletes the record, unless it is a claim whose lease is still running.
-- KEYS   1 record
-- Result {0} there is no record
--        {1} deleted
--        {2} the claim is running, nothing changed
if not raw then return {dropped} end
if record and record.kind == 'P' and (ttl < 0 or ttl > record.attempt_retention) then return {2} end
redis.call('DEL', unpack(KEYS))
return {1}

-- Issues a fencing token that is higher than the record's previous one. It is at least the server's time in
-- milliseconds, so that tokens keep rising after a record is deleted. The lease does not change.
-- KEYS   1 record
-- ARGV   1 owner ID
-- Result {fencing token}, which is above 0
--        {0} not owner, nothing changed
if not record or record.kind ~= 'P' or record.owner ~= ARGV[1] then return {0} end
restore_expiry(record)
local time = redis.call('TIME')
local fencing_token = math.max(record.fencing_token + 1, time[1] * 1000 + math.floor(time[2] / 1000))
write(math.max(ttl, 1), 'P', record.owner, record.attempt, record.runs, record.lease,
  record.attempt_retention, fencing_token)
return {fencing_token}

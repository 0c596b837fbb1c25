-- Reads the record and changes nothing. A record that has lost its expiry is reported with its full time to live,
-- because the next claim restores that.
-- KEYS   1 record
-- ARGV   2 optional: if it is given, the steps of a valid record follow the numbers of the result
-- Result {status, owner, owner, owner, owner, attempt, runs, lease, attempt retention, fencing token, lease left, ttl}
--        status      0 no record, 1 running, 2 retrying, 3 done, 4 dead, 5 corrupt
--        owner       the owner ID as four 32-bit numbers
--        lease       for a done or dead record, the retention instead
--        lease left  negative after the lease has ended; 0 for a done or dead record
--        All durations are milliseconds. The fingerprint may follow, see with_fingerprint.
if not raw then return {0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0} end
if not record then return {5, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, math.max(ttl, 0)} end

local longest, status = life(record), ({P = 1, R = 2, D = 3, X = 4})[record.kind]
local expires, left = (ttl < 0 or ttl > longest) and longest or ttl, 0
if status <= 2 then
  left = expires - record.attempt_retention
  if left <= 0 then status = 2 end
end
local lease = record.owner ~= '' and (record.lease or record.retention) or 0 -- A Java claim's lease is unknown.
local answer = {status}
for i = 1, 25, 8 do
  answer[#answer + 1] = tonumber(string.sub(record.owner, i, i + 7), 16) or 0
end
for _, n in ipairs({record.attempt or 0, record.runs or 0, lease, record.attempt_retention or 0,
    record.fencing_token or 0, left, expires}) do
  answer[#answer + 1] = n
end
with_fingerprint(answer)
if ARGV[2] then answer[#answer + 1] = steps end
return answer

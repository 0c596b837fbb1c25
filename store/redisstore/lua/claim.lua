-- Claims the key, or reports why it cannot be claimed.
-- KEYS   1 record
-- ARGV   1 owner ID, 2 lease, 3 attempt retention, 4 the sum of 1 for NoTakeOver and 2 for SameMessageOnly
-- Result {0, 0, 0}           not owner: this owner has already released its claim, so the call is a late retry
--        {1, attempt, runs}  claimed
--        {2, left, restored} busy; left is the remaining lease. If the claim has expired, left is 0, and the server's
--                            time follows in seconds and microseconds, unless TIME is not allowed
--        {3, 0, restored}    done; the fingerprint may follow, see with_fingerprint
--        {4, 0, restored}    dead, either for the message in the owner ID or for all messages
--        {5, 0, 0}           corrupt: the value is not a valid record
--        {6, 0, 0}           the record is that of another message, and SameMessageOnly is set
--        restored is 1 if the record had lost its expiry and got it back
local owner, lease, attempt_retention, flags = unpack(ARGV)
local no_take_over, same_message_only = flags == '1' or flags == '3', flags == '2' or flags == '3'
local NO_MESSAGE = '0000000000000000'

local function grant(attempt, runs, fencing_token)
  if record and steps ~= '' then
    local left = record.retention or record.attempt_retention
    if ttl >= 0 then left = math.min(left, ttl) end
    attempt_retention = math.max(tonumber(attempt_retention), left)
  end
  write(lease + attempt_retention, 'P', owner, attempt, runs, lease, attempt_retention, fencing_token)
  return {1, attempt, runs}
end

local function take_over(runs, fencing_token)
  local message = string.sub(owner, 17)
  local same_message = message ~= NO_MESSAGE and message == string.sub(record.owner, 17)
  if same_message_only and not same_message then return {6, 0, 0} end
  return grant(record.attempt + 1, runs, fencing_token)
end

if not raw then return grant(1, 0, 0) end
if not record then return {5, 0, 0} end
if record.kind == 'D' then return with_fingerprint({3, 0, restore_expiry(record)}) end
if record.kind == 'X' then
  local message = string.sub(record.owner, 17)
  if message == NO_MESSAGE or message == string.sub(owner, 17) then return {4, 0, restore_expiry(record)} end
  return take_over(0, 0)
end
if record.owner == owner then
  if record.kind == 'R' then return {0, 0, 0} end
  return grant(record.attempt, record.runs, record.fencing_token)
end
if record.kind == 'P' then
  local restored = restore_expiry(record)
  if ttl > record.attempt_retention then return {2, ttl - record.attempt_retention, restored} end
  if no_take_over then
    local time = redis.pcall('TIME')
    return {2, 0, restored, tonumber(time[1]), tonumber(time[2])}
  end
end
return take_over(record.runs, record.fencing_token)

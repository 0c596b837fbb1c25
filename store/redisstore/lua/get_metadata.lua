-- Reads the metadata of one group and changes nothing.
-- KEYS   1 the group's hash
-- Result {name, age, text, …} for each item that has not expired; age is in milliseconds

-- A replica, whose data may be stale, refuses a PEXPIRE that keeps the expiry as it is. The SET of master.lua cannot
-- be used here, because Kvrocks lets SET NX replace a hash.
local ttl = redis.call('PTTL', KEYS[1])
local refusal = ttl ~= -1 and redis.pcall('PEXPIRE', KEYS[1], integer(math.max(ttl, 1)))
if type(refusal) == 'table' and string.find(refusal.err or '', 'READONLY', 1, true) then
  return {err = "READONLY You can't write against a read only replica."}
end

local time = redis.call('TIME')
local fields, answer = redis.call('HGETALL', KEYS[1]), {}
local now = time[1] * 1000 + math.floor(time[2] / 1000)
for i = 1, #fields, 2 do
  local _, last, saved, expires = string.find(fields[i + 1], '^(%d+)|(%d+)|')
  if saved and tonumber(expires) > now then
    local n = #answer
    answer[n + 1] = fields[i]
    answer[n + 2] = integer(math.max(now - saved, 0))
    answer[n + 3] = string.sub(fields[i + 1], last + 1)
  end
end
return answer

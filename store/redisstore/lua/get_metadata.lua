-- Reads the metadata of one group and changes nothing.
-- KEYS   1 the group's hash
-- Result {name, age, text, …} for each item that has not expired; age is in milliseconds
local time, fields, answer = redis.call('TIME'), redis.call('HGETALL', KEYS[1]), {}
local now = time[1] * 1000 + math.floor(time[2] / 1000)
for i = 1, #fields, 2 do
  local saved, expires, text = string.match(fields[i + 1], '^(%d+)|(%d+)|(.*)$')
  if saved and tonumber(expires) > now then
    for _, value in ipairs({fields[i], tostring(math.max(now - saved, 0)), text}) do answer[#answer + 1] = value end
  end
end
return answer

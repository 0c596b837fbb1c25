-- notes: reads a board. It changes nothing.
-- KEYS   1 board
-- Result {name, age, text, …} of each note that has not expired; age is in milliseconds
local time, fields, answer = redis.call('TIME'), redis.call('HGETALL', KEYS[1]), {}
local now = time[1] * 1000 + math.floor(time[2] / 1000)
for i = 1, #fields, 2 do
  local posted, expires, text = string.match(fields[i + 1], '^(%d+)|(%d+)|(.*)$')
  if posted and tonumber(expires) > now then
    for _, value in ipairs({fields[i], tostring(math.max(now - posted, 0)), text}) do answer[#answer + 1] = value end
  end
end
return answer

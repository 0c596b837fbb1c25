-- Runs before forget.lua and deletes keys that hold another Redis type than a string. Reading the record would
-- fail on such a key with WRONGTYPE.
local dropped = 0
for _, key in ipairs(KEYS) do
  local value = redis.pcall('GET', key)
  if type(value) == 'table' and string.find(value.err, 'WRONGTYPE', 1, true) then
    redis.call('DEL', key)
    dropped = 1
  end
end

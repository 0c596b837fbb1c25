-- Saves one metadata item. A group is a Redis hash from item name to "saved|expires|text". The hash lives as long
-- as its longest-lived item.
-- KEYS   1 the group's hash
-- ARGV   1 name, 2 text, 3 retention
-- Result 1
local time, retention = redis.call('TIME'), tonumber(ARGV[3])
local now = time[1] * 1000 + math.floor(time[2] / 1000)
redis.call('HSET', KEYS[1], ARGV[1], now .. '|' .. (now + retention) .. '|' .. ARGV[2])
if redis.call('PTTL', KEYS[1]) < retention then
  redis.call('PEXPIRE', KEYS[1], ARGV[3])
end
return 1

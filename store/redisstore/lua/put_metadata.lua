-- Saves one metadata item. A group is a Redis hash from item name to "saved|expires|text". The hash lives as long
-- as its longest-lived item.
-- KEYS   1 the group's hash
-- ARGV   1 name, 2 text, 3 retention
-- Result 1
local time, retention = redis.call('TIME'), tonumber(ARGV[3])
local now = time[1] * 1000 + math.floor(time[2] / 1000)
local added = redis.call('HSET', KEYS[1], ARGV[1], now .. '|' .. (now + retention) .. '|' .. ARGV[2])
local ttl = redis.call('PTTL', KEYS[1])
if ttl < retention then
  redis.call('PEXPIRE', KEYS[1], ARGV[3])
end

-- Redis keeps expired items while their hash lives. So each item that makes a hash longer looks at five others and
-- deletes the expired ones. A server that refuses these commands only keeps more, so their errors are ignored.
if added == 1 and ttl ~= -1 then
  local sample = redis.pcall('HRANDFIELD', KEYS[1], '5', 'WITHVALUES')
  for i = 1, type(sample) == 'table' and #sample or 0, 2 do
    local expires = string.match(sample[i + 1], '^%d+|(%d+)|')
    if expires and tonumber(expires) <= now then
      redis.pcall('HDEL', KEYS[1], sample[i])
    end
  end
end
return 1

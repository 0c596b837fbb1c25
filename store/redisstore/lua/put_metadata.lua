-- post: saves a note. A board is a hash of posted|expires|text by name, and lives as long as its last note.
-- KEYS   1 board
-- ARGV   1 name, 2 text, 3 keep
-- Result 1
local time, keep = redis.call('TIME'), tonumber(ARGV[3])
local now = time[1] * 1000 + math.floor(time[2] / 1000)
redis.call('HSET', KEYS[1], ARGV[1], now .. '|' .. (now + keep) .. '|' .. ARGV[2])
if redis.call('PTTL', KEYS[1]) < keep then redis.call('PEXPIRE', KEYS[1], ARGV[3]) end
return 1

-- Reads one digest; every script about a bucket includes this file. A bucket is a hash with these fields:
--   digest (12 bytes)   its expiry (4 bytes), and then its fingerprint (8 bytes) if it has one
--   "h", the header     when expired digests were last removed (4 bytes), and when the bucket expires (4 bytes)
-- Times are Unix seconds, and all numbers are big-endian.
-- KEYS   1 bucket
-- ARGV   1 digest
-- Result of every script: {left}, the milliseconds that the digest had left before the script ran, or {0}. The
--        fingerprint may follow as two 32-bit numbers.
local time = redis.call('TIME')
local now = time[1] * 1000 + math.floor(time[2] / 1000)
local header, value = unpack(redis.call('HMGET', KEYS[1], 'h', ARGV[1]))
local expiry = value and struct.unpack('>I4', value) or 0
local found = {math.max(expiry * 1000 - now, 0)}
if found[1] > 0 and #value == 12 then found[2], found[3] = struct.unpack('>I4I4', value, 5) end

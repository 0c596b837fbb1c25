-- Writes a digest; if it exists, the later expiry wins. Four times in each retention, it also removes the bucket's
-- expired digests and extends the bucket's expiry far enough for the digests that HSETNX adds until the next time.
-- ARGV   2 retention, 3 and 4 the fingerprint as two 32-bit numbers
local retention, seconds = tonumber(ARGV[2]), tonumber(time[1])
local function seconds_after(ms) return math.ceil((now + ms) / 1000) end

expiry = math.max(expiry, seconds_after(retention))
value = struct.pack('>I4', expiry)
if ARGV[3] ~= '0' or ARGV[4] ~= '0' then value = value .. struct.pack('>I4I4', ARGV[3], ARGV[4]) end

local swept, ends = struct.unpack('>I4I4', header or string.rep('\0', 8))
if expiry <= ends and math.abs(seconds - swept) * 1000 < retention / 4 then
  redis.call('HSET', KEYS[1], ARGV[1], value)
  return found
end

-- The bucket's expiry never moves earlier, because other callers rely on the header that they have read.
ends = math.max(ends, expiry, seconds_after(retention * 5 / 4 + 2000))
local fields, expired = redis.call('HGETALL', KEYS[1]), {}
for i = 1, #fields, 2 do
  local at = struct.unpack('>I4', fields[i + 1])
  if at > ends then ends = at end
  if at <= seconds and fields[i] ~= 'h' and fields[i] ~= ARGV[1] then expired[#expired + 1] = fields[i] end
end
redis.call('HSET', KEYS[1], 'h', struct.pack('>I4I4', seconds, ends), ARGV[1], value)
redis.call('PEXPIRE', KEYS[1], integer(ends * 1000 - now))
for i = 1, #expired, 1000 do -- unpack fails on a long list.
  redis.call('HDEL', KEYS[1], unpack(expired, i, math.min(i + 999, #expired)))
end
return found

-- A shortcut for the two common claims on records that are shared with Java consumers: the key is done, or it
-- has no record. All other cases fall through to java.lua and claim.lua, which describe KEYS, ARGV and the result.
do
  local main_value = redis.call('GET', KEYS[1])
  if main_value == 'CONSUMED' and redis.call('PTTL', KEYS[1]) > 0 then return {3, 0, 0} end
  if not main_value and not redis.call('GET', KEYS[2]) then
    local owner, lease, attempt_retention = ARGV[1], ARGV[2], ARGV[3]
    local time = redis.call('TIME')
    local ends = time[1] * 1000 + math.floor(time[2] / 1000) + lease
    redis.call('SET', KEYS[1], 'CONSUMING', 'PXAT', integer(ends))
    redis.call('SET', KEYS[2], 'P|' .. owner .. '|1|0|' .. lease .. '|' .. attempt_retention .. '|0',
      'PXAT', integer(ends + attempt_retention))
    return {1, 1, 0}
  end
end

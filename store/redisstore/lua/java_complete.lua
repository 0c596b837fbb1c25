-- A shortcut for the common complete on a record that is shared with Java consumers: the caller still holds the
-- claim, there are no steps, and the retention is a whole number of seconds, at least 1000. All other cases fall
-- through to java.lua and complete.lua, which describe KEYS, ARGV and the result. The shortcut passes only strings
-- to Redis, because formatting a number costs as much as a command.
do
  local owner, retention = ARGV[1], ARGV[2]
  local seconds = #retention > 6 and string.match(retention, '^(%d+)000$')
  local own = seconds and redis.call('GET', KEYS[2])
  local attempt_retention = own and string.match(own, '^P|' .. owner .. '|%d+|%d+|%d+|%d+|(%d+)|%d+$')
  if attempt_retention and redis.call('GET', KEYS[1]) == 'CONSUMING' and
      redis.call('PTTL', KEYS[2]) - redis.call('PTTL', KEYS[1]) == tonumber(attempt_retention) then
    redis.call('SET', KEYS[1], 'CONSUMED', 'EX', seconds)
    redis.call('SET', KEYS[2], 'D|' .. owner .. '|' .. retention, 'PX', '600000')
    return {1}
  end
end

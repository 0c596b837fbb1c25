-- Deletes a claim that was granted for a key whose digest says that it is done. It sets an expiry of 0, so that the
-- Redis user needs no permission for DEL.
-- KEYS   1 record
-- ARGV   1 owner ID
-- Result {1}
local claim = 'P|' .. ARGV[1]
if string.sub(redis.call('GET', KEYS[1]) or '', 1, #claim) == claim then
  redis.call('PEXPIRE', KEYS[1], '0')
end
return {1}

-- Lists the key names with a given prefix in one cluster slot. This script does not include record.lua.
-- KEYS   1 optional: a key in the slot that does not exist. With it, a server answers ASK while the slot is migrating.
--          Without it, the server lists whichever keys of the slot it has.
-- ARGV   1 slot, 2 prefix, 3 the most keys that the slot may hold, because listing them blocks the server
-- Result the key names, or the error CROWDED
local found, names = redis.call('CLUSTER', 'GETKEYSINSLOT', ARGV[1], integer(ARGV[3] + 1)), {}
if #found > tonumber(ARGV[3]) then
  return redis.error_reply('CROWDED slot ' .. ARGV[1] .. ' has more than ' .. ARGV[3] .. ' names, perhaps of' ..
    ' one hash tag: give records a cluster of their own')
end
for _, name in ipairs(found) do
  if string.sub(name, 1, #ARGV[2]) == ARGV[2] then names[#names + 1] = name end
end
return names

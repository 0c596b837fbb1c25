-- Replaces the steps of a claimed key. The expiry does not change, and neither does the key that Java consumers use.
-- KEYS   1 record
-- ARGV   1 owner ID, 2 steps
-- Result {1} saved
--        {0} not owner, or other steps with the same or a higher version are saved; nothing changed
if not record or record.kind ~= 'P' or record.owner ~= ARGV[1] then return {0} end
if steps == ARGV[2] then return {1} end
if steps ~= '' and tonumber(string.sub(steps, 1, 8)) >= tonumber(string.sub(ARGV[2], 1, 8)) then return {0} end
redis.call('SET', KEYS[#KEYS], string.match(raw, '^[^:]*') .. ':' .. ARGV[2], 'KEEPTTL')
return {1}

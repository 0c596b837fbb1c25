-- Restarts the stored lease. It only sets an expiry, which a server that is out of memory still allows.
-- KEYS   1 record
-- ARGV   1 owner ID
-- Result {1} renewed
--        {0} not owner, nothing changed
if not record or record.kind ~= 'P' or record.owner ~= ARGV[1] then return {0} end
extend(life(record))
return {1}

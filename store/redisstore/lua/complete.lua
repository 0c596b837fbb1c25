-- Marks the key as done, whatever its record says. If the key is already done, the longer retention wins.
-- KEYS   1 record
-- ARGV   1 owner ID, 2 retention, 3 optional: fingerprint
-- Result the state that the script found; in every case the key is done afterwards
--        {1} completed: the caller held the claim, or had already completed it
--        {2} another owner had already completed the key
--        {3} late: the claim had been released, dead-lettered or taken over
--        {4} recreated: there was no record
--        {5} repaired: the value was not a valid record
local owner, retention = ARGV[1], tonumber(ARGV[2])

local found = 3
if not raw then
  found = 4
elseif not record then
  found = 5
elseif record.kind == 'D' then
  found = record.owner == owner and 1 or 2
  retention = math.max(retention, record.retention)
elseif record.kind == 'P' and record.owner == owner then
  found = 1
end
fingerprint = ARGV[3] or ''
write(retention, 'D', owner, retention)
return {found}

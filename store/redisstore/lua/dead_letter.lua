-- Marks a claimed key as dead, so that its message is not retried.
-- KEYS   1 record
-- ARGV   1 owner ID, 2 retention
-- Result {1} the record is dead, now or through an earlier try of this call
--        {0} not owner, nothing changed
if not record or record.owner ~= ARGV[1] then return {0} end
if record.kind == 'X' then
  restore_expiry(record)
  return {1}
end
if record.kind ~= 'P' then return {0} end
write(ARGV[2], 'X', record.owner, record.attempt, ARGV[2])
return {1}

-- Restores the longer retention of a done record that a fast-path complete has just overwritten. It does not touch
-- a newer claim.
-- KEYS   1 record
-- ARGV   1 owner ID, 2 retention, 3 optional: fingerprint, for a record that has expired meanwhile
-- Result {1} the key is done for at least that long
--        {0} the done record had expired and the key has been claimed again
local owner, retention = ARGV[1], tonumber(ARGV[2])
if raw and not (record and record.kind == 'D') then return {0} end
if record and record.retention >= retention then return {1} end
if not record then fingerprint = ARGV[3] or '' end
write(retention, 'D', record and record.owner or owner, retention)
return {1}

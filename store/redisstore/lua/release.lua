-- Releases the claim. The record stays for the attempt retention, so that the attempts remain counted.
-- KEYS   1 record
-- ARGV   1 owner ID, 2 "1" if the handler ran, so that the claim counts as an attempt and as a run, else "0"
-- Result {1} released, now or by an earlier try of this call
--        {0} not owner, nothing changed
if not record or record.owner ~= ARGV[1] then return {0} end
if record.kind == 'R' then
  restore_expiry(record)
  return {1}
end
if record.kind ~= 'P' then return {0} end
local attempt = math.max(record.attempt - 1 + ARGV[2], 0)
write(record.attempt_retention, 'R', record.owner, attempt, record.runs + ARGV[2],
  record.attempt_retention, record.fencing_token)
return {1}

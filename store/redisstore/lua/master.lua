-- Ends the script with READONLY on a replica, such as a demoted master, whose data may be stale. The test is a SET
-- whose condition never holds: a replica refuses it, and a master changes nothing. A server that is out of memory
-- refuses SET as well, so the test does not count as a first write that would let the real write through.
-- KEYS   1 any key of the script
do
  local condition = redis.call('PTTL', KEYS[1]) == -2 and 'XX' or 'NX'
  local answer = redis.pcall('SET', KEYS[1], '', 'PX', '1', condition)
  if type(answer) == 'table' and answer.err and string.find(answer.err, 'READONLY', 1, true) then
    return {err = "READONLY You can't write against a read only replica."}
  end
end

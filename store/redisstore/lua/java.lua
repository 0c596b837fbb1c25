-- Runs after record.lua when the records are shared with Java consumers. It turns the value that Java consumers
-- see into a record for the script that follows, and redefines write and extend to update both Redis keys.
-- KEYS   1 main key, the only one that Java consumers use. Its value is one of:
--          CONSUMING   running, expires with the lease; or dead, expires after the retention
--          CONSUMED    done, expires after the retention
--        2 companion, in the format of record.lua; for a done record it lives for COMPANION_TTL at most
-- The main key of a Go claim expires exactly the attempt retention before its companion. Only this tells a
-- Go claim from a Java claim, which has the same value and no owner ID.
local COMPANION_TTL = 600000 -- how long the companion of a done record lives, in milliseconds
local SKEW = 10 -- how far a slot migration may shift the two expiries apart, in milliseconds
local MAX_READS = 10 -- how often the two expiries are read on a server that keeps stalling
local CLAIM_EXPIRE = 60000 -- the Java default for a claim; used if the main key has no expiry
local DONE_EXPIRE = 86400000 -- the Java default for a done record; used if the main key has no expiry

local main_value = redis.call('GET', KEYS[1])
local main_ttl = main_value and redis.call('PTTL', KEYS[1])
if main_ttl == 0 then main_value = false end -- The main key expires within this millisecond.

-- held reports whether the main key still belongs to the claim in the companion. Redis before 7.2 reads its
-- clock for every PTTL, so two TTLs can only be compared if the server did not stall between their reads. The
-- companion's TTL is therefore read before and after that of the main key, until both reads agree.
local function held()
  if main_ttl == -1 then return true end
  local before, main = ttl, main_ttl
  for _ = 1, MAX_READS do
    local after = redis.call('PTTL', KEYS[2])
    if before - after <= 1 then break end
    before = after
    main = redis.call('PTTL', KEYS[1])
  end
  return before > record.attempt_retention and math.abs(before - record.attempt_retention - main) <= SKEW
end

local from_java = false -- true if the record was derived from a value that a Java consumer wrote
if main_value == 'CONSUMED' then
  from_java = not record or record.kind ~= 'D'
  if from_java then
    record = {kind = 'D', owner = '', retention = main_ttl == -1 and DONE_EXPIRE or main_ttl}
  else
    record.retention = math.max(record.retention, main_ttl)
  end
  raw, ttl, steps = main_value, main_ttl, ''
elseif main_value == 'CONSUMING' then
  from_java = not raw or record and (record.kind == 'R' or record.kind == 'P' and not held())
  if from_java then
    local lease = main_ttl == -1 and CLAIM_EXPIRE or main_ttl
    record = {kind = 'P', owner = '', attempt = 0, runs = 0, lease = lease, attempt_retention = 0, fencing_token = 0}
    raw, ttl = main_value, main_ttl
  elseif main_ttl == -1 then
    ttl = main_ttl
  end
elseif main_value then
  raw, record = main_value, nil
end

local function clock()
  local time = redis.call('TIME')
  return time[1] * 1000 + math.floor(time[2] / 1000)
end

-- The companion is written first: after a first write that needs no memory, a server that is out of memory
-- allows the script's other writes, too.
extend = function(life)
  local now, claim = clock(), record.kind == 'P' and not from_java
  if not from_java then
    redis.call('PEXPIREAT', KEYS[2], integer(now + (record.kind == 'D' and math.min(life, COMPANION_TTL) or life)))
  end
  if claim and not main_value then
    redis.call('SET', KEYS[1], 'CONSUMING', 'PXAT', integer(now + life - record.attempt_retention))
  elseif claim then
    redis.call('PEXPIREAT', KEYS[1], integer(now + life - record.attempt_retention))
  elseif main_ttl == -1 then
    redis.call('PEXPIREAT', KEYS[1], integer(now + life))
  end
end

write = function(life, kind, ...)
  local now = clock()
  if kind == 'P' then
    redis.call('SET', KEYS[1], 'CONSUMING', 'PXAT', integer(now + life - select(5, ...)))
  elseif kind == 'R' then
    redis.call('DEL', KEYS[1])
  elseif kind == 'X' then
    redis.call('SET', KEYS[1], 'CONSUMING', 'PXAT', integer(now + life))
  else
    life = math.ceil(life / 1000) * 1000 -- whole seconds, like the SETEX of Java consumers
    redis.call('SET', KEYS[1], 'CONSUMED', 'PXAT', integer(now + life))
    life = math.min(life, COMPANION_TTL)
  end
  redis.call('SET', KEYS[2], encode(kind, ...), 'PXAT', integer(now + life))
end

-- Reads and parses the record; every script about a record includes this file. The record is the script's last key,
-- and its value has one of these forms:
--   P|owner|attempt|runs|lease|attempt_retention|fencing_token   claimed, expires after lease + attempt_retention
--   R|owner|attempt|runs|attempt_retention|fencing_token         released, expires after attempt_retention
--   D|owner|retention                                            done, expires after retention
--   X|owner|attempt|retention                                    dead, expires after retention
-- owner is 32 lower-case hex digits; the last 16 identify the message or are zeros. attempt counts the claims, except
-- those released before the handler ran. runs counts the claims released after the handler ran. Durations are
-- milliseconds. fencing_token is 0 if none was issued.
-- If steps were saved, a colon and the steps follow: eight digits, their version, and then any bytes. A done record
-- has no steps. If it has a fingerprint, a colon and 16 lower-case hex digits follow instead.
-- If the key holds another Redis type, GET raises WRONGTYPE and the script ends without a change.
local raw = redis.call('GET', KEYS[#KEYS])
local ttl = redis.call('PTTL', KEYS[#KEYS])

local FIELDS = {
  P = {'attempt', 'runs', 'lease', 'attempt_retention', 'fencing_token'},
  R = {'attempt', 'runs', 'attempt_retention', 'fencing_token'},
  D = {'retention'},
  X = {'attempt', 'retention'},
}
local MAY_BE_ZERO = {attempt = true, runs = true, fencing_token = true}

-- decode returns the fields of a value, or nil if the value is not a valid record. Numbers have at most 13
-- digits, because Lua prints only 14 digits exactly and scripts add to the numbers.
local function decode(value)
  local kind, owner, rest, tail = string.match(value, '^([PRDX])|([0-9a-f]+)|([%d|]+)()')
  if not kind or #owner ~= 32 then return nil end
  local pattern = kind == 'D' and '^:' .. string.rep('[0-9a-f]', 16) .. '$' or '^:%d%d%d%d%d%d%d%d'
  if tail <= #value and not string.find(value, pattern, tail) then return nil end
  local record, names, i = {kind = kind, owner = owner}, FIELDS[kind], 0
  if tail <= #value then record[kind == 'D' and 'fingerprint' or 'steps'] = string.sub(value, tail + 1) end
  for digits in string.gmatch(rest .. '|', '(%d*)|') do
    i = i + 1
    local name, n = names[i], tonumber(digits)
    if not name or not n or #digits > 13 then return nil end
    if string.byte(digits) == 48 and (#digits > 1 or not MAY_BE_ZERO[name]) then return nil end
    record[name] = n
  end
  return i == #names and record or nil
end

-- life returns the full time to live of a record, in milliseconds.
local function life(record)
  if record.kind == 'P' then return record.lease + record.attempt_retention end
  return record.retention or record.attempt_retention
end

-- extend sets the time to live of the record.
local function extend(life)
  redis.call('PEXPIRE', KEYS[1], integer(life))
end

-- restore_expiry resets the record's time to live if it has none or one that is too long, for example after
-- PERSIST or a clock jump. It returns 1 if it did so, else 0.
local function restore_expiry(record)
  local longest = life(record)
  if ttl >= 0 and ttl <= longest then return 0 end
  extend(longest)
  ttl = longest
  return 1
end

local record = raw and decode(raw)
local steps = record and record.steps or ''
local fingerprint = record and record.fingerprint or ''

-- with_fingerprint appends the record's fingerprint, if it has one, to a result. It becomes two 32-bit numbers,
-- because a Lua number holds only 53 bits.
local function with_fingerprint(answer)
  for i = 1, #fingerprint, 8 do answer[#answer + 1] = tonumber(string.sub(fingerprint, i, i + 7), 16) end
  return answer
end

-- encode returns the value of a record with the given fields, and with the steps or, if it is done, the fingerprint.
local function encode(kind, ...)
  local fields, tail = table.concat({kind, ...}, '|'), kind == 'D' and fingerprint or steps
  return tail == '' and fields or fields .. ':' .. tail
end

-- write replaces the record. Its arguments are the time to live and then the fields in order.
local function write(life, ...)
  redis.call('SET', KEYS[1], encode(...), 'PX', integer(life))
end

-- Reads a marker, and optionally adds a layout of compact records to it; see marker.go. The value of a marker is a list
-- of "layout:until ", where until is the time in milliseconds after which all digests of the layout have expired.
-- KEYS   1 marker
-- ARGV   1 unused, 2 the caller's layout or -1, 3 how long that layout must stay in the marker; 0 only reads
-- Result {now, layouts, until}: the server's time, one bit for each layout in use, and the end of the caller's layout
local own, life = tonumber(ARGV[2]), tonumber(ARGV[3])
local time = redis.call('TIME')
local now = time[1] * 1000 + math.floor(time[2] / 1000)

local ends = {}
for layout, at in string.gmatch(redis.call('GET', KEYS[1]) or '', '(%d+):(%d+) ') do
  if tonumber(at) > now then ends[tonumber(layout)] = tonumber(at) end
end
if life > 0 then ends[own] = math.max(ends[own] or 0, now + life) end

local value, layouts, last = '', 0, 0
for layout, at in pairs(ends) do
  value, layouts, last = value .. layout .. ':' .. at .. ' ', layouts + 2 ^ layout, math.max(last, at)
end
if life > 0 then redis.call('SET', KEYS[1], value, 'PX', integer(last - now)) end
return {now, layouts, ends[own] or 0}

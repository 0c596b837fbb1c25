-- integer returns a whole number as text. Never pass a Lua number to a command: Redis 7.2.0 to 7.2.4 turn
-- 3600000000 into 3.6e+9, which commands reject.
local function integer(n) return string.format('%.0f', n) end

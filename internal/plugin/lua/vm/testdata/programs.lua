-- Programs for TestSystemDifferential, one on each line.
return 10 / 2, 7 // 2, 7.0 // 2, 2 ^ 10, -7 % 3, 5.5 % -2, "10" + 5, 10 .. 20
return 1234567890123456789, 1234567890123456789 + 1, 9007199254740992 + 1, math.maxinteger + 1, -math.mininteger
return 1700000000 * 1000000000 + 123456789, ("%d"):format(1 << 62), math.mininteger // -1, math.mininteger % -1
local h = 0xcbf29ce484222325 for c in ("sensor-17"):gmatch(".") do h = (h ~ c:byte()) * 0x100000001b3 end return ("%016x"):format(h), h % 10
return 1 // 0
return 1 % 0
return 1.0 // 0, -1 % 0.0 ~= -1 % 0.0, 0 / 0 == 0 / 0, 5 % math.huge, -5 % math.huge, 1e308 * 10, 1e999
return 0.1 + 0.2, 1 / 3, 100 * 1.1, 1e15, 1e14, 123456789012345.0, -0.0, - 0, -(-0.5), 2 ^ 53, 2 ^ 63
return 1 == 1.0, rawequal(1, 1.0), math.maxinteger + 0.0 == math.maxinteger, math.maxinteger < 2 ^ 63, 2 ^ 53 == (1 << 53) + 1
local t = {10, 20, [2 ^ 53] = "a", [3.0] = 30} t[1 << 60] = "b" return t[2.0], t[4 / 2], t[1 << 53], t[2 ^ 60], #t
local t = {} rawset(t, 1.0, "x") t[2.5] = "y" t[0], t[-1] = 0, -1 local n = 0 for _ in pairs(t) do n = n + 1 end return t[1], n
local r = {} for i = 1, 6 / 2 do r[#r + 1] = i end for x = 1, 2, 0.5 do r[#r + 1] = x end for x = 1.0, 2 do r[#r + 1] = x end return table.unpack(r)
local r = {} for i = 3, 1, -1 do r[#r + 1] = i i = 10 end for _ = 1, 0 do r[#r + 1] = "never" end return table.unpack(r)
for _ = 1, "x" do end
return math.floor(-2.5), math.ceil(2.1), math.floor(1e100), math.abs(math.mininteger), math.max(1, 2.0), math.min(1, 1.0), math.sqrt(16)
return math.log(1000, 10), math.log(8, 2), math.log(1), math.exp(0), math.pi, math.deg(math.pi), math.sin(0), math.atan(1, 1)
return math.tointeger("8"), math.tointeger(2 ^ 53), math.tointeger({}), math.type(2 ^ 1), math.fmod(-7, 3), math.fmod(7, 2.0)
return math.max()
return math.random(2.5)
return math.random(3, 3), math.random(1.0), math.type(math.random()), math.type(os.time()), math.type(os.clock()), os.difftime(5, 3)
return ("x"):rep(2.5)
return ("abc"):sub(1.5)
return (5.0).x
return #5.0
return 1 < "2"
return {} < {}
return nil .. "x"
return "a" + 1
return 1.5 | 1
return "3" | 4, 2.0 << 1, 1 << -1, -1 >> 1, 1 >> math.mininteger, type(2.0), type(1 << 60)
return tonumber("1e"), tonumber("0x"), tonumber("--1"), tonumber("1 2"), tonumber("9223372036854775808"), tonumber(" -0x10 "), tonumber(2.0)
return tonumber(10, 10)
return ("%5s|%-5s|%.2s|%q"):format("a", "b", "cde", "a\r\0001\0b")
return ("%y"):format(1)
return ("%100d"):format(1)
return ("%"):format(1)
return ("%s"):format(setmetatable({}, {__tostring = function() return "object" end}))
return tostring(setmetatable({}, {__tostring = function() return {} end}))
return "\65\x42\u{43}\z   D", '\'', [[a\n]], [==[]]]==], #"\u{10FFFF}"
local r = {} for w in ("^a^b"):gmatch("^%a") do r[#r + 1] = w end return table.unpack(r)
return ("a/b//c"):gsub("[^/]*", "<%0>"), ("abc"):gsub("", "-"), ("a b"):gsub("^%a", "X"), ("abc"):gsub("%w", "%%%0", 2)
return ("user@example.org"):match("^([%w.]+)@([%w.]+)$"), ("a.b"):find(".", 2, true), ("x"):match("()")
local r = {} for p, c in utf8.codes("aä€") do r[#r + 1] = p .. ":" .. c end return table.concat(r, " "), ("ä€"):match(utf8.charpattern)
local n = 0 local function add() n = n + 1 end pcall(error, "x") add() n = n + 10 add() return n
local n = 0 local function add() n = n + 1 end xpcall(function() local x = nil return x.y end, add) add() return n
local get xpcall(function() local kept = "kept" get = function() return kept end error("x") end, tostring) local a, b, c, d = 1, 2, 3, 4 return get(), a + b + c + d
return pcall(pcall, error, "inner")
return pcall(error)
return select(2, pcall(error, "plain")), select(2, pcall(error, 2.0)), select(2, pcall(function() error("here") end))
local function check() error("caller", 2) end return pcall(function() check() end)
return xpcall(function(...) return ... end, print, 1, nil, 3)
return xpcall(error, function(e) return e .. "!", "more" end, "boom")
return (pcall(5)), (xpcall(error, error, "x")), select(2, pcall(assert, false, "50%d")), select("#", assert(1, 2))
return select(-1, "a", "b"), select(2.0, "a", "b"), select("#"), select(5, "a")
local function f(a) a = a + 1 return a end local function g(a, b) local c = 5 b = tostring(b) .. a return a, b, c end return f(1), g(1, 2)
local function f(a) a = math.max(1, a) return a end local o = {} function o:m(x) x = x * 2 return x end return f(5), o:m(4)
local r = {} for i = 1, 3 do r[i] = function() i = i + 1 return i end end return r[1](), r[1](), r[2]()
local r, i = {}, 1 while i <= 2 do local j = i r[i] = function() return j end i = i + 1 end return r[1](), r[2]()
local r = {} for i = 1, 3 do local j = i * 2 r[i] = function() return j end if i == 2 then break end end local x, y, z = 7, 8, 9 return r[1](), r[2](), x + y + z
local a, b, c = 1 local d, e = (function() return 1, 2, 3 end)() return a, b, c, d, e, (select(2, 1, 2, 3))
local t = {(function() return 1, 2 end)(), (function() return 3, 4 end)()} return #t, t[2], t[3]
local t = setmetatable({}, {__index = function(_, i) if i <= 3 then return i * 10 end end, __len = function() return 3 end}) return table.concat(t, ","), table.unpack(t)
local log = {} local t = setmetatable({}, {__newindex = log}) table.insert(t, "x") return log[1], rawlen(t)
local t = setmetatable({}, {__pairs = function() return ipairs({"a"}) end}) for k, v in pairs(t) do return k, v end
local m = {__lt = function() return 1 end, __eq = function() return 1 end, __unm = function() return "unm" end} local a = setmetatable({}, m) return a < 1, 1 > a, a <= a, a == {}, {} ~= a, a == 1, -a
local a = setmetatable({}, {__add = function(x, y) return type(x) .. type(y) end, __concat = function() return "cat" end}) return a + 1, 2.0 + a, 1 .. a, "x" .. "y" .. a
return table.concat(table.move({1, 2, 3}, 1, 3, 2), ","), table.concat(table.move({1, 2, 3}, 2, 3, 1), ","), #table.move({1, 2}, 1, 2, 1, {})
local t = {3, 1.0, 2.5, 1 << 60, -2 ^ 61} table.sort(t) return table.unpack(t)
local t = {"b", "a", "C"} table.sort(t, function(a, b) return a:lower() > b:lower() end) return table.unpack(t)
table.sort({1, "a"})
local t = {1, 2, 3} return table.remove(t, 4), table.remove(t, 1), table.remove(t), #t, table.remove({}, 0), table.unpack({[0] = 0, 1}, 0, 2)
local t = {} table.insert(t, 1.0, "a") table.insert(t, 1, "b") return t[1], t[2], table.pack().n, next({}, nil)
return bit32 and bit32.band(0xff, 1 << 40 | 15) or 15, os.date("!%Y-%m-%d %H:%M:%S", 86400.0), os.date("!*t", 0).year
return load("return 1 +") == nil, load("return ...")(1, 2)

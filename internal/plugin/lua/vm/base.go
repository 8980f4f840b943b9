package vm

import (
	"strconv"
	"strings"

	lua "github.com/yuin/gopher-lua"

	"github.com/mqadmin/mqadmin/internal/plugin/lua/value"
)

// openLibraries fills the globals. Of gopher-lua's own functions it takes those that do
// as Lua 5.3 says; coroutines, debug and the rest of its libraries stay out.
func (s *State) openLibraries() {
	L, g := s.L, s.L.G.Global
	L.Push(L.NewFunction(lua.OpenBase))
	L.Push(lua.LString(""))
	L.Call(1, 0)
	for _, name := range []string{
		"_GOPHER_LUA_VERSION", "_printregs", "newproxy", "module", "getfenv", "setfenv", "collectgarbage",
		"dofile", "loadfile", "load", "loadstring", "require", "print", "tostring", "tonumber",
	} {
		g.RawSetString(name, lua.LNil)
	}
	g.RawSetString("_VERSION", lua.LString("Lua 5.3"))
	s.register(g, map[string]lua.LGFunction{
		"assert": assert, "error": raise, "tonumber": toNumber, "tostring": s.toString, "print": s.print,
		"pcall": s.pcall, "xpcall": s.xpcall, "select": selectArguments, "pairs": pairs(g.RawGetString("next")),
		"type":     func(L *lua.LState) int { return push(L, lua.LString(value.TypeName(L.CheckAny(1)))) },
		"rawequal": func(L *lua.LState) int { return push(L, lua.LBool(isRawEqual(L.CheckAny(1), L.CheckAny(2)))) },
		"rawget":   func(L *lua.LState) int { return push(L, L.CheckTable(1).RawGet(value.Key(L.CheckAny(2)))) },
		"rawset":   s.rawSetField, "setmetatable": s.setMetatable, "unpack": s.unpack, "collectgarbage": s.collectGarbage,
		"ipairs": s.ipairs(), "rawlen": func(L *lua.LState) int { L.Push(lua.LNumber(rawLength(L))); return 1 },
		"load": s.load, "loadstring": s.load, "dofile": s.doFile, "loadfile": s.loadFile, "require": s.require,
	})
	text := L.NewTable()
	L.SetMetatable(lua.LString(""), text)
	text.RawSetString("__index", text)
	s.openOperators(text)
	g.RawSetString("string", text)
	s.register(text, s.stringFunctions())
	s.Register("table", map[string]lua.LGFunction{
		"concat": s.concat, "insert": s.insert, "remove": s.remove, "sort": s.sort, "unpack": s.unpack, "pack": s.pack, "move": s.move,
	})
	s.openMath()
	s.Register("bit32", bit32())
	s.Register("utf8", s.utf8Functions()).RawSetString("charpattern", lua.LString("[\x00-\x7F\xC2-\xF4][\x80-\xBF]*"))
	s.Register("os", s.systemFunctions())
	s.openFiles(s.Register("io", map[string]lua.LGFunction{"write": s.write, "open": s.open, "lines": s.lines}))
	s.openPackage()
	if s.options.Open != nil {
		s.options.Open(s)
	}
}

// Register makes a module: a global table of functions.
func (s *State) Register(name string, functions map[string]lua.LGFunction) *lua.LTable {
	t := s.L.NewTable()
	s.L.G.Global.RawSetString(name, t)
	s.register(t, functions)
	return t
}

// RegisterBlocking makes a module of the table that load pushes. Its functions may wait: L.Context ends with the call.
func (s *State) RegisterBlocking(name string, load lua.LGFunction) {
	t, ok := callFunction(s.L, s.L.NewFunction(load), lua.LString(name)).(*lua.LTable)
	if !ok {
		return
	}
	t.ForEach(func(_, v lua.LValue) {
		f, ok := v.(*lua.LFunction)
		if !ok || !f.IsG {
			return
		}
		inner := f.GFunction
		f.GFunction = func(L *lua.LState) (n int) {
			s.Wait(func() { n = inner(L) })
			for i := range n {
				s.Grow(Size(L.Get(-1 - i)))
			}
			return n
		}
	})
	s.L.G.Global.RawSetString(name, t)
}

func (s *State) register(t *lua.LTable, functions map[string]lua.LGFunction) {
	for name, f := range functions {
		t.RawSetString(name, s.L.NewFunction(f))
	}
}

func assert(L *lua.LState) int {
	if L.ToBool(1) {
		return L.GetTop()
	}
	if L.GetTop() > 1 {
		L.Error(L.Get(2), 0)
	}
	L.CheckAny(1)
	L.RaiseError("assertion failed!")
	return 0
}

// raise is error(message, level).
func raise(L *lua.LState) int {
	v := L.Get(1)
	if text, ok := v.(lua.LString); ok {
		if level := value.OptInt(L, 2, 1); level > 0 && strings.HasSuffix(L.Where(level), ":") && L.Where(level) != "[G]:" {
			v = lua.LString(L.Where(level)+" ") + text
		}
	}
	L.Error(v, 0)
	return 0
}

func toNumber(L *lua.LState) int {
	if L.Get(2) == lua.LNil {
		if n, ok := value.ToNumber(L.CheckAny(1)); ok {
			return push(L, n.Value())
		}
		return push(L, lua.LNil)
	}
	L.CheckType(1, lua.LTString)
	base := value.CheckInt(L, 2)
	if base < 2 || base > 36 {
		L.ArgError(2, "base out of range")
	}
	digits, negative := strings.CutPrefix(strings.Trim(value.CheckString(L, 1), " \t\r\n\v\f"), "-")
	if !negative {
		digits = strings.TrimPrefix(digits, "+")
	}
	var n int64 // wraps around, as in Lua
	for i := range len(digits) {
		digit, err := strconv.ParseInt(digits[i:i+1], base, 64)
		if err != nil {
			return push(L, lua.LNil)
		}
		n = n*int64(base) + digit
	}
	if negative {
		n = -n
	}
	if digits == "" {
		return push(L, lua.LNil)
	}
	return push(L, value.Int(n))
}

func (s *State) toString(L *lua.LState) int {
	L.Push(lua.LString(metaText(L, L.CheckAny(1))))
	return 1
}

// metaText returns the value as text, with __tostring.
func metaText(L *lua.LState, v lua.LValue) string {
	if f := L.GetMetaField(v, "__tostring"); f != lua.LNil {
		if v = callFunction(L, f, v); !value.IsText(v) {
			L.RaiseError("'__tostring' must return a string")
		}
	}
	return value.Text(v)
}

func (s *State) print(L *lua.LState) int {
	parts := make([]string, L.GetTop())
	for i := range parts {
		parts[i] = metaText(L, L.Get(i+1))
	}
	s.options.Print(strings.Join(parts, "\t"))
	return 0
}

// selectArguments is select.
func selectArguments(L *lua.LState) int {
	top := L.GetTop()
	if L.Get(1) == lua.LString("#") {
		return push(L, lua.LNumber(top-1))
	}
	n := value.CheckInt(L, 1)
	if n < 0 {
		n += top
	}
	if n < 1 {
		L.ArgError(1, "index out of range")
	}
	return max(top-n, 0)
}

// pairs respects __pairs, which 5.1 does not.
func pairs(next lua.LValue) lua.LGFunction {
	return func(L *lua.LState) int {
		v := L.CheckAny(1)
		f := L.GetMetaField(v, "__pairs")
		if f == lua.LNil {
			return push(L, next, L.CheckTable(1), lua.LNil)
		}
		push(L, f, v)
		L.Call(1, 3)
		return 3
	}
}

func (s *State) rawSetField(L *lua.LState) int {
	s.rawSet(L.CheckTable(1), value.Key(L.CheckAny(2)), L.CheckAny(3))
	L.SetTop(1)
	return 1
}

func (s *State) setMetatable(L *lua.LState) int {
	t := L.CheckTable(1)
	meta := L.CheckAny(2)
	if _, ok := meta.(*lua.LTable); !ok && meta != lua.LNil {
		L.ArgError(2, "nil or table expected")
	}
	if old, ok := t.Metatable.(*lua.LTable); ok && old.RawGetString("__metatable") != lua.LNil {
		L.RaiseError("cannot change a protected metatable")
	}
	s.journal.noteMetatable(t)
	t.Metatable = meta
	L.SetTop(1)
	return 1
}

// collectGarbage answers what scripts ask; the broker's own collector needs no help.
func (s *State) collectGarbage(L *lua.LState) int {
	if value.OptString(L, 1, "collect") == "count" {
		L.Push(value.Float(float64(s.measure(s.options.Memory)) / 1024))
		return 1
	}
	L.Push(lua.LNumber(0))
	return 1
}

// ipairs respects __index, which 5.1 does not.
func (s *State) ipairs() lua.LGFunction {
	next := s.L.NewFunction(func(L *lua.LState) int {
		i := value.CheckInt(L, 2) + 1
		v := L.GetTable(L.Get(1), lua.LNumber(i))
		if v == lua.LNil {
			L.Push(lua.LNil)
			return 1
		}
		L.Push(lua.LNumber(i))
		L.Push(v)
		return 2
	})
	return func(L *lua.LState) int {
		v := L.CheckAny(1)
		if v == lua.LNil {
			L.ArgError(1, "table expected, got nil")
		}
		L.Push(next)
		L.Push(v)
		L.Push(lua.LNumber(0))
		return 3
	}
}

func rawLength(L *lua.LState) int {
	if v, ok := L.Get(1).(lua.LString); ok {
		return len(v)
	}
	return L.CheckTable(1).Len()
}

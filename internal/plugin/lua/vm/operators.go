package vm

import (
	"math"
	"strings"

	lua "github.com/yuin/gopher-lua"

	"github.com/mqadmin/mqadmin/internal/plugin/lua/syntax"
	"github.com/mqadmin/mqadmin/internal/plugin/lua/value"
)

// openOperators puts the functions that package syntax calls where it looks for them.
func (s *State) openOperators(strings *lua.LTable) {
	t := s.L.NewTable()
	strings.RawSetString(syntax.Operators, t)
	s.register(t, arithmeticOperators())
	s.register(t, comparisonOperators())
	s.register(t, map[string]lua.LGFunction{
		syntax.Set:     func(L *lua.LState) int { s.setField(L.Get(1), L.Get(2), L.Get(3)); return 0 },
		syntax.Join:    s.join,
		syntax.Key:     func(L *lua.LState) int { return push(L, value.Key(L.Get(1))) },
		syntax.Numeral: toNumber,
	})
}

// setField is object[key] = v.
func (s *State) setField(object, key, v lua.LValue) {
	if t, ok := object.(*lua.LTable); ok && t.Metatable == lua.LNil {
		s.rawSet(t, key, v)
		return
	}
	s.setMeta(object, key, v)
}

// setMeta asks __newindex where to put a value.
func (s *State) setMeta(object, key, v lua.LValue) {
	for range lua.MaxTableGetLoop {
		t, isTable := object.(*lua.LTable)
		if isTable && t.RawGet(key) != lua.LNil {
			s.rawSet(t, key, v)
			return
		}
		next := s.L.GetMetaField(object, "__newindex")
		switch {
		case next == lua.LNil && isTable:
			s.rawSet(t, key, v)
			return
		case next == lua.LNil:
			s.L.RaiseError("attempt to index a %s value (field '%s')", value.TypeName(object), value.Text(key))
		}
		if f, ok := next.(*lua.LFunction); ok {
			s.L.Push(f)
			s.L.Push(object)
			s.L.Push(key)
			s.L.Push(v)
			s.L.Call(3, 0)
			return
		}
		object = next
	}
	s.L.RaiseError("__newindex refers to itself")
}

// sparse is how far behind its end an array may be written to without a closer look: all
// places between take memory.
const sparse = 1024

// rawSet changes a field, with all that has to be known of it.
func (s *State) rawSet(t *lua.LTable, key, v lua.LValue) {
	switch k := key.(type) {
	case lua.LNumber:
		if math.IsNaN(float64(k)) {
			s.L.RaiseError("the key of a field is not a number (NaN)")
		}
		if k > sparse && k < lua.LNumber(lua.MaxArrayIndex) && t.RawGet(k) == lua.LNil {
			if gap := int(k) - t.MaxN(); gap > sparse {
				s.meter.grow(gap * itemBytes)
			}
		}
	case *lua.LNilType:
		s.L.RaiseError("the key of a field is nil")
	}
	s.journal.note(t, key, v)
	t.RawSet(key, v)
}

// join is a .. b .. c.
func (s *State) join(L *lua.LState) int {
	n := L.GetTop()
	size := 0
	for i := 1; i <= n; i++ {
		switch v := L.Get(i).(type) {
		case lua.LString:
			size += len(v)
		default:
			if !value.IsText(v) {
				return s.joinMeta(L, n)
			}
			size += 24
		}
	}
	if size >= largeString {
		s.meter.grow(size)
	}
	if a, ok := L.Get(1).(lua.LString); ok && n == 2 {
		if b, ok := L.Get(2).(lua.LString); ok {
			L.Push(a + b)
			return 1
		}
	}
	var b strings.Builder
	b.Grow(size)
	for i := 1; i <= n; i++ {
		b.WriteString(value.Text(L.Get(i)))
	}
	L.Push(lua.LString(b.String()))
	return 1
}

// largeString is the size from which on strings are counted one by one.
const largeString = 256

// joinMeta joins pair by pair from the right, as __concat wants it.
func (s *State) joinMeta(L *lua.LState, n int) int {
	right := L.Get(n)
	for i := n - 1; i >= 1; i-- {
		left := L.Get(i)
		if value.IsText(left) && value.IsText(right) {
			a, b := value.Text(left), value.Text(right)
			s.meter.grow(len(a) + len(b))
			right = lua.LString(a + b)
			continue
		}
		result, ok := callMetamethod(L, "__concat", left, right)
		if !ok {
			if value.IsText(left) {
				left = right
			}
			L.RaiseError("attempt to concatenate a %s value", left.Type().String())
		}
		right = result
	}
	L.Push(right)
	return 1
}

package vm

import (
	"sort"

	lua "github.com/yuin/gopher-lua"

	"github.com/mqadmin/mqadmin/internal/plugin/lua/value"
)

// maxUnpack is how many values a function may return at once.
const maxUnpack = 100_000

// push makes room for n values and pushes them.
func (s *State) push(n int, item func(i int) lua.LValue) int {
	if n <= 0 {
		return 0
	}
	if n > maxUnpack {
		s.L.RaiseError("%d values are too many to return at once; the limit is %d", n, maxUnpack)
	}
	top := s.L.GetTop()
	s.L.SetTop(top + n) // grows the stack once
	s.L.SetTop(top)
	for i := range n {
		s.L.Push(item(i))
	}
	return n
}

// list accesses the items of a table through its metamethods.
type list struct {
	state *State
	table *lua.LTable
}

func (s *State) checkList(n int) list { return list{s, s.L.CheckTable(n)} }

func (l list) get(i int) lua.LValue {
	l.state.meter.step()
	return l.state.L.GetTable(l.table, lua.LNumber(i))
}

func (l list) set(i int, v lua.LValue) { l.state.setField(l.table, lua.LNumber(i), v) }

func (l list) length() int { return l.state.L.ObjLen(l.table) }

func (s *State) unpack(L *lua.LState) int {
	l := s.checkList(1)
	first, last := value.OptInt(L, 2, 1), value.OptInt(L, 3, l.length())
	return s.push(last-first+1, func(i int) lua.LValue { return l.get(first + i) })
}

func (s *State) pack(L *lua.LState) int {
	n := L.GetTop()
	s.meter.grow(n * itemBytes)
	t := L.CreateTable(n, 1)
	for i := 1; i <= n; i++ {
		t.RawSetInt(i, L.Get(i))
	}
	t.RawSetString("n", lua.LNumber(n))
	return push(L, t)
}

func (s *State) concat(L *lua.LState) int {
	l, separator := s.checkList(1), value.OptString(L, 2, "")
	first, last := value.OptInt(L, 3, 1), value.OptInt(L, 4, l.length())
	b := text{meter: &s.meter}
	for i := first; i <= last; i++ {
		v := l.get(i)
		if !value.IsText(v) {
			L.RaiseError("table.concat: the value at index %d is a %s", i, v.Type().String())
		}
		b.add(value.Text(v))
		if i < last {
			b.add(separator)
		}
	}
	return push(L, lua.LString(b.String()))
}

func (s *State) insert(L *lua.LState) int {
	l := s.checkList(1)
	end := l.length() + 1
	switch L.GetTop() {
	case 2:
		l.set(end, L.Get(2))
	case 3:
		at := value.CheckInt(L, 2)
		if at < 1 || at > end {
			L.ArgError(2, "position out of bounds")
		}
		for i := end; i > at; i-- {
			l.set(i, l.get(i-1))
		}
		l.set(at, L.Get(3))
	default:
		L.RaiseError("wrong number of arguments to 'insert'")
	}
	return 0
}

func (s *State) remove(L *lua.LState) int {
	l := s.checkList(1)
	n := l.length()
	at := value.OptInt(L, 2, n)
	if at != n && (at < 1 || at > n+1) {
		L.ArgError(2, "position out of bounds")
	}
	removed := l.get(at)
	for ; at < n; at++ {
		l.set(at, l.get(at+1))
	}
	l.set(at, lua.LNil)
	return push(L, removed)
}

func (s *State) move(L *lua.LState) int {
	from, first, last, at := s.checkList(1), value.CheckInt(L, 2), value.CheckInt(L, 3), value.CheckInt(L, 4)
	to := from
	if L.Get(5) != lua.LNil {
		to = s.checkList(5)
	}
	for n := range max(last-first+1, 0) {
		if at > first { // the ranges may overlap
			n = last - first - n
		}
		to.set(at+n, from.get(first+n))
	}
	return push(L, to.table)
}

func (s *State) sort(L *lua.LState) int {
	l := s.checkList(1)
	n := max(l.length(), 0)
	less := isLess
	if L.Get(2) != lua.LNil {
		f := L.CheckFunction(2)
		less = func(L *lua.LState, a, b lua.LValue) bool { return lua.LVAsBool(callFunction(L, f, a, b)) }
	}
	s.meter.grow(n * itemBytes)
	items := make([]lua.LValue, n)
	for i := range items {
		items[i] = l.get(i + 1)
	}
	sort.Slice(items, func(i, j int) bool {
		s.meter.step()
		return less(L, items[i], items[j])
	})
	for i, v := range items {
		l.set(i+1, v)
	}
	return 0
}

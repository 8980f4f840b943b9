package vm

import lua "github.com/yuin/gopher-lua"

// Sizes that are added up. The maps of a table with keys are made for several.
const (
	tableBytes    = 128
	keyedBytes    = 800 // more, if a table has keys that are not numbers
	itemBytes     = 24  // of an array
	entryBytes    = 80  // of a map
	stringBytes   = 16  // more than its length
	functionBytes = 112
)

// walker visits all that can be reached from a value, once.
type walker struct {
	tables    map[*lua.LTable]struct{}
	functions map[*lua.LFunction]struct{}
	size      int64
	limit     int64 // where the walk ends, 0 for never
}

func newWalker(limit int64) *walker {
	return &walker{tables: map[*lua.LTable]struct{}{}, functions: map[*lua.LFunction]struct{}{}, limit: limit}
}

// measure returns the bytes that a state holds, or a number above limit.
func (s *State) measure(limit int64) int64 {
	w := newWalker(limit)
	w.walk(s.L.G.Global)
	w.walk(s.L.G.Registry)
	for _, thread := range s.threads[:s.depth+1] {
		w.walkStack(thread)
	}
	return w.size
}

func (w *walker) walkStack(L *lua.LState) {
	for level := 0; ; level++ {
		frame, ok := L.GetStack(level)
		if !ok {
			return
		}
		for n := 1; ; n++ {
			name, v := L.GetLocal(frame, n)
			if name == "" {
				break
			}
			w.walk(v)
		}
	}
}

func (w *walker) walk(root lua.LValue) {
	todo := []lua.LValue{root}
	for len(todo) > 0 && (w.limit == 0 || w.size <= w.limit) {
		v := todo[len(todo)-1]
		todo = todo[:len(todo)-1]
		switch v := v.(type) {
		case lua.LString:
			w.size += stringBytes + int64(len(v))
		case *lua.LTable:
			todo = w.table(todo, v)
		case *lua.LFunction:
			if _, seen := w.functions[v]; seen || v == nil {
				continue
			}
			w.functions[v] = struct{}{}
			w.size += functionBytes
			for _, u := range v.Upvalues {
				if u != nil {
					todo = appendReference(todo, u.Value())
				}
			}
		case *lua.LUserData:
			if sized, ok := v.Value.(interface{ Size() int }); ok {
				w.size += int64(sized.Size())
			}
		}
	}
}

// table counts a table and adds what its entries refer to.
func (w *walker) table(todo []lua.LValue, t *lua.LTable) []lua.LValue {
	if _, seen := w.tables[t]; seen || t == nil {
		return todo
	}
	w.tables[t] = struct{}{}
	w.size += tableBytes
	todo = appendReference(todo, t.Metatable)
	keyed := int64(keyedBytes)
	t.ForEach(func(k, v lua.LValue) {
		switch k := k.(type) {
		case lua.LNumber:
			w.size += itemBytes
		case lua.LString:
			w.size += keyed + entryBytes + int64(len(k))
			keyed = 0
		default:
			w.size += keyed + entryBytes
			keyed = 0
			todo = appendReference(todo, k)
		}
		if s, ok := v.(lua.LString); ok {
			w.size += stringBytes + int64(len(s))
			return
		}
		todo = appendReference(todo, v)
	})
	return todo
}

// appendReference adds values that can hold others.
func appendReference(todo []lua.LValue, v lua.LValue) []lua.LValue {
	switch v.(type) {
	case *lua.LTable, *lua.LFunction, *lua.LUserData, lua.LString:
		return append(todo, v)
	}
	return todo
}

// Size returns the bytes that a value takes with all that it holds.
func Size(v lua.LValue) int {
	switch v := v.(type) {
	case lua.LString:
		return len(v)
	case *lua.LTable:
		w := newWalker(0)
		w.walk(v)
		return int(w.size)
	}
	return 0
}

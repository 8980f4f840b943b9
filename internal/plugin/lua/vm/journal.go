package vm

import (
	"slices"

	lua "github.com/yuin/gopher-lua"
)

// journal undoes what a call changed, so that the next one finds the state as it was
// after loading. It knows the tables that were there then; those that a call makes itself
// need no entry.
type journal struct {
	on      bool // between loading and the end of the state, unless the state is kept
	known   map[*lua.LTable]struct{}
	entries []entry
	// Functions assign to global and outer local variables without telling. So the names
	// of those globals, and all outer variables if any is assigned to, have their values here.
	globals map[string]lua.LValue
	outer   map[*lua.Upvalue]lua.LValue

	// removed counts the keys that were taken out of tables, which keep a place for them
	// until they are copied.
	removed  map[*lua.LTable]int
	removals int
}

// entry is a field, or with the key nil a metatable, before it was changed.
type entry struct {
	table *lua.LTable
	key   lua.LValue
	value lua.LValue
}

// maxRemovals is how many removed keys may keep their place.
const maxRemovals = 10_000

// note remembers a field that is about to change.
func (j *journal) note(t *lua.LTable, key, value lua.LValue) {
	if value == lua.LNil {
		j.countRemoval(t, key)
	}
	if j.isKnown(t) {
		j.entries = append(j.entries, entry{t, key, t.RawGet(key)})
	}
}

func (j *journal) noteMetatable(t *lua.LTable) {
	if j.isKnown(t) {
		j.entries = append(j.entries, entry{t, nil, t.Metatable})
	}
}

func (j *journal) isKnown(t *lua.LTable) bool {
	if !j.on {
		return false
	}
	_, known := j.known[t]
	return known
}

func (j *journal) countRemoval(t *lua.LTable, key lua.LValue) {
	if _, number := key.(lua.LNumber); !number {
		if j.removed == nil {
			j.removed = map[*lua.LTable]int{}
		}
		j.removed[t]++
		j.removals++
	}
}

// start takes the values that calls must find.
func (j *journal) start(L *lua.LState, code *code) {
	w := newWalker(0)
	w.walk(L.G.Global)
	w.walk(L.G.Registry)
	j.on, j.known = true, w.tables
	j.globals = make(map[string]lua.LValue, len(code.globals))
	for name := range code.globals {
		j.globals[name] = L.G.Global.RawGetString(name)
	}
	if !code.assignsOuter {
		return
	}
	j.outer = map[*lua.Upvalue]lua.LValue{}
	for f := range w.functions {
		if !f.IsG {
			for _, u := range f.Upvalues {
				j.outer[u] = u.Value()
			}
		}
	}
}

// undo brings back the state of start.
func (j *journal) undo(L *lua.LState) {
	for _, e := range slices.Backward(j.entries) {
		if e.key == nil {
			e.table.Metatable = e.value
			continue
		}
		if e.value == lua.LNil {
			j.countRemoval(e.table, e.key)
		}
		e.table.RawSet(e.key, e.value)
	}
	clear(j.entries)
	j.entries = j.entries[:0]
	for name, v := range j.globals {
		if L.G.Global.RawGetString(name) != v {
			L.G.Global.RawSetString(name, v)
		}
	}
	for u, v := range j.outer {
		u.SetValue(v)
	}
}

// compact copies tables with many removed keys. No loop over them may be under way.
func (j *journal) compact(L *lua.LState) {
	if j.removals < maxRemovals {
		return
	}
	for t := range j.removed {
		fresh := L.NewTable()
		t.ForEach(fresh.RawSet)
		fresh.Metatable = t.Metatable
		*t = *fresh
	}
	clear(j.removed)
	j.removals = 0
}

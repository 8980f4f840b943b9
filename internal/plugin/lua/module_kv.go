package lua

import (
	"cmp"
	"slices"
	"sync"

	gopher "github.com/yuin/gopher-lua"

	"github.com/mqadmin/mqadmin/internal/plugin/lua/value"
	"github.com/mqadmin/mqadmin/internal/plugin/lua/vm"
)

// store has the tables of the module kv, which all states and scripts share.
type store struct {
	mu     sync.Mutex // guards the fields below
	tables map[string]*kvTable
}

// kvTable is one table of the store.
type kvTable struct {
	owner *script // that made it
	bag   bool    // a key may have several values
	equal bool    // and equal ones among them
	rows  map[gopher.LValue][]kvRow
	size  int64 // bytes, estimated
}

// kvRow has a copy of a value, which belongs to no state and never changes.
type kvRow struct {
	key, value gopher.LValue
	size       int64
}

const kvRowBytes = 128

// drop removes the tables of a script.
func (s *store) drop(owner *script) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for name, t := range s.tables {
		if t.owner == owner {
			delete(s.tables, name)
		}
	}
}

func (st *state) kv() map[string]gopher.LGFunction {
	return map[string]gopher.LGFunction{
		"ensure_table": st.ensureTable,
		"insert":       func(L *gopher.LState) int { return st.insertRows(L, false) },
		"insert_new":   func(L *gopher.LState) int { return st.insertRows(L, true) },
		"lookup":       st.lookupRows,
		"delete": func(L *gopher.LState) int {
			key := value.Key(L.CheckAny(2))
			st.withTable(func(t *kvTable) { t.delete(key) })
			L.Push(gopher.LTrue)
			return 1
		},
		"delete_all": func(L *gopher.LState) int {
			st.withTable(func(t *kvTable) { t.rows, t.size = map[gopher.LValue][]kvRow{}, 0 })
			L.Push(gopher.LTrue)
			return 1
		},
	}
}

// ensureTable is ensure_table{name = , type = }.
func (st *state) ensureTable(L *gopher.LState) int {
	options := L.CheckTable(1)
	name := cmp.Or(gopher.LVAsString(options.RawGetString("name")), "simple_kv")
	kind := cmp.Or(gopher.LVAsString(options.RawGetString("type")), "set")
	if !slices.Contains([]string{"set", "ordered_set", "bag", "duplicate_bag"}, kind) {
		L.ArgError(1, "type must be set, ordered_set, bag or duplicate_bag")
	}
	s := &st.script.engine.kv
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.tables == nil {
		s.tables = map[string]*kvTable{}
	}
	if s.tables[name] == nil {
		s.tables[name] = &kvTable{
			owner: st.script, bag: kind == "bag" || kind == "duplicate_bag", equal: kind == "duplicate_bag", rows: map[gopher.LValue][]kvRow{},
		}
	}
	L.Push(gopher.LTrue)
	return 1
}

// withTable calls f with the table that the first argument names.
func (st *state) withTable(f func(*kvTable)) {
	name := value.CheckString(st.L, 1)
	s := &st.script.engine.kv
	s.mu.Lock()
	defer s.mu.Unlock()
	t := s.tables[name]
	if t == nil {
		st.L.RaiseError("kv: there is no table %s: call kv.ensure_table{name = %q} at the top of the script", name, name)
	}
	f(t)
}

// copyValue returns a copy of v, or raises an error.
func (st *state) copyValue(v gopher.LValue, budget *vm.Budget) gopher.LValue {
	v, err := value.Copy(st.L, v, budget.Spend)
	if err != nil {
		st.L.RaiseError("kv: %s", err.Error())
	}
	return v
}

// lookupRows is lookup(table, key).
func (st *state) lookupRows(L *gopher.LState) int {
	key := value.Key(L.CheckAny(2))
	var rows []kvRow
	st.withTable(func(t *kvTable) { rows = slices.Clone(t.rows[key]) })
	out, budget := L.CreateTable(len(rows), 0), st.Budget()
	for _, row := range rows {
		out.Append(st.copyValue(row.value, budget))
	}
	L.Push(out)
	return 1
}

// insertRows is insert(table, {key = value, …}). With onlyNew nothing is inserted if one of the keys exists.
func (st *state) insertRows(L *gopher.LState, onlyNew bool) int {
	var rows []kvRow
	budget := st.Budget()
	L.CheckTable(2).ForEach(func(k, v gopher.LValue) {
		if !value.IsText(k) && k.Type() != gopher.LTBool {
			L.ArgError(2, "a key must be a string, a number or a boolean")
		}
		row := kvRow{key: k, value: st.copyValue(v, budget)}
		row.size = int64(kvRowBytes + vm.Size(k) + vm.Size(row.value))
		rows = append(rows, row)
	})
	inserted, limit := true, st.script.engine.config.Load().Memory
	st.withTable(func(t *kvTable) {
		if onlyNew && slices.ContainsFunc(rows, func(row kvRow) bool { return t.rows[row.key] != nil }) {
			inserted = false
			return
		}
		if t.size > limit {
			L.RaiseError("kv: the table exceeds vmq_diversity.max_state_memory (%d MB): delete rows or raise the setting", limit>>20)
		}
		for _, row := range rows {
			t.insert(row)
		}
	})
	L.Push(gopher.LBool(inserted))
	return 1
}

func (t *kvTable) insert(row kvRow) {
	switch {
	case !t.bag:
		t.delete(row.key)
	case !t.equal && slices.ContainsFunc(t.rows[row.key], func(old kvRow) bool { return value.Equal(old.value, row.value) }):
		return
	}
	t.size += row.size
	t.rows[row.key] = append(t.rows[row.key], row)
}

func (t *kvTable) delete(key gopher.LValue) {
	for _, row := range t.rows[key] {
		t.size -= row.size
	}
	delete(t.rows, key)
}

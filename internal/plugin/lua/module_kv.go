package lua

import (
	"cmp"
	"reflect"
	"slices"
	"sync"

	gopher "github.com/yuin/gopher-lua"

	"github.com/mqadmin/mqadmin/internal/plugin/lua/value"
)

// store has the tables of the module kv, which all states and scripts share.
type store struct {
	mu     sync.Mutex // guards the fields below
	tables map[string]*kvTable
}

// kvTable holds values in the form of Go: those of Lua belong to a state.
type kvTable struct {
	owner *script // that made it
	bag   bool    // a key may have several values
	equal bool    // and equal ones among them
	rows  map[any][]any
	size  int
}

// maxTable is how many bytes one table may take, roughly.
const maxTable = 256 << 20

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
		"insert":       func(L *gopher.LState) int { return st.insertRows(false) },
		"insert_new":   func(L *gopher.LState) int { return st.insertRows(true) },
		"lookup": func(L *gopher.LState) int {
			key := st.key(2)
			var values []any
			st.withTable(func(t *kvTable) { values = slices.Clone(t.rows[key]) })
			out := L.CreateTable(len(values), 0)
			for _, v := range values {
				out.Append(st.toLua(v))
			}
			L.Push(out)
			return 1
		},
		"delete": func(L *gopher.LState) int {
			key := st.key(2)
			st.withTable(func(t *kvTable) {
				for _, v := range t.rows[key] {
					t.size -= sizeOf(key) + sizeOf(v)
				}
				delete(t.rows, key)
			})
			L.Push(gopher.LTrue)
			return 1
		},
		"delete_all": func(L *gopher.LState) int {
			st.withTable(func(t *kvTable) { t.rows, t.size = map[any][]any{}, 0 })
			L.Push(gopher.LTrue)
			return 1
		},
	}
}

// ensureTable is ensure_table{name = , type = }.
func (st *state) ensureTable(L *gopher.LState) int {
	options := L.CheckTable(1)
	name := value.Text(options.RawGetString("name"))
	if options.RawGetString("name") == gopher.LNil {
		L.ArgError(1, "kv.ensure_table wants {name = …}")
	}
	kind := cmp.Or(gopher.LVAsString(options.RawGetString("type")), "set")
	if !slices.Contains([]string{"set", "ordered_set", "bag", "duplicate_bag"}, kind) {
		L.ArgError(1, "type is none of set, ordered_set, bag, duplicate_bag")
	}
	s := &st.script.engine.kv
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.tables == nil {
		s.tables = map[string]*kvTable{}
	}
	if s.tables[name] == nil {
		s.tables[name] = &kvTable{owner: st.script, bag: kind == "bag" || kind == "duplicate_bag", equal: kind == "duplicate_bag", rows: map[any][]any{}}
	}
	L.Push(gopher.LTrue)
	return 1
}

// withTable calls f with the table that the first argument names.
func (st *state) withTable(f func(*kvTable)) {
	name := value.Text(st.L.CheckAny(1))
	s := &st.script.engine.kv
	s.mu.Lock()
	t := s.tables[name]
	if t != nil {
		f(t)
	}
	s.mu.Unlock()
	if t == nil {
		st.L.RaiseError("kv: there is no table %s: call kv.ensure_table{name = %q} at the top of the script", name, name)
	}
}

// key reads a key, which is a string, a number or a boolean.
func (st *state) key(argument int) any {
	k, err := st.toGo(st.L.CheckAny(argument))
	switch k.(type) {
	case string, int64, float64, bool:
		if err == nil {
			return k
		}
	}
	st.L.ArgError(argument, "kv: want a string, a number or a boolean as key")
	return nil
}

// insertRows is insert(table, {key = value, …}); with onlyNew nothing is inserted if one of
// the keys exists.
func (st *state) insertRows(onlyNew bool) int {
	L := st.L
	var keys, values []any
	var err error
	budget := st.Budget()
	L.CheckTable(2).ForEach(func(k, v gopher.LValue) {
		key, e1 := value.ToGo(k, budget.Spend)
		item, e2 := value.ToGo(v, budget.Spend)
		keys, values, err = append(keys, key), append(values, item), cmp.Or(err, e1, e2)
	})
	if err != nil {
		L.ArgError(2, err.Error())
	}
	inserted, full := true, false
	st.withTable(func(t *kvTable) {
		if onlyNew && slices.ContainsFunc(keys, func(k any) bool { _, ok := t.rows[k]; return ok }) {
			inserted = false
			return
		}
		for i, key := range keys {
			if t.size > maxTable {
				full = true
				return
			}
			t.insert(key, values[i])
		}
	})
	if full {
		L.RaiseError("kv: the table is full, it has %d MB: delete what is not needed any more", maxTable>>20)
	}
	L.Push(gopher.LBool(inserted))
	return 1
}

func (t *kvTable) insert(key, value any) {
	old := t.rows[key]
	if t.bag && !t.equal && slices.ContainsFunc(old, func(v any) bool { return reflect.DeepEqual(v, value) }) {
		return
	}
	t.size += sizeOf(key) + sizeOf(value)
	if t.bag {
		t.rows[key] = append(old, value)
		return
	}
	for _, v := range old {
		t.size -= sizeOf(key) + sizeOf(v)
	}
	t.rows[key] = []any{value}
}

// sizeOf returns roughly the bytes that a value takes.
func sizeOf(v any) int {
	n := 32
	switch v := v.(type) {
	case string:
		n += len(v)
	case []any:
		for _, x := range v {
			n += sizeOf(x)
		}
	case map[string]any:
		for k, x := range v {
			n += len(k) + sizeOf(x)
		}
	}
	return n
}

// toLua is the opposite of toGo.
func (st *state) toLua(v any) gopher.LValue {
	switch v := v.(type) {
	case string:
		return gopher.LString(v)
	case int64:
		return gopher.LNumber(v)
	case float64:
		return gopher.LNumber(v)
	case bool:
		return gopher.LBool(v)
	case []any:
		out := st.L.CreateTable(len(v), 0)
		for _, x := range v {
			out.Append(st.toLua(x))
		}
		return out
	case map[string]any:
		out := st.L.CreateTable(0, len(v))
		for k, x := range v {
			out.RawSetString(k, st.toLua(x))
		}
		return out
	}
	return gopher.LNil
}

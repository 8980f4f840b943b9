package value

import (
	"fmt"

	lua "github.com/yuin/gopher-lua"
)

// MaxNesting is the deepest level of tables within tables that is converted.
const MaxNesting = 100

var errTooDeep = fmt.Errorf("a table is nested deeper than %d levels: does it contain itself?", MaxNesting)

func errCannotLeave(v lua.LValue) error {
	return fmt.Errorf("a value of type %s cannot be passed out of the script", v.Type())
}

// Estimates of the memory that converted values take, in bytes.
const (
	itemBytes = 48
	mapBytes  = 400
)

// ToGo converts a Lua value to nil, bool, string, int64, float64, []any or map[string]any. A table with the keys 1 to n
// becomes a slice, and any other table a map.
//
// A small table can refer to one large value many times, so ToGo reports the size of each part to spend before it
// converts the part, and stops at the first error of spend.
func ToGo(v lua.LValue, spend func(bytes int) error) (any, error) { return toGo(v, spend, 0) }

func toGo(v lua.LValue, spend func(int) error, depth int) (any, error) {
	if n, ok := AsNumber(v); ok {
		if n.IsInt {
			return n.Int, nil
		}
		return n.Float, nil
	}
	switch v := v.(type) {
	case lua.LString:
		return string(v), spend(len(v))
	case lua.LBool:
		return bool(v), nil
	case *lua.LNilType:
		return nil, nil //nolint:nilnil // nil is the value
	case *lua.LTable:
		if depth == MaxNesting {
			return nil, errTooDeep
		}
		return tableToGo(v, spend, depth+1)
	}
	return nil, errCannotLeave(v)
}

func countEntries(t *lua.LTable) (n int) {
	t.ForEach(func(_, _ lua.LValue) { n++ })
	return n
}

func tableToGo(t *lua.LTable, spend func(int) error, depth int) (any, error) {
	entries := countEntries(t)
	err := spend(itemBytes * (entries + 1))
	if err != nil {
		return nil, err
	}
	if isList(t, entries) {
		list := make([]any, entries)
		for i := 0; i < entries && err == nil; i++ {
			list[i], err = toGo(t.RawGetInt(i+1), spend, depth)
		}
		return list, err
	}
	out := make(map[string]any, entries)
	err = spend(mapBytes)
	t.ForEach(func(k, v lua.LValue) {
		key := Text(k)
		if err == nil {
			err = spend(len(key))
		}
		if err == nil {
			out[key], err = toGo(v, spend, depth)
		}
	})
	return out, err
}

// isList reports whether the keys of a table with that many entries are 1 to entries.
func isList(t *lua.LTable, entries int) bool {
	for i := 1; i <= entries; i++ {
		if t.RawGetInt(i) == lua.LNil {
			return false
		}
	}
	return entries > 0
}

package value

import (
	"fmt"
	"math"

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

// Copy returns a deep copy of v without metatables, which any state may use. It reports sizes to spend as ToGo does.
func Copy(L *lua.LState, v lua.LValue, spend func(bytes int) error) (lua.LValue, error) {
	return copyValue(L, v, spend, 0)
}

func copyValue(L *lua.LState, v lua.LValue, spend func(int) error, depth int) (lua.LValue, error) {
	t, ok := v.(*lua.LTable)
	switch {
	case !ok && !isScalar(v):
		return nil, errCannotLeave(v)
	case !ok:
		return v, spend(itemBytes)
	case depth == MaxNesting:
		return nil, errTooDeep
	}
	items := t.Len()
	keys := max(countEntries(t)-items, 0)
	err := spend(itemBytes*(items+keys+1) + 2*mapBytes*min(keys, 1))
	if err != nil {
		return nil, err
	}
	out := L.CreateTable(items, keys)
	t.ForEach(func(k, v lua.LValue) {
		if err == nil && !isScalar(k) {
			err = fmt.Errorf("a value of type %s cannot be used as a key in a table that is passed out of the script", k.Type())
		}
		if err == nil {
			v, err = copyValue(L, v, spend, depth+1)
		}
		if err == nil {
			out.RawSet(k, v)
		}
	})
	return out, err
}

func isScalar(v lua.LValue) bool { return IsText(v) || v.Type() == lua.LTBool }

// Equal reports whether two results of Copy have the same content.
func Equal(a, b lua.LValue) bool {
	x, ok1 := a.(*lua.LTable)
	y, ok2 := b.(*lua.LTable)
	if !ok1 || !ok2 {
		return a == b
	}
	equal := countEntries(x) == countEntries(y)
	x.ForEach(func(k, v lua.LValue) { equal = equal && Equal(v, y.RawGet(k)) })
	return equal
}

// The following functions read the arguments of Go functions. Unlike the methods of lua.LState, they know all
// numbers and never round one.

// CheckString returns argument n, which must be a string or a number.
func CheckString(L *lua.LState, n int) string {
	v := L.Get(n)
	if !IsText(v) {
		L.TypeError(n, lua.LTString)
	}
	return Text(v)
}

// OptString is CheckString with a default for nil.
func OptString(L *lua.LState, n int, otherwise string) string {
	if L.Get(n) == lua.LNil {
		return otherwise
	}
	return CheckString(L, n)
}

// CheckNumber returns argument n, which must be a number or a string that contains one.
func CheckNumber(L *lua.LState, n int) Number {
	number, ok := ToNumber(L.Get(n))
	if !ok {
		L.TypeError(n, lua.LTNumber)
	}
	return number
}

// CheckInt64 returns argument n, which must be equal to an integer.
func CheckInt64(L *lua.LState, n int) int64 {
	i, ok := CheckNumber(L, n).Integer()
	if !ok {
		L.ArgError(n, "number has no integer representation")
	}
	return i
}

// CheckInt is CheckInt64 for positions and counts. It clamps the value, so that the sum of two cannot overflow.
func CheckInt(L *lua.LState, n int) int {
	const limit = min(maxExact, math.MaxInt/4)
	return int(max(-limit, min(CheckInt64(L, n), limit)))
}

// OptInt is CheckInt with a default for nil.
func OptInt(L *lua.LState, n, otherwise int) int {
	if L.Get(n) == lua.LNil {
		return otherwise
	}
	return CheckInt(L, n)
}

package value

import (
	"fmt"

	lua "github.com/yuin/gopher-lua"
)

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

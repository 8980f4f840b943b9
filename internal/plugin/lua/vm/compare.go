package vm

import (
	"cmp"
	"math"

	lua "github.com/yuin/gopher-lua"

	"github.com/mqadmin/mqadmin/internal/plugin/lua/value"
)

// comparisonOperators returns the relational operators by their names.
func comparisonOperators() map[string]lua.LGFunction {
	operator := func(f func(L *lua.LState, a, b lua.LValue) bool) lua.LGFunction {
		return func(L *lua.LState) int {
			L.Push(lua.LBool(f(L, L.Get(1), L.Get(2))))
			return 1
		}
	}
	return map[string]lua.LGFunction{
		"==": operator(isEqual),
		"~=": operator(func(L *lua.LState, a, b lua.LValue) bool { return !isEqual(L, a, b) }),
		"<":  operator(isLess),
		"<=": operator(isLessOrEqual),
		">":  operator(func(L *lua.LState, a, b lua.LValue) bool { return isLess(L, b, a) }),
		">=": operator(func(L *lua.LState, a, b lua.LValue) bool { return isLessOrEqual(L, b, a) }),
	}
}

func isRawEqual(a, b lua.LValue) bool { return value.Key(a) == value.Key(b) }

func isEqual(L *lua.LState, a, b lua.LValue) bool {
	if isRawEqual(a, b) {
		return true
	}
	if a.Type() != lua.LTTable || b.Type() != lua.LTTable {
		return false
	}
	result, _ := callMetamethod(L, "__eq", a, b)
	return lua.LVAsBool(result)
}

func isLess(L *lua.LState, a, b lua.LValue) bool {
	if order, ok := compareValues(a, b); ok {
		return order < 0
	}
	result, ok := callMetamethod(L, "__lt", a, b)
	if !ok {
		L.RaiseError("attempt to compare %s with %s", value.TypeName(a), value.TypeName(b))
	}
	return lua.LVAsBool(result)
}

func isLessOrEqual(L *lua.LState, a, b lua.LValue) bool {
	if order, ok := compareValues(a, b); ok {
		return order <= 0
	}
	if result, ok := callMetamethod(L, "__le", a, b); ok {
		return lua.LVAsBool(result)
	}
	return !isLess(L, b, a)
}

// compareValues orders two numbers or two strings. With NaN the order is positive, so that < and <= are false.
func compareValues(a, b lua.LValue) (order int, ok bool) {
	if x, ok := a.(lua.LString); ok {
		y, ok := b.(lua.LString)
		return cmp.Compare(x, y), ok
	}
	x, ok1 := value.AsNumber(a)
	y, ok2 := value.AsNumber(b)
	if order, ordered := compareNumbers(x, y); ordered {
		return order, ok1 && ok2
	}
	return 1, ok1 && ok2
}

// compareNumbers compares exactly, also an integer with a float. ok is false if a number is NaN.
func compareNumbers(a, b value.Number) (order int, ok bool) {
	if a.Float != b.Float || !a.IsInt && !b.IsInt {
		return cmp.Compare(a.Float, b.Float), !math.IsNaN(a.Float) && !math.IsNaN(b.Float)
	}
	x, aFits := a.Integer()
	y, bFits := b.Integer()
	switch { // the only float that is near an integer and does not fit is 2^63
	case !aFits:
		return 1, true
	case !bFits:
		return -1, true
	}
	return cmp.Compare(x, y), true
}

package value

import (
	"math"

	lua "github.com/yuin/gopher-lua"
)

// The functions in this file read the arguments of Go functions. Unlike the methods of lua.LState, they know all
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

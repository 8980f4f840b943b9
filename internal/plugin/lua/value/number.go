// Package value implements the numbers of Lua 5.3, and converts values and tables between Lua and Go.
//
// gopher-lua has one type of number, a float64, whereas Lua 5.3 has 64-bit integers and floats. A lua.LNumber without a
// fraction therefore stands for an integer, and any other lua.LNumber for a float. The two remaining cases have types
// of their own: integers beyond 2^53, and floats without a fraction, such as 5.0. Each number has exactly one
// representation, which Int and Float return.
package value

import (
	"math"
	"strconv"
	"strings"

	lua "github.com/yuin/gopher-lua"
)

// maxExact is the largest integer up to which a float64 holds all integers.
const maxExact = 1 << 53

type (
	wideInt    int64   // an integer beyond maxExact
	wholeFloat float64 // a finite float without a fraction
)

// BoxedType is the type that the interpreter sees for the numbers that are not a lua.LNumber. Scripts have no channels,
// and the interpreter compares the values of this type with ==, also as keys of tables.
const BoxedType = lua.LTChannel

func (wideInt) Type() lua.LValueType    { return BoxedType }
func (wholeFloat) Type() lua.LValueType { return BoxedType }
func (n wideInt) String() string        { return strconv.FormatInt(int64(n), 10) }
func (f wholeFloat) String() string     { return formatFloat(float64(f)) }

// Int returns an integer as a Lua value.
func Int(n int64) lua.LValue {
	if n > maxExact || n < -maxExact {
		return wideInt(n)
	}
	return lua.LNumber(n)
}

// Float returns a float as a Lua value.
func Float(f float64) lua.LValue {
	if isWhole(f) {
		return wholeFloat(f)
	}
	return lua.LNumber(f)
}

func isWhole(f float64) bool { return f-math.Trunc(f) == 0 } // NaN for infinite values

// Number is an integer or a float.
type Number struct {
	IsInt bool
	Int   int64   // set only if IsInt is true
	Float float64 // for an integer, the nearest float
}

func intNumber(n int64) Number { return Number{IsInt: true, Int: n, Float: float64(n)} }

// AsNumber returns the number that v is. It does not convert strings.
func AsNumber(v lua.LValue) (Number, bool) {
	switch v := v.(type) {
	case lua.LNumber:
		if f := float64(v); !isWhole(f) || math.Abs(f) > maxExact {
			return Number{Float: f}, true
		}
		return intNumber(int64(v)), true
	case wideInt:
		return intNumber(int64(v)), true
	case wholeFloat:
		return Number{Float: float64(v)}, true
	}
	return Number{}, false
}

// ToNumber is AsNumber, but also converts a string that contains a number.
func ToNumber(v lua.LValue) (Number, bool) {
	if s, ok := v.(lua.LString); ok {
		return ParseNumber(strings.Trim(string(s), " \t\r\n\v\f"))
	}
	return AsNumber(v)
}

// Value returns n as a Lua value.
func (n Number) Value() lua.LValue {
	if n.IsInt {
		return Int(n.Int)
	}
	return Float(n.Float)
}

// Integer returns the integer that equals n, if there is one.
func (n Number) Integer() (int64, bool) {
	if n.IsInt {
		return n.Int, true
	}
	return int64(n.Float), isWhole(n.Float) && n.Float >= -(1<<63) && n.Float < 1<<63
}

// ParseNumber parses a numeral of Lua with an optional sign. As in Lua, a hexadecimal integer wraps around, and a
// decimal integer that does not fit in 64 bits becomes a float.
func ParseNumber(text string) (Number, bool) {
	if strings.ContainsAny(text, "_nNiI") { // Go also accepts 1_000, NaN and Inf
		return Number{}, false
	}
	if n, err := strconv.ParseInt(text, 10, 64); err == nil {
		return intNumber(n), true
	}
	unsigned, negative := strings.CutPrefix(strings.ToLower(text), "-")
	if !negative {
		unsigned = strings.TrimPrefix(unsigned, "+")
	}
	if digits, hex := strings.CutPrefix(unsigned, "0x"); hex {
		if strings.Trim(digits, "0123456789abcdef") == "" {
			n, err := strconv.ParseUint(digits[max(len(digits)-16, 0):], 16, 64)
			if negative {
				n = -n
			}
			return intNumber(int64(n)), err == nil
		}
		if !strings.Contains(digits, "p") {
			text += "p0"
		}
	}
	f, err := strconv.ParseFloat(text, 64)
	return Number{Float: f}, err == nil || math.IsInf(f, 0)
}

// Key returns the key under which a table stores v: t[2.0] is t[2].
func Key(v lua.LValue) lua.LValue {
	if f, ok := v.(wholeFloat); ok {
		if n, ok := (Number{Float: float64(f)}).Integer(); ok {
			return Int(n)
		}
	}
	return v
}

// TypeName returns the result of Lua's function type.
func TypeName(v lua.LValue) string {
	if v.Type() == BoxedType {
		return "number"
	}
	return v.Type().String()
}

// IsText reports whether v is a string or a number, which Lua accepts in the place of a string.
func IsText(v lua.LValue) bool { return lua.LVCanConvToString(v) || v.Type() == BoxedType }

// Text returns v as tostring does, without metamethods.
func Text(v lua.LValue) string {
	n, ok := AsNumber(v)
	switch {
	case !ok:
		return v.String()
	case n.IsInt:
		return strconv.FormatInt(n.Int, 10)
	}
	return formatFloat(n.Float)
}

func formatFloat(f float64) string {
	switch {
	case math.IsInf(f, 1):
		return "inf"
	case math.IsInf(f, -1):
		return "-inf"
	case math.IsNaN(f):
		return "nan"
	}
	text := strconv.FormatFloat(f, 'g', 14, 64)
	if !strings.ContainsAny(text, ".e") {
		text += ".0"
	}
	return text
}

package vm

import (
	"math"

	lua "github.com/yuin/gopher-lua"

	"github.com/mqadmin/mqadmin/internal/plugin/lua/value"
)

// openMath makes the library math of Lua 5.3, with the functions of 5.2 that VerneMQ also has.
func (s *State) openMath() {
	functions := map[string]lua.LGFunction{
		"random": s.randomNumber, "randomseed": s.randomSeed,
		"floor": roundWith(math.Floor), "ceil": roundWith(math.Ceil), "abs": absolute, "fmod": remainder, "modf": splitFraction,
		"log": logarithm, "atan": arcTangent, "atan2": arcTangent, "frexp": splitExponent, "tointeger": toInteger, "type": numberType,
		"max":   selectWith(isLess),
		"min":   selectWith(func(L *lua.LState, best, v lua.LValue) bool { return isLess(L, v, best) }),
		"pow":   func(L *lua.LState) int { return pushFloat(L, math.Pow(checkFloat(L, 1), checkFloat(L, 2))) },
		"ldexp": func(L *lua.LState) int { return pushFloat(L, math.Ldexp(checkFloat(L, 1), value.CheckInt(L, 2))) },
		"ult": func(L *lua.LState) int {
			return push(L, lua.LBool(uint64(value.CheckInt64(L, 1)) < uint64(value.CheckInt64(L, 2))))
		},
	}
	for name, f := range map[string]func(float64) float64{
		"sqrt": math.Sqrt, "exp": math.Exp, "log10": math.Log10, "sin": math.Sin, "cos": math.Cos, "tan": math.Tan,
		"asin": math.Asin, "acos": math.Acos, "sinh": math.Sinh, "cosh": math.Cosh, "tanh": math.Tanh,
		"deg": func(x float64) float64 { return x * (180 / math.Pi) }, "rad": func(x float64) float64 { return x * (math.Pi / 180) },
	} {
		functions[name] = func(L *lua.LState) int { return pushFloat(L, f(checkFloat(L, 1))) }
	}
	t := s.Register("math", functions)
	t.RawSetString("pi", value.Float(math.Pi))
	t.RawSetString("huge", value.Float(math.Inf(1)))
	t.RawSetString("maxinteger", value.Int(math.MaxInt64))
	t.RawSetString("mininteger", value.Int(math.MinInt64))
}

// push makes values the results of a function.
func push(L *lua.LState, values ...lua.LValue) int {
	for _, v := range values {
		L.Push(v)
	}
	return len(values)
}

func pushFloat(L *lua.LState, f float64) int { return push(L, value.Float(f)) }

func checkFloat(L *lua.LState, n int) float64 { return value.CheckNumber(L, n).Float }

// integerArgument returns argument n if it has the type integer; a string or a float has not.
func integerArgument(L *lua.LState, n int) (int64, bool) {
	number, _ := value.AsNumber(L.Get(n))
	return number.Int, number.IsInt
}

// roundWith returns floor or ceil, whose result is an integer if it fits one.
func roundWith(round func(float64) float64) lua.LGFunction {
	return func(L *lua.LState) int {
		if n, ok := integerArgument(L, 1); ok {
			return push(L, value.Int(n))
		}
		return push(L, value.Key(value.Float(round(checkFloat(L, 1)))))
	}
}

// selectWith returns max or min.
func selectWith(isBetter func(L *lua.LState, best, v lua.LValue) bool) lua.LGFunction {
	return func(L *lua.LState) int {
		best := L.CheckAny(1)
		for i := 2; i <= L.GetTop(); i++ {
			if isBetter(L, best, L.Get(i)) {
				best = L.Get(i)
			}
		}
		return push(L, best)
	}
}

func absolute(L *lua.LState) int {
	if n, ok := integerArgument(L, 1); ok {
		return push(L, value.Int(max(n, -n)))
	}
	return pushFloat(L, math.Abs(checkFloat(L, 1)))
}

func remainder(L *lua.LState) int {
	a, ok1 := integerArgument(L, 1)
	b, ok2 := integerArgument(L, 2)
	if !ok1 || !ok2 {
		return pushFloat(L, math.Mod(checkFloat(L, 1), checkFloat(L, 2)))
	}
	if b == 0 {
		L.ArgError(2, "zero")
	}
	return push(L, value.Int(a%b))
}

func splitFraction(L *lua.LState) int {
	if n, ok := integerArgument(L, 1); ok {
		return push(L, value.Int(n), value.Float(0))
	}
	f := checkFloat(L, 1)
	whole, fraction := math.Trunc(f), 0.0
	if f != whole {
		fraction = f - whole
	}
	return push(L, value.Key(value.Float(whole)), value.Float(fraction))
}

func splitExponent(L *lua.LState) int {
	fraction, exponent := math.Frexp(checkFloat(L, 1))
	return push(L, value.Float(fraction), lua.LNumber(exponent))
}

func logarithm(L *lua.LState) int {
	x := checkFloat(L, 1)
	if L.Get(2) == lua.LNil {
		return pushFloat(L, math.Log(x))
	}
	base := checkFloat(L, 2)
	result := math.Log(x) / math.Log(base)
	if exact := math.Round(result); (base == 2 || base == 10) && math.Pow(base, exact) == x { // the quotient may be slightly off
		result = exact
	}
	return pushFloat(L, result)
}

func arcTangent(L *lua.LState) int {
	x := 1.0
	if L.Get(2) != lua.LNil {
		x = checkFloat(L, 2)
	}
	return pushFloat(L, math.Atan2(checkFloat(L, 1), x))
}

func toInteger(L *lua.LState) int {
	number, isNumber := value.ToNumber(L.CheckAny(1))
	if n, ok := number.Integer(); ok && isNumber {
		return push(L, value.Int(n))
	}
	return push(L, lua.LNil)
}

func numberType(L *lua.LState) int {
	switch n, ok := value.AsNumber(L.CheckAny(1)); {
	case !ok:
		return push(L, lua.LNil)
	case n.IsInt:
		return push(L, lua.LString("integer"))
	}
	return push(L, lua.LString("float"))
}

func (s *State) randomNumber(L *lua.LState) int {
	if L.GetTop() == 0 {
		return pushFloat(L, s.random.Float64())
	}
	low, high := int64(1), value.CheckInt64(L, 1)
	if L.GetTop() > 1 {
		low, high = high, value.CheckInt64(L, 2)
	}
	if high < low || high-low < 0 {
		L.RaiseError("math.random: the interval from %d to %d is empty or too large", low, high)
	}
	return push(L, value.Int(low+int64(s.random.Uint64N(uint64(high-low)+1))))
}

func (s *State) randomSeed(L *lua.LState) int {
	s.seed.Seed(math.Float64bits(checkFloat(L, 1)), 0)
	return 0
}

package vm

import (
	"math"

	lua "github.com/yuin/gopher-lua"

	"github.com/mqadmin/mqadmin/internal/plugin/lua/syntax"
	"github.com/mqadmin/mqadmin/internal/plugin/lua/value"
)

// arithmeticOperators returns the operators on numbers, by their names in package syntax.
func arithmeticOperators() map[string]lua.LGFunction {
	negate := arithmetic("__unm", func(_ *lua.LState, a, _ int64) int64 { return -a }, func(a, _ float64) float64 { return -a })
	return map[string]lua.LGFunction{
		"+":  arithmetic("__add", func(_ *lua.LState, a, b int64) int64 { return a + b }, func(a, b float64) float64 { return a + b }),
		"-":  arithmetic("__sub", func(_ *lua.LState, a, b int64) int64 { return a - b }, func(a, b float64) float64 { return a - b }),
		"*":  arithmetic("__mul", func(_ *lua.LState, a, b int64) int64 { return a * b }, func(a, b float64) float64 { return a * b }),
		"/":  arithmetic("__div", nil, func(a, b float64) float64 { return a / b }),
		"^":  arithmetic("__pow", nil, math.Pow),
		"//": arithmetic("__idiv", floorDivide, func(a, b float64) float64 { return math.Floor(a / b) }),
		"%":  arithmetic("__mod", modulo, floatModulo),
		"&":  bitwise("__band", func(a, b int64) int64 { return a & b }),
		"|":  bitwise("__bor", func(a, b int64) int64 { return a | b }),
		"~":  bitwise("__bxor", func(a, b int64) int64 { return a ^ b }),
		"<<": bitwise("__shl", shiftLeft),
		">>": bitwise("__shr", func(a, n int64) int64 { return shiftLeft(a, -max(n, -64)) }),

		syntax.Negate: unary(negate),
		syntax.Not:    unary(bitwise("__bnot", func(a, _ int64) int64 { return ^a })),
		syntax.Range:  numericFor,
	}
}

// unary passes the operand twice, as Lua does for metamethods.
func unary(binary lua.LGFunction) lua.LGFunction {
	return func(L *lua.LState) int {
		L.Push(L.Get(1))
		return binary(L)
	}
}

// arithmetic returns an operator that uses ints for two integers, if ints is not nil, and otherwise floats.
func arithmetic(event string, ints func(L *lua.LState, a, b int64) int64, floats func(a, b float64) float64) lua.LGFunction {
	return func(L *lua.LState) int {
		x, y := L.Get(1), L.Get(2)
		a, ok1 := value.ToNumber(x)
		b, ok2 := value.ToNumber(y)
		switch {
		case !ok1 || !ok2:
			return callOperator(L, event, ok1)
		case a.IsInt && b.IsInt && ints != nil && x.Type() != lua.LTString && y.Type() != lua.LTString: // Lua 5.3 converts strings to floats
			L.Push(value.Int(ints(L, a.Int, b.Int)))
		default:
			L.Push(value.Float(floats(a.Float, b.Float)))
		}
		return 1
	}
}

// bitwise returns an operator on two integers.
func bitwise(event string, f func(a, b int64) int64) lua.LGFunction {
	return func(L *lua.LState) int {
		x, ok1 := value.ToNumber(L.Get(1))
		y, ok2 := value.ToNumber(L.Get(2))
		if !ok1 || !ok2 {
			return callOperator(L, event, ok1)
		}
		a, ok1 := x.Integer()
		b, ok2 := y.Integer()
		if !ok1 || !ok2 {
			L.RaiseError("number has no integer representation")
		}
		L.Push(value.Int(f(a, b)))
		return 1
	}
}

// callOperator calls the metamethod of an operator whose operands are not both numbers.
func callOperator(L *lua.LState, event string, firstIsNumber bool) int {
	result, ok := callMetamethod(L, event, L.Get(1), L.Get(2))
	if !ok {
		wrong := L.Get(1)
		if firstIsNumber {
			wrong = L.Get(2)
		}
		L.RaiseError("attempt to perform arithmetic on a %s value", value.TypeName(wrong))
	}
	L.Push(result)
	return 1
}

// callMetamethod calls the metamethod of a, or else that of b. ok is false if neither has one.
func callMetamethod(L *lua.LState, event string, a, b lua.LValue) (result lua.LValue, ok bool) {
	f := L.GetMetaField(a, event)
	if f == lua.LNil {
		f = L.GetMetaField(b, event)
	}
	if f == lua.LNil {
		return lua.LNil, false
	}
	return callFunction(L, f, a, b), true
}

// callFunction returns the first result of f.
func callFunction(L *lua.LState, f lua.LValue, args ...lua.LValue) lua.LValue {
	L.Push(f)
	for _, a := range args {
		L.Push(a)
	}
	L.Call(len(args), 1)
	result := L.Get(-1)
	L.Pop(1)
	return result
}

func floorDivide(L *lua.LState, a, b int64) int64 {
	if b == 0 {
		L.RaiseError("attempt to perform 'n//0'")
	}
	if a%b != 0 && (a < 0) != (b < 0) {
		return a/b - 1
	}
	return a / b
}

func modulo(L *lua.LState, a, b int64) int64 {
	if b == 0 {
		L.RaiseError("%s", "attempt to perform 'n%0'")
	}
	m := a % b
	if m != 0 && (m < 0) != (b < 0) {
		m += b
	}
	return m
}

func floatModulo(a, b float64) float64 {
	m := math.Mod(a, b)
	if m*b < 0 {
		m += b
	}
	return m
}

func shiftLeft(a, n int64) int64 {
	switch {
	case n >= 64 || n <= -64:
		return 0
	case n >= 0:
		return int64(uint64(a) << n)
	}
	return int64(uint64(a) >> -n)
}

// numericFor returns the iterator of "for i = first, limit, step". The loop counts in integers if first and step are
// integers.
func numericFor(L *lua.LState) int {
	var numbers [3]value.Number
	for i, name := range [3]string{"initial value", "limit", "step"} {
		var ok bool
		if numbers[i], ok = value.ToNumber(L.Get(i + 1)); !ok {
			L.RaiseError("'for' %s must be a number", name)
		}
	}
	next, limit, step := numbers[0], numbers[1], numbers[2]
	next.IsInt = next.IsInt && step.IsInt && L.Get(1).Type() != lua.LTString && L.Get(3).Type() != lua.LTString
	if !next.IsInt {
		next.Float = next.Float - step.Float + step.Float // rounded as in Lua 5.3, which begins one step earlier
	}
	overflow := false
	L.Push(L.NewFunction(func(L *lua.LState) int {
		order, ok := compareNumbers(next, limit)
		if step.Float <= 0 {
			order = -order
		}
		if !ok || order > 0 || overflow {
			return 0
		}
		L.Push(next.Value())
		if !next.IsInt {
			next.Float += step.Float
			return 1
		}
		sum := next.Int + step.Int
		overflow = (sum < next.Int) != (step.Int < 0)
		next.Int, next.Float = sum, float64(sum)
		return 1
	}))
	return 1
}

package vm

import (
	"math"
	"math/bits"

	lua "github.com/yuin/gopher-lua"

	"github.com/mqadmin/mqadmin/internal/plugin/lua/value"
)

// bit32 is Lua 5.2's library for integers of 32 bits.
func bit32() map[string]lua.LGFunction {
	word := func(L *lua.LState, i int) uint32 {
		n := value.CheckNumber(L, i)
		if n.IsInt {
			return uint32(n.Int)
		}
		return uint32(int64(math.Mod(math.Floor(n.Float), 1<<32)))
	}
	fold := func(start uint32, f func(a, b uint32) uint32) func(L *lua.LState) uint32 {
		return func(L *lua.LState) uint32 {
			v := start
			for i := 1; i <= L.GetTop(); i++ {
				v = f(v, word(L, i))
			}
			return v
		}
	}
	and := fold(math.MaxUint32, func(a, b uint32) uint32 { return a & b })
	shift := func(v uint32, n int) uint32 {
		if n >= 0 {
			return v << n
		}
		return v >> -n
	}
	field := func(L *lua.LState, at int) (position int, mask uint32) {
		position = value.CheckInt(L, at)
		width := value.OptInt(L, at+1, 1)
		if position < 0 || width < 1 || position+width > 32 {
			L.RaiseError("bit32: the field is outside of 32 bits")
		}
		return position, uint32(1<<width - 1)
	}
	out := map[string]lua.LGFunction{
		"btest": func(L *lua.LState) int { L.Push(lua.LBool(and(L) != 0)); return 1 },
	}
	for name, f := range map[string]func(L *lua.LState) uint32{
		"band":    and,
		"bor":     fold(0, func(a, b uint32) uint32 { return a | b }),
		"bxor":    fold(0, func(a, b uint32) uint32 { return a ^ b }),
		"bnot":    func(L *lua.LState) uint32 { return ^word(L, 1) },
		"lshift":  func(L *lua.LState) uint32 { return shift(word(L, 1), value.CheckInt(L, 2)) },
		"rshift":  func(L *lua.LState) uint32 { return shift(word(L, 1), -value.CheckInt(L, 2)) },
		"lrotate": func(L *lua.LState) uint32 { return bits.RotateLeft32(word(L, 1), value.CheckInt(L, 2)) },
		"rrotate": func(L *lua.LState) uint32 { return bits.RotateLeft32(word(L, 1), -value.CheckInt(L, 2)) },
		"arshift": func(L *lua.LState) uint32 {
			if n := value.CheckInt(L, 2); n >= 0 {
				return uint32(int32(word(L, 1)) >> n)
			}
			return shift(word(L, 1), -value.CheckInt(L, 2))
		},
		"extract": func(L *lua.LState) uint32 {
			position, mask := field(L, 2)
			return word(L, 1) >> position & mask
		},
		"replace": func(L *lua.LState) uint32 {
			position, mask := field(L, 3)
			return word(L, 1)&^(mask<<position) | word(L, 2)&mask<<position
		},
	} {
		out[name] = func(L *lua.LState) int { L.Push(lua.LNumber(f(L))); return 1 }
	}
	return out
}

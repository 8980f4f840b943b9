package vm

import (
	"unicode/utf8"

	lua "github.com/yuin/gopher-lua"

	"github.com/mqadmin/mqadmin/internal/plugin/lua/syntax"
	"github.com/mqadmin/mqadmin/internal/plugin/lua/value"
)

func (s *State) utf8Functions() map[string]lua.LGFunction {
	return map[string]lua.LGFunction{
		"char": func(L *lua.LState) int {
			var b []byte
			for i := 1; i <= L.GetTop(); i++ {
				r := value.CheckInt(L, i)
				if r < 0 || r > utf8.MaxRune {
					L.ArgError(i, "value out of range")
				}
				b = syntax.AppendCodePoint(b, rune(r))
			}
			L.Push(lua.LString(b))
			return 1
		},
		"len": utf8Length, "codepoint": s.codePoints, "offset": utf8Offset, "codes": s.codes(),
	}
}

// span reads the optional arguments that name a part of a string, as offsets.
func span(L *lua.LState, text string, at, first, last int) (from, to int) {
	from, to = value.OptInt(L, at, first), value.OptInt(L, at+1, last)
	if from < 0 {
		from += len(text) + 1
	}
	if to < 0 {
		to = len(text) + to + 1
	}
	if from < 1 {
		L.ArgError(at, "position out of range")
	}
	if to > len(text) {
		L.ArgError(at+1, "position out of range")
	}
	return from - 1, to
}

// decodeCodePoint is utf8.DecodeRuneInString, but also decodes surrogates, as Lua 5.3 does.
func decodeCodePoint(text string) (r rune, size int) {
	if len(text) >= 3 && text[0] == 0xED && !utf8.RuneStart(text[1]) && !utf8.RuneStart(text[2]) {
		return 0xD000 | rune(text[1]&0x3F)<<6 | rune(text[2]&0x3F), 3
	}
	return utf8.DecodeRuneInString(text)
}

func utf8Length(L *lua.LState) int {
	text := value.CheckString(L, 1)
	from, to := span(L, text, 2, 1, -1)
	if from > len(text) {
		L.ArgError(2, "position out of range")
	}
	n := 0
	for from < to {
		r, size := decodeCodePoint(text[from:])
		if r == utf8.RuneError && size <= 1 {
			L.Push(lua.LNil)
			L.Push(lua.LNumber(from + 1))
			return 2
		}
		from += size
		n++
	}
	L.Push(lua.LNumber(n))
	return 1
}

func (s *State) codePoints(L *lua.LState) int {
	text := value.CheckString(L, 1)
	first := value.OptInt(L, 2, 1)
	from, to := span(L, text, 2, 1, first)
	var runes []rune
	for from < to {
		r, size := decodeCodePoint(text[from:])
		if r == utf8.RuneError && size <= 1 {
			L.RaiseError("invalid UTF-8 code")
		}
		runes = append(runes, r)
		from += size
	}
	return s.push(len(runes), func(i int) lua.LValue { return lua.LNumber(runes[i]) })
}

// utf8Offset returns where the n-th character begins, counted from a position.
func utf8Offset(L *lua.LState) int {
	text, n := value.CheckString(L, 1), value.CheckInt(L, 2)
	start := 1
	if n < 0 {
		start = len(text) + 1
	}
	i := value.OptInt(L, 3, start)
	if i < 0 {
		i = len(text) + i + 1
	}
	i--
	if i < 0 || i > len(text) {
		L.ArgError(3, "position out of range")
	}
	inside := func() bool { return i < len(text) && !utf8.RuneStart(text[i]) }
	if n == 0 {
		for i > 0 && inside() {
			i--
		}
		L.Push(lua.LNumber(i + 1))
		return 1
	}
	if inside() {
		L.RaiseError("initial position is a continuation byte")
	}
	if n < 0 {
		for ; n < 0 && i > 0; n++ {
			for i--; i > 0 && inside(); i-- {
			}
		}
	} else {
		for n--; n > 0 && i < len(text); n-- {
			for i++; inside(); i++ {
			}
		}
	}
	if n != 0 {
		L.Push(lua.LNil)
		return 1
	}
	L.Push(lua.LNumber(i + 1))
	return 1
}

// codes is the loop over the characters of a string.
func (s *State) codes() lua.LGFunction {
	next := s.L.NewFunction(func(L *lua.LState) int {
		text, i := value.CheckString(L, 1), value.CheckInt(L, 2)
		if i > 0 {
			_, size := decodeCodePoint(text[i-1:])
			i += size - 1
		}
		if i >= len(text) {
			L.Push(lua.LNil)
			return 1
		}
		r, size := decodeCodePoint(text[i:])
		if r == utf8.RuneError && size <= 1 {
			L.RaiseError("invalid UTF-8 code")
		}
		L.Push(lua.LNumber(i + 1))
		L.Push(lua.LNumber(r))
		return 2
	})
	return func(L *lua.LState) int {
		value.CheckString(L, 1)
		L.Push(next)
		L.Push(L.Get(1))
		L.Push(lua.LNumber(0))
		return 3
	}
}

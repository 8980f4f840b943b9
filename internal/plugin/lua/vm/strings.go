package vm

import (
	"strings"

	lua "github.com/yuin/gopher-lua"

	"github.com/mqadmin/mqadmin/internal/plugin/lua/value"
)

func (s *State) stringFunctions() map[string]lua.LGFunction {
	same := func(f func([]byte) []byte) lua.LGFunction { // a string of the same length
		return func(L *lua.LState) int {
			text := value.CheckString(L, 1)
			s.meter.grow(len(text))
			L.Push(lua.LString(f([]byte(text))))
			return 1
		}
	}
	return map[string]lua.LGFunction{
		"byte": s.bytes, "char": char, "find": s.findPattern, "format": s.format, "gmatch": s.gmatch, "gsub": s.gsub,
		"match": s.match, "rep": s.repeat, "sub": sub,
		"len":   func(L *lua.LState) int { L.Push(lua.LNumber(len(value.CheckString(L, 1)))); return 1 },
		"lower": same(func(b []byte) []byte { return shiftCase(b, 'A', 'Z') }),
		"upper": same(func(b []byte) []byte { return shiftCase(b, 'a', 'z') }),
		"reverse": same(func(b []byte) []byte {
			for i, j := 0, len(b)-1; i < j; i, j = i+1, j-1 {
				b[i], b[j] = b[j], b[i]
			}
			return b
		}),
	}
}

// shiftCase changes the case of ASCII letters and leaves all other bytes alone.
func shiftCase(b []byte, first, last byte) []byte {
	for i, c := range b {
		if c >= first && c <= last {
			b[i] = c ^ 0x20
		}
	}
	return b
}

// part reads the optional positions of a part of text, as offsets.
func part(L *lua.LState, text string, at, first, last int) (from, to int) {
	from, to = value.OptInt(L, at, first), value.OptInt(L, at+1, last)
	if from < 0 {
		from = len(text) + from + 1
	}
	if to < 0 {
		to = len(text) + to + 1
	}
	from, to = max(from, 1)-1, min(to, len(text))
	return min(from, max(to, 0)), max(to, 0)
}

func sub(L *lua.LState) int {
	text := value.CheckString(L, 1)
	L.CheckAny(2)
	from, to := part(L, text, 2, 1, -1)
	L.Push(lua.LString(text[from:to]))
	return 1
}

func (s *State) bytes(L *lua.LState) int {
	text := value.CheckString(L, 1)
	from, to := part(L, text, 2, 1, value.OptInt(L, 2, 1))
	return s.push(to-from, func(i int) lua.LValue { return lua.LNumber(text[from+i]) })
}

func char(L *lua.LState) int {
	b := make([]byte, L.GetTop())
	for i := range b {
		c := value.CheckInt(L, i+1)
		if c < 0 || c > 255 {
			L.ArgError(i+1, "value out of range")
		}
		b[i] = byte(c)
	}
	L.Push(lua.LString(b))
	return 1
}

func (s *State) repeat(L *lua.LState) int {
	text, n, separator := value.CheckString(L, 1), value.CheckInt(L, 2), value.OptString(L, 3, "")
	if n <= 0 || text+separator == "" {
		L.Push(lua.LString(""))
		return 1
	}
	size := len(text) + len(separator)
	if int64(n) > s.options.Memory/int64(size) {
		s.meter.grow(int(s.options.Memory) + 1)
	}
	s.meter.grow(size * n)
	L.Push(lua.LString(strings.Repeat(text+separator, n-1) + text))
	return 1
}

// matcher makes one for the two strings of a call.
func (s *State) matcher(text, pattern string) *matcher {
	return &matcher{text: text, pattern: pattern, step: func() {
		s.meter.steps += stepWork / 4
		s.meter.grow(0)
		if s.meter.check(); s.meter.err != nil {
			s.L.RaiseError("%s", s.meter.err.Error())
		}
	}}
}

// next finds the next match and raises the pattern's mistakes.
func (m *matcher) next(L *lua.LState, start int) (from, end int) {
	from, end, err := m.find(start)
	if err != nil {
		L.RaiseError("%s", err.Error())
	}
	return from, end
}

// captured returns capture i, or the whole match if there is none.
func (m *matcher) captured(L *lua.LState, i, from, end int) lua.LValue {
	if i >= m.count {
		if i > 0 {
			L.RaiseError("there is no capture %%%d", i+1)
		}
		return lua.LString(m.text[from:end])
	}
	c := m.captures[i]
	switch c.length {
	case positionCapture:
		return lua.LNumber(c.start + 1)
	case openCapture:
		L.RaiseError("malformed pattern: ')' is missing")
	}
	return lua.LString(m.text[c.start : c.start+c.length])
}

// push pushes all captures.
func (m *matcher) push(L *lua.LState, from, end int, whole bool) int {
	n := m.count
	if n == 0 && whole {
		n = 1
	}
	for i := range n {
		L.Push(m.captured(L, i, from, end))
	}
	return n
}

// start reads the position where a search begins; ok is false behind the end.
func start(L *lua.LState, text string) (at int, ok bool) {
	at = value.OptInt(L, 3, 1)
	if at < 0 {
		at = len(text) + at + 1
	}
	at = max(at, 1) - 1
	return at, at <= len(text)
}

func (s *State) findPattern(L *lua.LState) int {
	text, pattern := value.CheckString(L, 1), value.CheckString(L, 2)
	at, ok := start(L, text)
	if !ok {
		L.Push(lua.LNil)
		return 1
	}
	if L.ToBool(4) || !strings.ContainsAny(pattern, "^$*+?.([%-") {
		i := strings.Index(text[at:], pattern)
		if i < 0 {
			L.Push(lua.LNil)
			return 1
		}
		L.Push(lua.LNumber(at + i + 1))
		L.Push(lua.LNumber(at + i + len(pattern)))
		return 2
	}
	m := s.matcher(text, pattern)
	from, end := m.next(L, at)
	if end < 0 {
		L.Push(lua.LNil)
		return 1
	}
	L.Push(lua.LNumber(from + 1))
	L.Push(lua.LNumber(end))
	return 2 + m.push(L, from, end, false)
}

func (s *State) match(L *lua.LState) int {
	text, pattern := value.CheckString(L, 1), value.CheckString(L, 2)
	if at, ok := start(L, text); ok {
		m := s.matcher(text, pattern)
		if from, end := m.next(L, at); end >= 0 {
			return m.push(L, from, end, true)
		}
	}
	L.Push(lua.LNil)
	return 1
}

func (s *State) gmatch(L *lua.LState) int {
	m := s.matcher(value.CheckString(L, 1), value.CheckString(L, 2))
	if strings.HasPrefix(m.pattern, "^") { // an anchor would prevent the iteration, so Lua takes it literally
		m.pattern = "%" + m.pattern
	}
	at, last := 0, -1
	L.Push(L.NewFunction(func(L *lua.LState) int {
		for at <= len(m.text) {
			from, end := m.next(L, at)
			if end < 0 {
				break
			}
			if end == last { // an empty match behind the last one
				at = from + 1
				continue
			}
			at, last = end, end
			return m.push(L, from, end, true)
		}
		at = len(m.text) + 1
		return 0
	}))
	return 1
}

func (s *State) gsub(L *lua.LState) int {
	source, pattern := value.CheckString(L, 1), value.CheckString(L, 2)
	replacement := L.CheckAny(3)
	if t := replacement.Type(); t != lua.LTTable && t != lua.LTFunction && !value.IsText(replacement) {
		L.ArgError(3, "string, table or function expected")
	}
	limit := value.OptInt(L, 4, len(source)+1)
	m := s.matcher(source, pattern)
	anchored := strings.HasPrefix(pattern, "^")
	out := text{meter: &s.meter}
	at, last, n := 0, -1, 0
	for n < limit && at <= len(source) {
		from, end := m.next(L, at)
		if end < 0 {
			break
		}
		if end == last {
			if from >= len(source) {
				break
			}
			out.add(source[from : from+1])
			at, last = from+1, -1
			continue
		}
		n++
		out.add(source[at:from])
		out.add(s.replace(m, replacement, from, end))
		at, last = end, end
		if anchored {
			break
		}
	}
	if at < len(source) {
		out.add(source[at:])
	}
	L.Push(lua.LString(out.String()))
	L.Push(lua.LNumber(n))
	return 2
}

// replace returns the replacement for a match.
func (s *State) replace(m *matcher, replacement lua.LValue, from, end int) string {
	L := s.L
	var v lua.LValue
	switch r := replacement.(type) {
	case *lua.LTable:
		v = L.GetTable(r, m.captured(L, 0, from, end))
	case *lua.LFunction:
		L.Push(r)
		n := m.push(L, from, end, true)
		captures, count := m.captures, m.count
		L.Call(n, 1)
		m.captures, m.count = captures, count
		v = L.Get(-1)
		L.Pop(1)
	default:
		return s.expand(m, value.Text(r), from, end)
	}
	switch {
	case lua.LVIsFalse(v):
		return m.text[from:end]
	case !value.IsText(v):
		L.RaiseError("invalid replacement value (a %s)", v.Type().String())
	}
	return value.Text(v)
}

// expand puts captures into a replacement: %1, and %0 for the whole match.
func (s *State) expand(m *matcher, template string, from, end int) string {
	if !strings.Contains(template, "%") {
		return template
	}
	b := text{meter: &s.meter}
	for i := 0; i < len(template); i++ {
		if template[i] != '%' {
			b.WriteByte(template[i])
			continue
		}
		i++
		switch {
		case i < len(template) && template[i] == '0':
			b.add(m.text[from:end])
		case i < len(template) && template[i] >= '1' && template[i] <= '9':
			b.add(value.Text(m.captured(s.L, int(template[i]-'1'), from, end)))
		case i < len(template) && template[i] == '%':
			b.WriteByte('%')
		default:
			s.L.RaiseError("invalid use of '%%' in replacement string")
		}
	}
	return b.String()
}

package vm

import (
	"errors"
	"fmt"
)

// matcher finds a Lua pattern in a text. gopher-lua's own needs a stack as deep as the
// text is long, and cannot be interrupted.
type matcher struct {
	text, pattern string
	captures      [maxCaptures]capture
	count         int // of captures
	depth         int
	step          func() // told of the work, now and then
	work          int
}

// capture is a part of the text.
type capture struct{ start, length int }

const (
	maxCaptures  = 32
	maxRecursion = 200

	openCapture     = -1 // its end is not found yet
	positionCapture = -2 // of ()

	stepWork = 4096 // comparisons between two calls of step
)

func (m *matcher) fail(format string, args ...any) { panic(patternError(fmt.Sprintf(format, args...))) }

// patternError is a mistake in a pattern.
type patternError string

// find returns the first match from start on; end is -1 without one.
func (m *matcher) find(start int) (from, end int, err error) {
	defer func() {
		if e := recover(); e != nil {
			text, ok := e.(patternError)
			if !ok {
				panic(e)
			}
			err = errors.New("malformed pattern: " + string(text))
		}
	}()
	pattern, anchored := 0, false
	if len(m.pattern) > 0 && m.pattern[0] == '^' {
		pattern, anchored = 1, true
	}
	for at := start; at <= len(m.text); at++ {
		m.count, m.depth = 0, 0
		if end := m.match(at, pattern); end >= 0 {
			return at, end, nil
		}
		if anchored {
			break
		}
	}
	return 0, -1, nil
}

// match returns the end of the match of the pattern from p on at s, or -1.
func (m *matcher) match(s, p int) int {
	if m.depth++; m.depth > maxRecursion {
		m.fail("too complex")
	}
	defer func() { m.depth-- }()
	for p < len(m.pattern) {
		switch m.pattern[p] {
		case '(':
			if p+1 < len(m.pattern) && m.pattern[p+1] == ')' {
				return m.open(s, p+2, positionCapture)
			}
			return m.open(s, p+1, openCapture)
		case ')':
			return m.close(s, p+1)
		case '$':
			if p+1 == len(m.pattern) {
				if s == len(m.text) {
					return s
				}
				return -1
			}
		case '%':
			if next, rest, ok := m.special(s, p); ok {
				if next < 0 {
					return -1
				}
				s, p = next, rest
				continue
			}
		}
		end := m.classEnd(p)
		suffix := byte(0)
		if end < len(m.pattern) {
			suffix = m.pattern[end]
		}
		switch suffix {
		case '?':
			if m.isSingle(s, p, end) {
				if r := m.match(s+1, end+1); r >= 0 {
					return r
				}
			}
			p = end + 1
		case '+':
			if !m.isSingle(s, p, end) {
				return -1
			}
			return m.longest(s+1, p, end)
		case '*':
			return m.longest(s, p, end)
		case '-':
			return m.shortest(s, p, end)
		default:
			if !m.isSingle(s, p, end) {
				return -1
			}
			s, p = s+1, end
		}
	}
	return s
}

// special matches %b, %f and %1, whose pattern ends at rest; ok is false for other letters.
func (m *matcher) special(s, p int) (next, rest int, ok bool) {
	if p+1 == len(m.pattern) {
		m.fail("it ends with '%%'")
	}
	switch c := m.pattern[p+1]; {
	case c == 'b':
		return m.balanced(s, p+2), p + 4, true
	case c == 'f':
		end := m.classEnd(p + 2)
		if m.pattern[p+2] != '[' {
			m.fail("'[' is missing after '%%f'")
		}
		if m.isInSet(m.byteAt(s-1), p+2, end-1) || !m.isInSet(m.byteAt(s), p+2, end-1) {
			return -1, 0, true
		}
		return s, end, true
	case c >= '0' && c <= '9':
		return m.again(s, c), p + 2, true
	}
	return 0, 0, false
}

// longest tries as many repetitions of the class as there are, then fewer.
func (m *matcher) longest(s, p, end int) int {
	n := 0
	for m.isSingle(s+n, p, end) {
		n++
	}
	for ; n >= 0; n-- {
		if r := m.match(s+n, end+1); r >= 0 {
			return r
		}
	}
	return -1
}

func (m *matcher) shortest(s, p, end int) int {
	for {
		if r := m.match(s, end+1); r >= 0 {
			return r
		}
		if !m.isSingle(s, p, end) {
			return -1
		}
		s++
	}
}

func (m *matcher) open(s, p, kind int) int {
	if m.count == maxCaptures {
		m.fail("more than %d captures", maxCaptures)
	}
	m.captures[m.count] = capture{s, kind}
	m.count++
	r := m.match(s, p)
	if r < 0 {
		m.count--
	}
	return r
}

func (m *matcher) close(s, p int) int {
	i := m.count - 1
	for i >= 0 && m.captures[i].length != openCapture {
		i--
	}
	if i < 0 {
		m.fail("')' without '('")
	}
	m.captures[i].length = s - m.captures[i].start
	r := m.match(s, p)
	if r < 0 {
		m.captures[i].length = openCapture
	}
	return r
}

// balanced is %bxy.
func (m *matcher) balanced(s, p int) int {
	if p+1 >= len(m.pattern) {
		m.fail("'%%b' requires two characters")
	}
	if s >= len(m.text) || m.text[s] != m.pattern[p] {
		return -1
	}
	open, shut, level := m.pattern[p], m.pattern[p+1], 1
	for s++; s < len(m.text); s++ {
		switch m.text[s] {
		case shut:
			if level--; level == 0 {
				return s + 1
			}
		case open:
			level++
		}
	}
	return -1
}

// again is %1: what the capture matched.
func (m *matcher) again(s int, digit byte) int {
	i := int(digit - '1')
	if i < 0 || i >= m.count || m.captures[i].length == openCapture {
		m.fail("there is no capture %%%c", digit)
	}
	c := m.captures[i]
	if end := s + c.length; c.length != positionCapture && end <= len(m.text) && m.text[s:end] == m.text[c.start:c.start+c.length] {
		return end
	}
	return -1
}

// byteAt returns 0 outside of the text, as %f wants it.
func (m *matcher) byteAt(i int) byte {
	if i < 0 || i >= len(m.text) {
		return 0
	}
	return m.text[i]
}

// classEnd returns where the class that begins at p ends.
func (m *matcher) classEnd(p int) int {
	if p >= len(m.pattern) {
		m.fail("it ends too early")
	}
	c := m.pattern[p]
	p++
	if c == '%' {
		if p == len(m.pattern) {
			m.fail("it ends with '%%'")
		}
		return p + 1
	}
	if c != '[' {
		return p
	}
	if p < len(m.pattern) && m.pattern[p] == '^' {
		p++
	}
	for first := true; first || p >= len(m.pattern) || m.pattern[p] != ']'; first = false {
		if p >= len(m.pattern) {
			m.fail("']' is missing")
		}
		if m.pattern[p] == '%' {
			p++
		}
		p++
	}
	return p + 1
}

// isSingle reports whether the byte at s is in the class from p to end.
func (m *matcher) isSingle(s, p, end int) bool {
	if m.work++; m.work == stepWork {
		m.work = 0
		m.step()
	}
	if s >= len(m.text) {
		return false
	}
	c := m.text[s]
	switch m.pattern[p] {
	case '.':
		return true
	case '%':
		return isInClass(c, m.pattern[p+1])
	case '[':
		return m.isInSet(c, p, end-1)
	}
	return m.pattern[p] == c
}

// isInSet reports whether c is in the set whose brackets are at p and end.
func (m *matcher) isInSet(c byte, p, end int) bool {
	found := true
	if p++; m.pattern[p] == '^' {
		found = false
		p++
	}
	for ; p < end; p++ {
		switch {
		case m.pattern[p] == '%':
			if p++; isInClass(c, m.pattern[p]) {
				return found
			}
		case p+2 < end && m.pattern[p+1] == '-':
			if m.pattern[p] <= c && c <= m.pattern[p+2] {
				return found
			}
			p += 2
		case m.pattern[p] == c:
			return found
		}
	}
	return !found
}

// isInClass reports whether c is of the class that the letter names; a capital letter names the
// complement, and any other character names itself.
func isInClass(c, class byte) bool {
	letter := c|0x20 >= 'a' && c|0x20 <= 'z'
	digit := c >= '0' && c <= '9'
	graphic := c > ' ' && c < 0x7f
	var in bool
	switch class | 0x20 {
	case 'a':
		in = letter
	case 'c':
		in = c < ' ' || c == 0x7f
	case 'd':
		in = digit
	case 'g':
		in = graphic
	case 'l':
		in = c >= 'a' && c <= 'z'
	case 'p':
		in = graphic && !letter && !digit
	case 's':
		in = c == ' ' || c >= '\t' && c <= '\r'
	case 'u':
		in = c >= 'A' && c <= 'Z'
	case 'w':
		in = letter || digit
	case 'x':
		in = digit || c|0x20 >= 'a' && c|0x20 <= 'f'
	case 'z': // deprecated, but Lua 5.3 still has it
		in = c == 0
	default:
		return class == c
	}
	if class < 'a' && class >= 'A' {
		return !in
	}
	if class < 'A' {
		return class == c
	}
	return in
}

package syntax

import (
	"fmt"
	"strconv"
	"strings"
	"unicode/utf16"
	"unicode/utf8"

	lua "github.com/yuin/gopher-lua"

	"github.com/mqadmin/mqadmin/internal/plugin/lua/value"
)

// kind tells what a token is; operators and reserved words are their own kind.
type kind string

const (
	kindEnd    kind = "end of file"
	kindName   kind = "name"
	kindNumber kind = "number"
	kindString kind = "string"
)

// token is one word of a script.
type token struct {
	kind   kind
	text   string // of names, strings and numbers
	number lua.LValue
	line   int
}

// String describes the token in an error.
func (t token) String() string {
	switch t.kind {
	case kindName:
		return "'" + t.text + "'"
	case kindString:
		return fmt.Sprintf("%.40q", t.text)
	case kindNumber:
		return t.text
	case kindEnd:
		return string(kindEnd)
	}
	return "'" + string(t.kind) + "'"
}

var reserved = map[string]bool{
	"and": true, "break": true, "do": true, "else": true, "elseif": true, "end": true, "false": true, "for": true,
	"function": true, "goto": true, "if": true, "in": true, "local": true, "nil": true, "not": true, "or": true,
	"repeat": true, "return": true, "then": true, "true": true, "until": true, "while": true,
}

// operators, longest first.
var operators = []string{
	"...", "<<", ">>", "//", "==", "~=", "<=", ">=", "::", "..",
	"+", "-", "*", "/", "%", "^", "#", "&", "~", "|", "<", ">", "=", "(", ")", "{", "}", "[", "]", ";", ":", ",", ".",
}

// Error is a mistake in a script.
type Error struct {
	File string
	Line int
	Text string
}

// Error returns file:line: text, which editors understand.
func (e *Error) Error() string { return fmt.Sprintf("%s:%d: %s", e.File, e.Line, e.Text) }

// scanner cuts a script into tokens.
type scanner struct {
	file string
	src  string
	pos  int
	line int
}

// fail ends the scan; Parse recovers it.
func (s *scanner) fail(line int, format string, args ...any) {
	panic(&Error{File: s.file, Line: line, Text: fmt.Sprintf(format, args...)})
}

// at returns the byte n places ahead, 0 behind the end.
func (s *scanner) at(n int) byte {
	if s.pos+n < len(s.src) {
		return s.src[s.pos+n]
	}
	return 0
}

func (s *scanner) tokens() []token {
	if strings.HasPrefix(s.src, "#") { // a line for the shell
		s.skipLine()
	}
	out := make([]token, 0, len(s.src)/4+1)
	for {
		t := s.next()
		out = append(out, t)
		if t.kind == kindEnd {
			return out
		}
	}
}

func (s *scanner) skipLine() {
	if i := strings.IndexByte(s.src[s.pos:], '\n'); i >= 0 {
		s.pos += i
		return
	}
	s.pos = len(s.src)
}

// skipSpace passes over blanks and comments.
func (s *scanner) skipSpace() {
	for s.pos < len(s.src) {
		switch c := s.src[s.pos]; {
		case c == '\n':
			s.line++
			s.pos++
		case c == ' ' || c >= '\t' && c <= '\r':
			s.pos++
		case c == '-' && s.at(1) == '-':
			s.pos += 2
			if level := s.bracket(); level >= 0 {
				s.long(level, "comment")
			} else {
				s.skipLine()
			}
		default:
			return
		}
	}
}

func (s *scanner) next() token {
	s.skipSpace()
	t := token{line: s.line}
	if s.pos >= len(s.src) {
		t.kind = kindEnd
		return t
	}
	c := s.src[s.pos]
	switch {
	case isLetter(c):
		start := s.pos
		for isLetter(s.at(0)) || isDigit(s.at(0)) {
			s.pos++
		}
		t.kind, t.text = kindName, s.src[start:s.pos]
		if reserved[t.text] {
			t.kind = kind(t.text)
		}
		return t
	case isDigit(c) || c == '.' && isDigit(s.at(1)):
		t.kind = kindNumber
		t.text, t.number = s.number()
		return t
	case c == '"' || c == '\'':
		t.kind, t.text = kindString, s.quoted(c)
		return t
	}
	if level := s.bracket(); level >= 0 {
		t.kind, t.text = kindString, s.long(level, "string")
		return t
	}
	for _, op := range operators {
		if strings.HasPrefix(s.src[s.pos:], op) {
			s.pos += len(op)
			t.kind = kind(op)
			return t
		}
	}
	r, _ := utf8.DecodeRuneInString(s.src[s.pos:])
	s.fail(s.line, "unexpected character %q", r)
	return t
}

func (s *scanner) number() (string, lua.LValue) {
	start := s.pos
	hex := s.at(0) == '0' && (s.at(1) == 'x' || s.at(1) == 'X')
	if hex {
		s.pos += 2
	}
	for {
		c := s.at(0)
		exponent := c == 'e' || c == 'E'
		if hex {
			exponent = c == 'p' || c == 'P'
		}
		switch {
		case exponent && (s.at(1) == '+' || s.at(1) == '-'):
			s.pos += 2
		case isDigit(c) || isLetter(c) || c == '.':
			s.pos++
		default:
			text := s.src[start:s.pos]
			n, ok := value.ParseNumber(text)
			switch {
			case !ok:
				s.fail(s.line, "malformed number %s", text)
			case !n.IsInt && !strings.ContainsAny(text, ".eEpP"): // Lua would round it
				s.fail(s.line, "the integer %s does not fit in 64 bits: write it as a string, or as a float with .0", text)
			}
			return text, n.Value()
		}
	}
}

// bracket returns the level of a long bracket, [[ or [=[, that begins here, else -1.
func (s *scanner) bracket() int {
	if s.at(0) != '[' {
		return -1
	}
	n := 1
	for s.at(n) == '=' {
		n++
	}
	if s.at(n) != '[' {
		return -1
	}
	return n - 1
}

// long reads a string or a comment between long brackets.
func (s *scanner) long(level int, what string) string {
	line := s.line
	s.pos += level + 2
	end := "]" + strings.Repeat("=", level) + "]"
	i := strings.Index(s.src[s.pos:], end)
	if i < 0 {
		s.fail(line, "the %s that begins here is not closed: %s is missing", what, end)
	}
	text := s.src[s.pos : s.pos+i]
	s.pos += i + len(end)
	s.line += strings.Count(text, "\n")
	return strings.TrimPrefix(text, "\n")
}

func (s *scanner) quoted(quote byte) string {
	line := s.line
	s.pos++
	var b strings.Builder
	for {
		c := s.at(0)
		switch {
		case s.pos >= len(s.src) || c == '\n':
			s.fail(line, "the string that begins here is not closed: %c is missing", quote)
		case c == quote:
			s.pos++
			return b.String()
		case c == '\\':
			s.pos++
			s.escape(&b)
		default:
			b.WriteByte(c)
			s.pos++
		}
	}
}

var escapes = map[byte]byte{'a': '\a', 'b': '\b', 'f': '\f', 'n': '\n', 'r': '\r', 't': '\t', 'v': '\v'}

// escape reads what follows a backslash.
func (s *scanner) escape(b *strings.Builder) {
	c := s.at(0)
	s.pos++
	switch {
	case escapes[c] != 0:
		b.WriteByte(escapes[c])
	case c == '\n':
		s.line++
		b.WriteByte(c)
	case c == 'x':
		b.WriteByte(byte(s.code(2, 2, 16, 255)))
	case isDigit(c):
		s.pos--
		b.WriteByte(byte(s.code(1, 3, 10, 255)))
	case c == 'u':
		if s.at(0) != '{' {
			s.fail(s.line, `\u requires braces, as in \u{20AC}`)
		}
		s.pos++
		b.Write(AppendCodePoint(nil, rune(s.code(1, 8, 16, utf8.MaxRune))))
		if s.at(0) != '}' {
			s.fail(s.line, `\u{ is not closed: } is missing`)
		}
		s.pos++
	case c == 'z':
		for s.at(0) == ' ' || s.at(0) >= '\t' && s.at(0) <= '\r' {
			if s.at(0) == '\n' {
				s.line++
			}
			s.pos++
		}
	default:
		b.WriteByte(c) // the character itself, as quotes and backslashes
	}
}

// AppendCodePoint is utf8.AppendRune, but also encodes surrogates, as Lua does.
func AppendCodePoint(b []byte, r rune) []byte {
	if utf16.IsSurrogate(r) {
		return append(b, 0xED, 0x80|byte(r>>6)&0x3F, 0x80|byte(r)&0x3F)
	}
	return utf8.AppendRune(b, r)
}

// code reads the number of a character.
func (s *scanner) code(shortest, longest, base int, largest uint64) uint64 {
	n := 0
	for n < longest {
		if _, err := strconv.ParseUint(string(s.at(n)), base, 8); err != nil {
			break
		}
		n++
	}
	v, err := strconv.ParseUint(s.src[s.pos:s.pos+n], base, 64)
	if n < shortest || err != nil || v > largest {
		s.fail(s.line, "invalid character code after the backslash")
	}
	s.pos += n
	return v
}

func isLetter(c byte) bool { return c == '_' || c >= 'a' && c <= 'z' || c >= 'A' && c <= 'Z' }
func isDigit(c byte) bool  { return c >= '0' && c <= '9' }

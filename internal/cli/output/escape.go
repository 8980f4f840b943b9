package output

import (
	"bufio"
	"bytes"
	"encoding/base64"
	"fmt"
	"strconv"
	"strings"
	"unicode"
	"unicode/utf16"
	"unicode/utf8"
)

// Escape makes a string safe to print. Client ids, topics and payloads come from strangers, who
// must not be able to move the cursor, recolour the terminal or change the reading direction.
// Control and format characters and invalid bytes become \n, \x1b, \u202e and the like.
func Escape(s string) string {
	if strings.IndexFunc(s, unsafeRune) < 0 && utf8.ValidString(s) {
		return s
	}
	var b strings.Builder
	for i := 0; i < len(s); {
		r, n := utf8.DecodeRuneInString(s[i:])
		switch {
		case r == utf8.RuneError && n == 1:
			fmt.Fprintf(&b, `\x%02x`, s[i])
		case !unsafeRune(r):
			b.WriteString(s[i : i+n])
		case r == '\n':
			b.WriteString(`\n`)
		case r == '\r':
			b.WriteString(`\r`)
		case r == '\t':
			b.WriteString(`\t`)
		case r < 0x100:
			fmt.Fprintf(&b, `\x%02x`, r)
		case r < 0x10000:
			fmt.Fprintf(&b, `\u%04x`, r)
		default:
			fmt.Fprintf(&b, `\U%08x`, r)
		}
		i += n
	}
	return b.String()
}

// escapeCell is Escape for a single value. A backslash that could be taken for one of Escape is
// doubled, so different values always look different. Quoted values in a sentence keep their
// backslashes.
func escapeCell(s string) string {
	if !strings.Contains(s, `\`) {
		return Escape(s)
	}
	var b strings.Builder
	for {
		before, behind, found := strings.Cut(s, `\`)
		b.WriteString(Escape(before))
		if !found {
			return b.String()
		}
		b.WriteByte('\\')
		if looksEscaped(behind) {
			b.WriteByte('\\')
		}
		s = behind
	}
}

// escapePaddedCell also shows a space at the end of a value, which the padding of a table would hide.
func escapePaddedCell(s string) string {
	before, hasSpace := strings.CutSuffix(s, " ")
	if !hasSpace {
		return escapeCell(s)
	}
	return strings.TrimSuffix(escapeCell(before+"\t"), `\t`) + `\x20` // the tab makes escapeCell double a backslash before it
}

// looksEscaped reports whether a backslash before s could be taken for the
// beginning of an escape.
func looksEscaped(s string) bool {
	r, n := utf8.DecodeRuneInString(s)
	digits := map[rune]int{'x': 2, 'u': 4, 'U': 8}[r]
	switch {
	case n == 0:
		return false
	case digits == 0:
		return strings.ContainsRune(`\nrt`, r) || unsafeRune(r) || r == utf8.RuneError && n == 1
	case len(s) <= digits:
		return false
	}
	return strings.Trim(s[1:digits+1], "0123456789abcdef") == ""
}

// escapeCSV escapes a cell and puts an apostrophe before text that a spreadsheet would run as a formula. Numbers, and
// topic filters that start with "+/", are not changed.
func escapeCSV(s string) string {
	s = escapeCell(s)
	begin := strings.TrimLeft(s, "'")
	if len(begin) < 2 || !strings.ContainsRune("=+-@", rune(begin[0])) || strings.HasPrefix(begin, "+/") {
		return s
	}
	if _, err := strconv.ParseFloat(s, 64); err == nil {
		return s
	}
	return "'" + s
}

// escapeJSON writes the unsafe characters of a JSON text, which can only stand
// in strings, as JSON's own \u escapes: a reader gets the same value.
func escapeJSON(b []byte) []byte {
	if bytes.IndexFunc(b, unsafeRune) < 0 {
		return b
	}
	var out []byte
	for _, r := range string(b) {
		switch {
		case !unsafeRune(r):
			out = utf8.AppendRune(out, r)
		case r < 0x10000:
			out = fmt.Appendf(out, `\u%04x`, r)
		default:
			hi, lo := utf16.EncodeRune(r)
			out = fmt.Appendf(out, `\u%04x\u%04x`, hi, lo)
		}
	}
	return out
}

// unsafeRune reports whether r is a control or format character, a line or paragraph separator, or a noncharacter,
// which YAML parsers reject.
func unsafeRune(r rune) bool {
	return r&0xfffe == 0xfffe || r >= 0xfdd0 && r < 0xfdf0 || r < 0x20 || r >= 0x7f && r < 0xa0 || r > 0x7f && unicode.In(r, unicode.Cf, unicode.Zl, unicode.Zp)
}

// ShownPayload is the number of characters of a payload in the tables for people.
const ShownPayload = 40

// ShortenPayload returns the first ShownPayload characters of a payload.
func ShortenPayload(payload []byte) []byte {
	short, _ := CutPayload(payload, ShownPayload)
	return short
}

// CutPayload returns the first characters of a payload. If there are more, it adds an ellipsis and reports true.
func CutPayload(payload []byte, characters int) (_ []byte, isCut bool) {
	end := 0
	for ; characters > 0 && end < len(payload); characters-- {
		_, size := utf8.DecodeRune(payload[end:])
		end += size
	}
	if end == len(payload) {
		return payload, false
	}
	return append(payload[:end:end], "…"...), true
}

// MeasurePreview returns the number of bytes of a payload with which CutPayload has the same result as with all of them.
func MeasurePreview(characters int) int { return characters*utf8.UTFMax + 1 }

// payloadPart is how many bytes of a payload are escaped at once.
const payloadPart = 16 << 10

// writePayload writes the JSON that jsonValue returns for a payload, but in parts. Escaping megabytes at
// once takes many times their size, and brokers do it for their HTTP API. Errors stay in w.
func writePayload(w *bufio.Writer, b []byte) {
	if !utf8.Valid(b) {
		_, _ = w.WriteString(`{"base64":"`)
		e := base64.NewEncoder(base64.StdEncoding, w)
		e.Write(b)
		e.Close()
		_, _ = w.WriteString(`"}`)
		return
	}
	_ = w.WriteByte('"')
	for len(b) > 0 {
		end := min(len(b), payloadPart)
		for end < len(b) && !utf8.RuneStart(b[end]) {
			end++
		}
		part := b[:end]
		if bytes.ContainsFunc(part, func(r rune) bool { return r < ' ' || r > '~' || r == '"' || r == '\\' }) {
			quoted := mustString(string(part))
			part = quoted[1 : len(quoted)-1]
		}
		if _, err := w.Write(part); err != nil {
			return
		}
		b = b[end:]
	}
	_ = w.WriteByte('"')
}

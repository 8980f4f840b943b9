package output

import (
	"bufio"
	"bytes"
	"encoding/base64"
	"unicode/utf8"
)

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

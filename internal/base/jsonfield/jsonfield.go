// Package jsonfield finds the fields that placeholders such as ${payload.room.temperature} name in a JSON payload.
package jsonfield

import (
	"bytes"
	"encoding/json"
	"errors"
	"regexp"
	"strconv"
	"strings"
	"unicode/utf8"

	"github.com/mqadmin/mqadmin/internal/base/textfile"
)

// Document is one level of a JSON object or array. Its values stay text, so that numbers keep all their digits.
type Document struct {
	members map[string]json.RawMessage
	// Elements is nil unless the document is an array.
	Elements []json.RawMessage
}

// ErrPlain is the error of Parse for a text that does not even begin like a document.
var ErrPlain = errors.New("the text is not a JSON object or array")

// Parse reads the top level of a document.
func Parse(text []byte) (*Document, error) {
	text = bytes.TrimSpace(textfile.Decode(text))
	d := &Document{}
	var err error
	switch {
	case !utf8.Valid(text): // the decoder would replace the bad bytes silently
		err = errors.New("it is not valid UTF-8")
	case bytes.HasPrefix(text, []byte("{")):
		err = unmarshalLeniently(text, &d.members)
	case bytes.HasPrefix(text, []byte("[")):
		err = unmarshalLeniently(text, &d.Elements)
	default:
		return nil, ErrPlain
	}
	return d, err
}

// nonNumberPattern matches a JSON string, or one of the words that firmware prints for a failed measurement.
var nonNumberPattern = regexp.MustCompile(`(?is)"(?:[^"\\]|\\.)*"|-?\b(?:nan|inf|infinity)\b`)

// unmarshalLeniently also accepts NaN and Infinity, as strings, so that one such field does not spoil the others.
func unmarshalLeniently(text []byte, value any) error {
	if json.Unmarshal(text, value) == nil {
		return nil
	}
	return json.Unmarshal(nonNumberPattern.ReplaceAllFunc(text, func(word []byte) []byte {
		if word[0] == '"' {
			return word
		}
		return strconv.AppendQuote(nil, string(word))
	}), value)
}

// Find returns nil if the field is missing. Elements of an array are numbered from 0. If no nested field has the path, a dot may
// be part of a name, as in PM2.5.
func (d *Document) Find(path Path) json.RawMessage {
	for n := 1; n < len(path); n++ {
		if inner, err := Parse(d.findMember(path[:n])); err == nil {
			if value := inner.Find(path[n:]); value != nil {
				return value
			}
		}
	}
	return d.findMember(path)
}

func (d *Document) findMember(parts []string) json.RawMessage {
	name := strings.Join(parts, ".")
	if i, err := strconv.Atoi(name); err == nil && 0 <= i && i < len(d.Elements) {
		return d.Elements[i]
	}
	return d.members[name]
}

// Path names a field, from the top of the payload.
type Path []string

// namePart matches one part of a dotted name: a text in double quotes, or a word.
const namePart = `"(?:[^"\x00]|"")+"|[\pL\pN_$@-]+`

var (
	namePartPattern   = regexp.MustCompile(namePart)
	dottedNamePattern = regexp.MustCompile(`^(?:` + namePart + `)(?:\.(?:` + namePart + `))*$`)
)

// SplitName returns the parts of a name such as plant."Line 1", with their quotes, or nil if it is malformed.
func SplitName(name string) []string {
	if !dottedNamePattern.MatchString(name) {
		return nil
	}
	return namePartPattern.FindAllString(name, -1)
}

// Unquote returns a result of SplitName without its quotes.
func Unquote(part string) string {
	if !strings.HasPrefix(part, `"`) {
		return part
	}
	return strings.ReplaceAll(part[1:len(part)-1], `""`, `"`)
}

// ParsePlaceholder returns nil unless a placeholder, with its braces, names a field of the payload.
func ParsePlaceholder(placeholder string) (path Path) {
	name, hasStart := strings.CutPrefix(placeholder, "${")
	name, hasEnd := strings.CutSuffix(name, "}")
	parts := SplitName(strings.TrimSpace(name))
	if !hasStart || !hasEnd || len(parts) < 2 || parts[0] != "payload" {
		return nil
	}
	for _, part := range parts[1:] {
		path = append(path, Unquote(part))
	}
	return path
}

// FindText returns the content of a string, or the JSON text of another value. It returns "" for null, for a field that is missing, and
// for a payload that is not JSON.
func (p Path) FindText(payload []byte) (text string) {
	d, err := Parse(payload)
	if err != nil {
		return ""
	}
	if value := d.Find(p); value != nil && json.Unmarshal(value, &text) != nil {
		return string(value)
	}
	return text
}

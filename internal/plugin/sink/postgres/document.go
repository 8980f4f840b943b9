package postgres

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"regexp"
	"strconv"
	"strings"
	"unicode/utf8"

	"github.com/mqadmin/mqadmin/internal/base/textfile"
)

// document is one level of a JSON object or array. Its values stay text, so that numbers keep all their digits.
type document struct {
	members  map[string]json.RawMessage
	elements []json.RawMessage
}

var errNoDocument = errors.New("the statement uses fields of the payload, but the payload is not a JSON object or array")

var errPlainPayload = fmt.Errorf("%w; to leave out such topics, set skip", errNoDocument)

func parseDocument(text []byte) (*document, error) {
	text = bytes.TrimSpace(textfile.Decode(text))
	d := &document{}
	var err error
	switch {
	case !utf8.Valid(text): // the decoder would replace the bad bytes silently
		err = errors.New("it is not valid UTF-8")
	case bytes.HasPrefix(text, []byte("{")):
		err = unmarshalLeniently(text, &d.members)
	case bytes.HasPrefix(text, []byte("[")):
		err = unmarshalLeniently(text, &d.elements)
	default:
		return nil, errPlainPayload
	}
	if err != nil {
		return nil, fmt.Errorf("%w: %w", errNoDocument, err)
	}
	return d, nil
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

// findField returns nil if the field is missing. Elements of an array are numbered from 0. If no nested field has the path, a dot may
// be part of a name, as in PM2.5.
func (d *document) findField(path []string) json.RawMessage {
	for n := 1; n < len(path); n++ {
		if inner, err := parseDocument(d.findMember(path[:n])); err == nil {
			if value := inner.findField(path[n:]); value != nil {
				return value
			}
		}
	}
	return d.findMember(path)
}

func (d *document) findMember(parts []string) json.RawMessage {
	name := strings.Join(parts, ".")
	if i, err := strconv.Atoi(name); err == nil && 0 <= i && i < len(d.elements) {
		return d.elements[i]
	}
	return d.members[name]
}

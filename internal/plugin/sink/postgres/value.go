package postgres

import (
	"bytes"
	"encoding/json"
	"math/big"
	"regexp"
	"strings"
	"time"

	"github.com/jackc/pgx/v5/pgtype"

	"github.com/mqadmin/mqadmin/internal/base/jsonfield"
)

// This file rewrites the JSON values that the server would not read as the type of their parameter. It never rounds: a value that
// does not fit stays as it is, and the server refuses it.

// maxDimensions is the server's limit for arrays.
const maxDimensions = 6

// numberPattern limits the digits and the exponent, because the arithmetic is exact.
var numberPattern = regexp.MustCompile(`^-?\d{1,40}(?:\.\d{1,40})?(?:[eE][+-]?\d{1,2})?$`)

func isInteger(oid uint32) bool {
	return oid == pgtype.Int2OID || oid == pgtype.Int4OID || oid == pgtype.Int8OID
}
func isJSON(oid uint32) bool { return oid == pgtype.JSONOID || oid == pgtype.JSONBOID }

func isTime(oid uint32) bool {
	return oid == pgtype.TimestamptzOID || oid == pgtype.TimestampOID || oid == pgtype.DateOID
}

// encodeField removes the quotes of a string, unless the server expects JSON.
func encodeField(value json.RawMessage, base baseType) []byte {
	if value == nil || string(value) == "null" {
		return nil
	}
	var text string
	if isJSON(base.oid) || value[0] != '"' || json.Unmarshal(value, &text) != nil {
		return convertText(value, base)
	}
	return convertText([]byte(text), base)
}

func convertText(text []byte, base baseType) []byte {
	switch {
	case base.element != 0:
		if array := convertArray(text, base.element, maxDimensions); array != nil {
			return array
		}
	case isInteger(base.oid) && bytes.ContainsAny(text, ".eE"):
		if n := parseNumber(text); n != nil && n.IsInt() {
			return n.Num().Append(nil, 10)
		}
	case isTime(base.oid):
		if at, ok := parseUnixTime(text); ok {
			return formatTime(at)
		}
	}
	return text
}

// parseNumber returns nil for any other text.
func parseNumber(text []byte) *big.Rat {
	text = bytes.TrimSpace(text)
	if !numberPattern.Match(text) {
		return nil
	}
	n, _ := new(big.Rat).SetString(string(text))
	return n
}

// parseUnixTime tells seconds, milliseconds, microseconds and nanoseconds apart by their size, which is right from 1974 to 5137.
func parseUnixTime(text []byte) (time.Time, bool) {
	n := parseNumber(text)
	if n == nil || isCompactDate(string(bytes.TrimSpace(text))) {
		return time.Time{}, false
	}
	const maxSeconds = 1e11
	for perSecond := int64(1); perSecond <= 1e9; perSecond *= 1000 {
		exact := new(big.Rat).Mul(n, big.NewRat(1e6, perSecond))
		if micros := new(big.Int).Quo(exact.Num(), exact.Denom()); micros.CmpAbs(big.NewInt(maxSeconds*1e6)) < 0 {
			return time.UnixMicro(micros.Int64()), true
		}
	}
	return time.Time{}, false
}

// isCompactDate reports whether the digits spell a date, such as 20270115. The server decides about those.
func isCompactDate(digits string) bool {
	for _, layout := range []string{"060102", "20060102", "20060102150405"} {
		if _, err := time.Parse(layout, digits); err == nil {
			return true
		}
	}
	return false
}

func formatTime(t time.Time) []byte { return t.UTC().AppendFormat(nil, "2006-01-02T15:04:05.000000Z") }

var elementEscaper = strings.NewReplacer(`\`, `\\`, `"`, `\"`)

// convertArray returns a JSON array in the server's notation, or nil for any other text.
func convertArray(text []byte, element uint32, dimensions int) []byte {
	if dimensions == 0 {
		return nil
	}
	d, err := jsonfield.Parse(text)
	if err != nil || d.Elements == nil {
		return nil
	}
	parts := make([]string, len(d.Elements))
	for i, value := range d.Elements {
		if inner := convertArray(value, element, dimensions-1); inner != nil && !isJSON(element) {
			parts[i] = string(inner)
		} else if scalar := encodeField(value, baseType{oid: element}); scalar != nil {
			parts[i] = `"` + elementEscaper.Replace(string(scalar)) + `"`
		} else {
			parts[i] = "NULL"
		}
	}
	return []byte("{" + strings.Join(parts, ",") + "}")
}

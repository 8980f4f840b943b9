package redact

import (
	"fmt"
	"log/slog"
	"regexp"
	"strings"
)

// Secret is a password or key. It is hidden when it is formatted, logged or encoded, also as an exported field of a struct.
type Secret string

// Reveal returns the secret itself, for the code that sends or checks it.
func (s Secret) Reveal() string { return string(s) }

// String returns Mask.
func (Secret) String() string { return Mask }

// Format implements fmt.Formatter, so that no verb prints the secret.
func (Secret) Format(f fmt.State, _ rune) { fmt.Fprint(f, Mask) }

// LogValue implements slog.LogValuer.
func (Secret) LogValue() slog.Value { return slog.StringValue(Mask) }

// MarshalText implements encoding.TextMarshaler.
func (Secret) MarshalText() ([]byte, error) { return []byte(Mask), nil }

var afterKey = regexp.MustCompile(`(?s)([^\pL\w.\\$-]).+`)

// Key returns the name of a setting or field for an error message. It cuts off the text after a separator, because in
// a mistyped line that text is the value.
func Key(key string) string { return afterKey.ReplaceAllString(key, "$1…") }

// Endpoint is URL for a text that should be an HTTP URL, but may lack its scheme.
func Endpoint(address string) string {
	if strings.Contains(address, "://") {
		return URL(address)
	}
	if at := strings.LastIndexByte(address, '@'); at >= 0 && !strings.Contains(address[:at], "?") {
		address = Mask + address[at:]
	}
	return strings.TrimPrefix(URL("http://"+address), "http://")
}

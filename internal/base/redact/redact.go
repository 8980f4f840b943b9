// Package redact hides passwords, keys and the secrets in URLs, for logs and for the output of commands.
//
// In a URL, a secret may be the password, the user name (services take API keys there), any value of the query, or a
// segment of an HTTP path. The host and those segments that consist of ordinary words and short numbers stay
// visible, so that people can tell URLs apart. A secret that looks like such a word is not recognized.
package redact

import (
	"fmt"
	"log/slog"
	"net/url"
	"regexp"
	"strings"
)

// Mask replaces a secret. It is that of url.URL.Redacted.
const Mask = "xxxxx"

// maskInText finds Mask as a whole word of a URL or a header, and the texts that stand for a secret setting.
var maskInText = regexp.MustCompile(`(^|[/:=?& ])` + Mask + `($|[/:@?&\s])|^(\*\*\*|<redacted>)$`)

// IsMasked reports whether a text was copied from an output that hides its secrets.
func IsMasked(text string) bool { return maskInText.MatchString(text) }

// MaskedRule completes an error that begins with the name of a masked value.
const MaskedRule = "has the mask that stands for a secret in the broker's output; enter the secret itself"

// urlInText finds a URL.
var urlInText = regexp.MustCompile(`[A-Za-z]*://[^\s"]+`)

// URLs returns a text without the secrets of the URLs in it.
func URLs(text string) string {
	if !strings.Contains(text, "://") {
		return text
	}
	return urlInText.ReplaceAllStringFunc(text, func(found string) string {
		address := strings.TrimRight(found, `'\,:;)`) // the punctuation of the sentence around it
		return URL(address) + found[len(address):]
	})
}

// URL returns a URL without its secrets. Unlike one within a text, it may contain spaces and quotes.
func URL(address string) string {
	scheme, tail, ok := strings.Cut(address, "://")
	if !ok {
		return address
	}
	tail = hideQuery(hideUser(tail))
	if webScheme.MatchString(scheme) {
		tail = hidePath(tail)
	}
	return scheme + "://" + tail
}

// webScheme matches the schemes whose paths may contain a token. Other paths name files or databases.
var webScheme = regexp.MustCompile(`(?i)(https?|wss?)$`)

// plainSegment matches a path segment that consists of words and short numbers, such as auth_on_register_m5,
// authOnRegister or v2.0. A random token of ordinary length is very unlikely to match.
var plainSegment = func() *regexp.Regexp {
	const word = `(?:(?:[A-Z]?[a-z]{1,16}(?:[A-Z][a-z]{1,16}){0,3}|[A-Z]{1,5})\d{0,2}|\d{1,5})`
	return regexp.MustCompile(`^` + word + `?(?:[^A-Za-z0-9]+` + word + `?)*$`)
}()

// hidePath hides the path segments that may be tokens, in a URL without its scheme.
func hidePath(tail string) string {
	front, _, _ := strings.Cut(tail, "?")
	segments := strings.Split(front, "/")
	for i := 1; i < len(segments); i++ { // the first one is the host
		if !plainSegment.MatchString(segments[i]) {
			segments[i] = Mask
		}
	}
	return strings.Join(segments, "/") + tail[len(front):]
}

// hideUser hides user name and password at the beginning of a URL without its scheme.
func hideUser(tail string) string {
	authority := tail
	if end := strings.IndexAny(tail, "/?#"); end >= 0 {
		if _, err := url.Parse("//" + tail[:end]); err == nil { // otherwise the password probably has one of these characters
			authority = tail[:end]
		}
	}
	at := strings.LastIndexByte(authority, '@')
	switch {
	case at < 0:
		return tail
	case strings.Contains(tail[:at], ":"):
		return Mask + ":" + Mask + tail[at:]
	}
	return Mask + tail[at:]
}

// hideQuery hides the values of a query, and parameters that are only a value.
func hideQuery(tail string) string {
	front, query, _ := strings.Cut(tail, "?")
	if query == "" {
		return tail
	}
	parameters := strings.Split(query, "&")
	for i, p := range parameters {
		parameters[i] = Mask
		if name, value, _ := strings.Cut(p, "="); strings.Trim(value, "=") != "" { // a token in Base64 may end with =
			parameters[i] = name + "=" + Mask
		}
	}
	return front + "?" + strings.Join(parameters, "&")
}

// Summarize returns the beginning of a foreign error as one line of valid text, without the secrets of the URLs in it.
func Summarize(text string, maxRunes int) string {
	line := strings.Join(strings.Fields(URLs(text)), " ")
	return fmt.Sprintf("%.*s", maxRunes, strings.ToValidUTF8(line, "\uFFFD"))
}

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

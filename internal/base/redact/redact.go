// Package redact hides the secrets in URLs, for logs and for the output of commands.
//
// A secret may be the password, the user name (services take API keys there), or any value of the query.
// Host and path stay visible, so that people can tell URLs apart. A secret in the path is not recognized.
package redact

import (
	"net/url"
	"regexp"
	"strings"
)

// Mask replaces a secret. It is that of url.URL.Redacted.
const Mask = "xxxxx"

// urlTail finds the part of a URL behind its scheme.
var urlTail = regexp.MustCompile(`://[^\s"]+`)

// URLs returns a text without the secrets of the URLs in it.
func URLs(text string) string {
	if !strings.Contains(text, "://") {
		return text
	}
	return urlTail.ReplaceAllStringFunc(text, func(tail string) string {
		inner := strings.TrimRight(tail[len("://"):], `'\,:;)`) // the punctuation of the sentence around it
		return "://" + hideQuery(hideUser(inner)) + tail[len("://")+len(inner):]
	})
}

// URL returns a URL without its secrets. Unlike one within a text, it may contain spaces and quotes.
func URL(address string) string {
	scheme, tail, ok := strings.Cut(address, "://")
	if !ok {
		return address
	}
	return scheme + "://" + hideQuery(hideUser(tail))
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

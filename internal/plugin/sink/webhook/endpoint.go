package webhook

import (
	"cmp"
	"encoding/base64"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strings"

	"golang.org/x/net/http/httpguts"

	"github.com/mqadmin/mqadmin/internal/base/redact"
	"github.com/mqadmin/mqadmin/internal/base/version"
	"github.com/mqadmin/mqadmin/internal/engine/group/groupinfo"
)

// The formats of the body of a request.
const (
	payloadFormat = "payload"
	jsonFormat    = "json"
)

const (
	secretPrefix = "whsec_"
	// minKeySize is the smallest key that Standard Webhooks allows, in bytes.
	minKeySize = 24
)

// endpoint has the parts of a request that the administrator defines. No message can change them.
type endpoint struct {
	url    *url.URL // without user and password
	header http.Header
	keys   [][]byte
	format string
	// secrets hides the credentials in a response that repeats the request.
	secrets *strings.Replacer
}

func parseEndpoint(d groupinfo.Sink) (*endpoint, error) {
	e := &endpoint{format: cmp.Or(d.Body, payloadFormat)}
	var err error
	if e.url, err = parseURL(d.URL.Reveal()); err != nil {
		return nil, &groupinfo.FieldError{Field: "url", Rule: err.Error()}
	}
	if e.header, err = parseHeaders(d.Headers.Reveal()); err != nil {
		return nil, &groupinfo.FieldError{Field: "headers", Rule: err.Error()}
	}
	if e.keys, err = parseKeys(d.Secret.Reveal()); err != nil {
		return nil, &groupinfo.FieldError{Field: "secret", Rule: err.Error()}
	}
	switch {
	case e.format != payloadFormat && e.format != jsonFormat:
		return nil, &groupinfo.FieldError{Field: "body", Rule: "must be payload or json"}
	case d.CAFile != "" && e.url.Scheme != "https":
		return nil, &groupinfo.FieldError{Field: "ca_file", Rule: "needs a URL that begins with https://"}
	case e.url.User != nil && e.header.Get("Authorization") != "":
		return nil, &groupinfo.FieldError{Field: "headers", Rule: "must not have Authorization if the URL has a user"}
	}
	if user := e.url.User; user != nil {
		password, _ := user.Password()
		(&http.Request{Header: e.header}).SetBasicAuth(user.Username(), password)
	}
	e.secrets = e.collectSecrets(d.Secret.Reveal())
	e.url.User = nil
	e.header.Set("User-Agent", cmp.Or(e.header.Get("User-Agent"), "mqadmin/"+version.String()))
	return e, nil
}

// parseURL does not pass on the errors of package url, because they quote the URL.
func parseURL(text string) (*url.URL, error) {
	u, err := url.Parse(text)
	switch {
	case err != nil, strings.ContainsAny(text, " #"):
		return nil, errors.New("is invalid: check its syntax, and write special characters with percent signs, such as %23 for #")
	case u.Scheme != "http" && u.Scheme != "https", u.Hostname() == "":
		return nil, errors.New("must have the form https://HOST/PATH or http://HOST/PATH")
	case strings.Contains(text, "${"):
		return nil, errors.New("must not have placeholders; the service finds the topic in the header Mqtt-Topic")
	}
	return u, nil
}

// parseHeaders names a bad line by its number, because the line may have a token.
func parseHeaders(text string) (http.Header, error) {
	header := http.Header{}
	for i, line := range strings.Split(text, "\n") {
		if strings.TrimSpace(line) == "" {
			continue
		}
		name, value, hasColon := strings.Cut(strings.TrimSpace(line), ":")
		if !hasColon || !httpguts.ValidHeaderFieldName(name) || !httpguts.ValidHeaderFieldValue(value) {
			return nil, fmt.Errorf(`must have the form "Name: value" in line %d`, i+1)
		}
		if isReserved(http.CanonicalHeaderKey(name)) {
			return nil, fmt.Errorf("must not have %s, which the sink sets itself", name)
		}
		header.Add(name, strings.TrimSpace(value))
	}
	return header, nil
}

func isReserved(name string) bool {
	connection := []string{"Host", "Content-Length", "Transfer-Encoding", "Connection", "Upgrade"}
	return slices.Contains(connection, name) || strings.HasPrefix(name, "Webhook-") || strings.HasPrefix(name, "Mqtt-")
}

func parseKeys(text string) ([][]byte, error) {
	var keys [][]byte
	for secret := range strings.FieldsSeq(text) {
		key, err := base64.StdEncoding.DecodeString(strings.TrimPrefix(secret, secretPrefix))
		if err != nil || len(key) < minKeySize {
			return nil, fmt.Errorf(`must be %s followed by at least %d random bytes in Base64, as from: echo "%[1]s$(openssl rand -base64 32)"`,
				secretPrefix, minKeySize)
		}
		keys = append(keys, key)
	}
	return keys, nil
}

// collectSecrets returns a replacer for the parts of the definition that may be credentials.
func (e *endpoint) collectSecrets(keys string) *strings.Replacer {
	password, _ := e.url.User.Password()
	secrets := append(strings.Fields(strings.ReplaceAll(keys, secretPrefix, "")), password, e.url.User.Username(), e.url.RawQuery)
	for name, values := range e.header {
		if name != "Content-Type" {
			secrets = append(secrets, strings.Fields(strings.Join(values, " "))...)
		}
	}
	for _, values := range e.url.Query() {
		secrets = append(secrets, values...)
	}
	shown := redact.URL(e.url.String())
	for segment := range strings.SplitSeq(e.url.EscapedPath(), "/") {
		if !strings.Contains(shown, "/"+segment) {
			secrets = append(secrets, segment)
		}
	}
	// The replacer takes the first match, and one secret may begin with another.
	slices.SortFunc(secrets, func(a, b string) int { return len(b) - len(a) })
	const minLength = 4 // shorter texts would match parts of ordinary words
	var pairs []string
	for _, secret := range secrets {
		if len(secret) >= minLength {
			pairs = append(pairs, secret, redact.Mask)
		}
	}
	return strings.NewReplacer(pairs...)
}

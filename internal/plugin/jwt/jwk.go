package jwt

import (
	"bytes"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"slices"

	jose "github.com/go-jose/go-jose/v4"
)

// errNoKey is the error of a set without a usable key.
var errNoKey = errors.New("no signing key found")

// jwk has the members of a JSON Web Key (RFC 7517, RFC 8037) that matter for checking signatures.
// Certificates are left out, so that a key is not refused for a part that the broker does not use.
type jwk struct {
	Type       string   `json:"kty"`
	ID         string   `json:"kid"`
	Use        string   `json:"use,omitempty"`
	Operations []string `json:"key_ops,omitempty"`
	Algorithm  string   `json:"alg,omitempty"`
	Curve      string   `json:"crv,omitempty"`
	N          octets   `json:"n,omitempty"`
	E          octets   `json:"e,omitempty"`
	X          octets   `json:"x,omitempty"`
	Y          octets   `json:"y,omitempty"`
	Secret     octets   `json:"k,omitempty"`
	Private    octets   `json:"d,omitempty"`
}

// octets are read in either alphabet of base64, with or without padding, as issuers write them.
// They are written as RFC 7518 and go-jose require.
type octets []byte

// UnmarshalText implements encoding.TextUnmarshaler.
func (o *octets) UnmarshalText(text []byte) (err error) {
	*o, err = decodeBase64(string(text))
	return err
}

// MarshalText implements encoding.TextMarshaler.
func (o octets) MarshalText() ([]byte, error) { return base64.RawURLEncoding.AppendEncode(nil, o), nil }

// pad restores the leading zeros of a number of size bytes.
func (o octets) pad(size int) octets { return append(make(octets, max(0, size-len(o))), o...) }

// coordinateSizes are the lengths of x and y in bytes, by curve.
var coordinateSizes = map[string]int{"P-256": 32, "P-384": 48, "P-521": 66}

// keySet is the result of parsing a set of keys.
type keySet struct {
	keys keyring
	// unusable has an error for each key that is meant for signatures and is refused.
	unusable []error
}

// parseJWKFile parses the keys of a file. An unusable key is an error.
func parseJWKFile(data []byte) (keyring, error) {
	set, err := parseJWKs(data, true)
	switch {
	case err != nil:
		return nil, err
	case len(set.unusable) > 0:
		return nil, set.unusable[0]
	case len(set.keys) == 0:
		return nil, errNoKey
	}
	return set.keys, nil
}

// parseJWKs parses a key, a list of keys, or a set ({"keys": […]}). It skips keys for other purposes,
// such as encryption (RFC 7517 §4.2 and §4.3).
func parseJWKs(data []byte, allowSecrets bool) (*keySet, error) {
	list, err := splitJWKs(data)
	if err != nil {
		return nil, err
	}
	set := &keySet{}
	for i, data := range list {
		var j jwk
		var k key
		err := json.Unmarshal(data, &j)
		if j.Use != "" && j.Use != "sig" || j.Operations != nil && !slices.Contains(j.Operations, "verify") {
			continue
		}
		if err == nil {
			k, err = j.toKey(allowSecrets)
		}
		if err != nil {
			set.unusable = append(set.unusable, fmt.Errorf("key number %d in the file (kid %.64q): %w", i+1, j.ID, err))
			continue
		}
		set.keys = append(set.keys, k)
	}
	return set, nil
}

func splitJWKs(data []byte) ([]json.RawMessage, error) {
	var list []json.RawMessage
	if bytes.HasPrefix(data, []byte("[")) {
		if err := json.Unmarshal(data, &list); err != nil {
			return nil, fmt.Errorf("not a list of JSON Web Keys: %w", err)
		}
		return list, nil
	}
	var object struct {
		Keys []json.RawMessage `json:"keys"`
		Type string            `json:"kty"`
	}
	switch err := json.Unmarshal(data, &object); {
	case err != nil:
		return nil, fmt.Errorf("not a JSON Web Key: %w", err)
	case object.Keys != nil:
		return object.Keys, nil
	case object.Type == "":
		return nil, errors.New(`not a JSON Web Key or key set: it has neither "kty" nor "keys"`)
	}
	return []json.RawMessage{data}, nil
}

// toKey has go-jose parse and validate the key.
func (j *jwk) toKey(allowSecrets bool) (key, error) {
	switch {
	case len(j.Private) > 0:
		return key{}, errPrivate
	case j.Type == "oct" && !allowSecrets:
		return key{}, errors.New("a published key set (JWKS) must not contain a shared secret")
	case j.Type == "EC":
		j.X, j.Y = j.X.pad(coordinateSizes[j.Curve]), j.Y.pad(coordinateSizes[j.Curve])
	}
	data, err := json.Marshal(j)
	if err != nil {
		return key{}, err
	}
	var parsed jose.JSONWebKey
	if err := parsed.UnmarshalJSON(data); err != nil {
		return key{}, err
	}
	return newKey(j.ID, parsed.Key, j.Algorithm)
}

package jwt

import (
	"bytes"
	"crypto/ecdsa"
	"crypto/ed25519"
	"crypto/elliptic"
	"crypto/rsa"
	"encoding/json"
	"errors"
	"fmt"
	"math/big"
	"slices"
)

// errNoKey is the error of a set without a usable key.
var errNoKey = errors.New("no key that signs tokens in it")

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
type octets []byte

// UnmarshalText implements encoding.TextUnmarshaler.
func (o *octets) UnmarshalText(text []byte) (err error) {
	*o, err = decodeBase64(string(text))
	return err
}

// pad restores the leading zeros of a number of size bytes.
func (o octets) pad(size int) octets { return append(make(octets, max(0, size-len(o))), o...) }

// curves are those of ES256, ES384 and ES512.
var curves = map[string]elliptic.Curve{"P-256": elliptic.P256(), "P-384": elliptic.P384(), "P-521": elliptic.P521()}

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
			set.unusable = append(set.unusable, fmt.Errorf("key %d of the file (kid %.64q): %w", i+1, j.ID, err))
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
		return nil, errors.New(`not a JSON Web Key or a set of them: it has neither "kty" nor "keys"`)
	}
	return []json.RawMessage{data}, nil
}

// toKey validates the key.
func (j *jwk) toKey(allowSecrets bool) (key, error) {
	switch {
	case len(j.Private) > 0:
		return key{}, errPrivate
	case j.Type == "oct" && !allowSecrets:
		return key{}, errors.New("a secret must not be published")
	}
	value, err := j.value()
	if err != nil {
		return key{}, err
	}
	return newKey(j.ID, value, j.Algorithm)
}

func (j *jwk) value() (any, error) {
	switch j.Type {
	case "RSA":
		e := new(big.Int).SetBytes(j.E)
		if len(j.N) == 0 || !e.IsInt64() || e.Int64() < 3 || e.Int64() > 1<<31-1 {
			return nil, errors.New("want n and e of an RSA key")
		}
		return &rsa.PublicKey{N: new(big.Int).SetBytes(j.N), E: int(e.Int64())}, nil
	case "EC":
		curve, ok := curves[j.Curve]
		if !ok {
			return nil, fmt.Errorf("curve %.20q signs no tokens: want P-256, P-384 or P-521", j.Curve)
		}
		const uncompressed = 4
		size := (curve.Params().BitSize + 7) / 8
		return ecdsa.ParseUncompressedPublicKey(curve, slices.Concat(octets{uncompressed}, j.X.pad(size), j.Y.pad(size)))
	case "OKP":
		if j.Curve != "Ed25519" || len(j.X) != ed25519.PublicKeySize {
			return nil, errors.New("want a key on the curve Ed25519")
		}
		return ed25519.PublicKey(j.X), nil
	case "oct":
		if len(j.Secret) == 0 {
			return nil, errors.New("want the secret in k")
		}
		return []byte(j.Secret), nil
	}
	return nil, fmt.Errorf("kty %.20q: want RSA, EC, OKP or oct", j.Type)
}

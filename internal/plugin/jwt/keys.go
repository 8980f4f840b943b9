package jwt

import (
	"bytes"
	"crypto/ecdsa"
	"crypto/ed25519"
	"crypto/rsa"
	"crypto/x509"
	"encoding/base64"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"

	jose "github.com/go-jose/go-jose/v4"

	"github.com/mqadmin/mqadmin/internal/base/textfile"
)

// key is one with which signatures are checked.
type key struct {
	id    string // kid; empty if the key has none
	value any    // *rsa.PublicKey, *ecdsa.PublicKey, ed25519.PublicKey or a secret
	// algorithms are those that the type of the key allows: a public key is never used
	// as the secret of HS256.
	algorithms []string
}

// minRSABits is required by RFC 7518 §3.3 and §3.5.
const minRSABits = 2048

// newKey pins the algorithms to the type of value. only, if not empty, is the one that
// the key is for.
func newKey(id string, value any, only string) (key, error) {
	var algorithms []string
	switch v := value.(type) {
	case *rsa.PublicKey:
		if bits := v.N.BitLen(); bits < minRSABits {
			return key{}, fmt.Errorf("the RSA key has %d bits, and at least %d are required: the issuer needs a new key", bits, minRSABits)
		}
		algorithms = []string{"RS256", "RS384", "RS512", "PS256", "PS384", "PS512"}
	case *ecdsa.PublicKey:
		algorithm, ok := map[int]string{256: "ES256", 384: "ES384", 521: "ES512"}[v.Curve.Params().BitSize]
		if !ok {
			return key{}, fmt.Errorf("keys on the elliptic curve %s cannot be used for tokens", v.Curve.Params().Name)
		}
		algorithms = []string{algorithm}
	case ed25519.PublicKey:
		algorithms = []string{"EdDSA"}
	case []byte:
		algorithms = []string{"HS256", "HS384", "HS512"}
	default:
		return key{}, errors.New("expected an RSA, ECDSA or Ed25519 key")
	}
	if only != "" {
		if !slices.Contains(algorithms, only) {
			return key{}, fmt.Errorf("the key does not match its algorithm %.20q", only)
		}
		algorithms = []string{only}
	}
	return key{id: id, value: value, algorithms: algorithms}, nil
}

// keyring are the keys of one source.
type keyring []key

// parseKeys parses public keys: PEM blocks, certificates among them, a JWK, or a set of them. An
// unusable one is an error, as clients with its tokens would be refused without a visible reason.
func parseKeys(data []byte) (keyring, error) {
	text := bytes.TrimSpace(textfile.Decode(data))
	if bytes.HasPrefix(text, []byte("{")) || bytes.HasPrefix(text, []byte("[")) {
		return parseJWKFile(text)
	}
	blocks, err := textfile.Blocks(data)
	if err != nil {
		return nil, err
	}
	var out keyring
	for _, b := range blocks {
		value, err := parsePEM(b)
		if err != nil {
			return nil, fmt.Errorf("PEM block at line %d: %w", b.Line, err)
		}
		if value == nil {
			continue
		}
		k, err := newKey("", value, "")
		if err != nil {
			return nil, fmt.Errorf("PEM block at line %d: %w", b.Line, err)
		}
		out = append(out, k)
	}
	if len(out) == 0 {
		return nil, errors.New("no key found: expected public keys or certificates in PEM (-----BEGIN PUBLIC KEY-----), or a JWK")
	}
	return out, nil
}

// errPrivate refuses private keys, as the broker only checks signatures.
var errPrivate = errors.New("this is a private key; extract the public key with: openssl pkey -in FILE -pubout")

// parsePEM returns the public key of a block, nil if it has none.
func parsePEM(b textfile.Block) (any, error) {
	switch b.Type {
	case "PUBLIC KEY":
		return x509.ParsePKIXPublicKey(b.Bytes)
	case "RSA PUBLIC KEY":
		return x509.ParsePKCS1PublicKey(b.Bytes)
	case "CERTIFICATE", "X509 CERTIFICATE":
		c, err := x509.ParseCertificate(b.Bytes)
		if err != nil {
			return nil, err
		}
		return c.PublicKey, nil
	case "EC PARAMETERS":
		return nil, nil
	}
	if strings.HasSuffix(b.Type, "PRIVATE KEY") {
		return nil, errPrivate
	}
	return nil, fmt.Errorf("%.40q is not a public key", b.Type)
}

// Encodings of secrets in files.
const (
	Text   = "text"
	Base64 = "base64"
	Hex    = "hex"
)

// parseSecrets parses a file with one secret in each line. weak is the first line with a secret
// shorter than RFC 7518 §3.2 requires, 0 without one.
func parseSecrets(data []byte, encoding string) (out keyring, weak int, err error) {
	n := 0
	for line := range bytes.SplitSeq(textfile.Decode(data), []byte("\n")) {
		n++
		line = bytes.TrimSpace(line)
		if len(line) == 0 {
			continue
		}
		if bytes.Contains(line, []byte("-----BEGIN")) || bytes.HasPrefix(line, []byte("{")) && bytes.Contains(data, []byte(`"kty"`)) {
			// Every holder of the public key could sign tokens with it.
			return nil, 0, fmt.Errorf("line %d starts a PEM or JWK key, but this file must contain shared secrets: set vmq_jwt.key_file to this file instead", n)
		}
		secret, err := decodeSecret(string(line), encoding)
		if err != nil {
			return nil, 0, fmt.Errorf("line %d is not encoded as %s: see vmq_jwt.secret_encoding", n, encoding)
		}
		if len(secret) < 32 && weak == 0 {
			weak = n
		}
		k, err := newKey("", secret, "")
		if err != nil {
			return nil, 0, err
		}
		out = append(out, k)
	}
	if len(out) == 0 {
		return nil, 0, errors.New("no secret found: expected one secret per line")
	}
	return out, weak, nil
}

func decodeSecret(line, encoding string) ([]byte, error) {
	switch encoding {
	case Base64:
		return decodeBase64(line)
	case Hex:
		return hex.DecodeString(line)
	}
	return []byte(line), nil
}

// decodeBase64 takes both alphabets, with and without padding.
func decodeBase64(s string) ([]byte, error) {
	s = strings.NewReplacer("+", "-", "/", "_").Replace(strings.TrimRight(s, "="))
	return base64.RawURLEncoding.DecodeString(s)
}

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

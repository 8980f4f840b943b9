package jwt

import (
	"bytes"
	"crypto/ecdsa"
	"crypto/ed25519"
	"crypto/rsa"
	"crypto/x509"
	"encoding/base64"
	"encoding/hex"
	"errors"
	"fmt"
	"slices"
	"strings"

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

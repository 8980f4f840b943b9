package textfile

import (
	"bytes"
	"crypto"
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/youmark/pkcs8"
)

// KeyPair joins a private key with its certificate and those of the authorities, in the order of
// the TLS handshake. It returns false if no certificate belongs to the key.
func KeyPair(certificates []*x509.Certificate, key crypto.Signer) (tls.Certificate, bool) {
	ordered, ok := orderChain(certificates, key.Public())
	if !ok {
		return tls.Certificate{}, false
	}
	pair := tls.Certificate{PrivateKey: key, Leaf: ordered[0]}
	for _, c := range ordered {
		pair.Certificate = append(pair.Certificate, c.Raw)
	}
	return pair, true
}

// CompleteChain appends the intermediate certificates that pair lacks from the content of a CA file, as OpenSSL and
// Erlang do. It omits the root, which the other side must have, and expired certificates.
func CompleteChain(pair *tls.Certificate, caFile []byte) {
	candidates, _ := Certificates(caFile) // the caller reports errors when it reads the file for verification
	last, err := x509.ParseCertificate(pair.Certificate[len(pair.Certificate)-1])
	for err == nil && !bytes.Equal(last.RawSubject, last.RawIssuer) {
		i := slices.IndexFunc(candidates, func(c *x509.Certificate) bool {
			isSent := slices.ContainsFunc(pair.Certificate, func(raw []byte) bool { return bytes.Equal(raw, c.Raw) })
			return !isSent && bytes.Equal(c.RawSubject, last.RawIssuer) && time.Now().Before(c.NotAfter) && last.CheckSignatureFrom(c) == nil
		})
		if i < 0 {
			return
		}
		if last = candidates[i]; !bytes.Equal(last.RawSubject, last.RawIssuer) {
			pair.Certificate = append(pair.Certificate, last.Raw)
		}
	}
}

// PrivateKey reads the private key of a PEM file, and decrypts it if necessary. Other blocks, such
// as OpenSSL's EC PARAMETERS, are skipped.
func PrivateKey(data []byte, password string) (crypto.Signer, error) {
	blocks, err := Blocks(data)
	if err != nil {
		return nil, err
	}
	i := slices.IndexFunc(blocks, func(b Block) bool { return strings.HasSuffix(b.Type, "PRIVATE KEY") })
	if i < 0 {
		return nil, errors.New("the file contains no PEM private key (-----BEGIN PRIVATE KEY-----)")
	}
	key, err := decodeKey(blocks[i].Block, password)
	if err != nil {
		return nil, err
	}
	signer, ok := key.(crypto.Signer)
	if !ok {
		return nil, fmt.Errorf("a key of type %T cannot create signatures; use an RSA, ECDSA or Ed25519 key", key)
	}
	return signer, nil
}

func decodeKey(b *pem.Block, password string) (any, error) {
	if b.Type == "ENCRYPTED PRIVATE KEY" {
		if password == "" {
			return nil, errNoPassword
		}
		key, err := pkcs8.ParsePKCS8PrivateKey(b.Bytes, []byte(password))
		if err != nil {
			return nil, fmt.Errorf("decrypting with keypasswd: %w", err)
		}
		return key, nil
	}
	der := b.Bytes
	if x509.IsEncryptedPEMBlock(b) { //nolint:staticcheck // the use of VerneMQ's keypasswd
		if password == "" {
			return nil, errNoPassword
		}
		var err error
		if der, err = x509.DecryptPEMBlock(b, []byte(password)); err != nil { //nolint:staticcheck // as above
			return nil, fmt.Errorf("decrypting with keypasswd: %w", err)
		}
	}
	if key, err := x509.ParsePKCS1PrivateKey(der); err == nil {
		return key, nil
	}
	if key, err := x509.ParseECPrivateKey(der); err == nil {
		return key, nil
	}
	key, err := x509.ParsePKCS8PrivateKey(der)
	if err != nil {
		return nil, fmt.Errorf("reading the private key: %w", err)
	}
	return key, nil
}

var errNoPassword = errors.New("the private key is encrypted: set keypasswd, or remove the encryption (openssl pkey) and protect the file")

// orderChain puts the certificate of a key first, and behind each the one that signed
// it, as clients need them. It reports false if none belongs to the key.
func orderChain(chain []*x509.Certificate, key crypto.PublicKey) ([]*x509.Certificate, bool) {
	i := slices.IndexFunc(chain, func(c *x509.Certificate) bool {
		public, ok := c.PublicKey.(interface{ Equal(crypto.PublicKey) bool })
		return ok && public.Equal(key)
	})
	if i < 0 {
		return nil, false
	}
	ordered, rest := []*x509.Certificate{chain[i]}, slices.Delete(slices.Clone(chain), i, i+1)
	for len(rest) > 0 {
		last := ordered[len(ordered)-1]
		i = max(0, slices.IndexFunc(rest, func(c *x509.Certificate) bool { return bytes.Equal(c.RawSubject, last.RawIssuer) }))
		ordered, rest = append(ordered, rest[i]), slices.Delete(rest, i, i+1)
	}
	return ordered, true
}

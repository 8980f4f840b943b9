package textfile

import (
	"bytes"
	"crypto"
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/youmark/pkcs8"
	"golang.org/x/crypto/cryptobyte"
	"golang.org/x/crypto/cryptobyte/asn1"
)

// Block is a PEM block with the line where it begins.
type Block struct {
	*pem.Block
	Line int
}

const (
	pemBegin = "-----BEGIN "
	pemEnd   = "-----END "
)

// damagedMarker matches a first or last line of a PEM block that has lost or gained a
// character. It is compiled on need, which short commands do not have.
var damagedMarker = sync.OnceValue(func() *regexp.Regexp {
	return regexp.MustCompile(`^[-–—]+ *(BEGIN|END) [A-Z0-9 ]*(CERTIFICATE|CRL|KEY)[-–—]*$`)
})

// Blocks returns the PEM blocks of a file, none if it has none. Unlike pem.Decode it never skips a
// damaged block: without a certificate or revocation other clients would be admitted.
func Blocks(data []byte) ([]Block, error) {
	var out []Block
	var body bytes.Buffer
	first := 0 // line of the block that is being read, 0 between two
	n := 0
	for line := range bytes.SplitSeq(Decode(data), []byte("\n")) {
		n++
		// Files that were joined without a line feed have both markers on one line.
		for text := range strings.SplitSeq(strings.Replace(string(line), "-----"+pemBegin, "-----\n"+pemBegin, 1), "\n") {
			text = strings.TrimSpace(text)
			switch {
			case strings.HasPrefix(text, pemBegin):
				if first > 0 {
					return nil, fmt.Errorf("the PEM block that begins at line %d has no closing line %s…-----", first, pemEnd)
				}
				first = n
			case strings.HasPrefix(text, pemEnd) && first == 0:
				return nil, fmt.Errorf("line %d ends a PEM block that has no opening line %s…-----", n, pemBegin)
			case damagedMarker().MatchString(text) && !strings.HasPrefix(text, pemEnd):
				return nil, fmt.Errorf("line %d is damaged: expected five hyphens on both sides, as in %sCERTIFICATE-----", n, pemBegin)
			}
			if first == 0 {
				continue
			}
			body.WriteString(text + "\n")
			if !strings.HasPrefix(text, pemEnd) {
				continue
			}
			block, _ := pem.Decode(body.Bytes())
			if block == nil {
				return nil, fmt.Errorf("the PEM block that begins at line %d is damaged: copy the file again", first)
			}
			out = append(out, Block{block, first})
			body = bytes.Buffer{}
			first = 0
		}
	}
	if first > 0 {
		return nil, fmt.Errorf("the PEM block that begins at line %d has no END line: the file is truncated", first)
	}
	return out, nil
}

// Pool returns the authorities of a PEM file, for the verification of servers. Certificates that Go
// cannot read are left out, so no server is accepted because of them.
func Pool(data []byte) (*x509.CertPool, error) {
	blocks, err := Blocks(data)
	if err != nil {
		return nil, err
	}
	pool := x509.NewCertPool()
	n := 0
	for _, b := range blocks {
		if c, err := x509.ParseCertificate(b.Bytes); err == nil {
			pool.AddCert(c)
			n++
		}
	}
	if n == 0 {
		return nil, ErrNoCertificate
	}
	return pool, nil
}

// ErrNoCertificate says that a file has no certificate at all.
var ErrNoCertificate = errors.New("the file contains no PEM certificate (" + pemBegin + "CERTIFICATE-----)")

// Certificates returns the certificates of a PEM file, at least one.
func Certificates(data []byte) ([]*x509.Certificate, error) {
	blocks, err := Blocks(data)
	if err != nil {
		return nil, err
	}
	var out []*x509.Certificate
	for _, b := range blocks {
		if b.Type != "CERTIFICATE" && b.Type != "X509 CERTIFICATE" {
			continue
		}
		c, err := x509.ParseCertificate(b.Bytes)
		if err != nil {
			return nil, fmt.Errorf("could not read the certificate that begins at line %d: %w", b.Line, err)
		}
		out = append(out, c)
	}
	if len(out) == 0 {
		return nil, ErrNoCertificate
	}
	return out, nil
}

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

// RevocationLists returns the certificate revocation lists of a PEM or DER file, at least one. It does not check their signatures.
func RevocationLists(data []byte) ([]*x509.RevocationList, error) {
	blocks, err := Blocks(data)
	if err != nil {
		return nil, err
	}
	var encoded [][]byte
	for _, b := range blocks {
		if b.Type == "X509 CRL" {
			encoded = append(encoded, b.Bytes)
		}
	}
	if len(encoded) == 0 {
		encoded = [][]byte{data}
	}
	lists := make([]*x509.RevocationList, len(encoded))
	for i, der := range encoded {
		if lists[i], err = ParseRevocationList(der); err != nil {
			return nil, err
		}
	}
	return lists, nil
}

// ParseRevocationList is x509.ParseRevocationList, but also accepts version 1, which "openssl ca -gencrl" writes without a crlnumber.
// Such a list only lacks the version field (RFC 5280 §5.1). So a copy with that field is parsed, and the result gets the original
// bytes, which the signature covers.
func ParseRevocationList(der []byte) (*x509.RevocationList, error) {
	input := cryptobyte.String(der)
	var rest, signed, fields cryptobyte.String
	if !input.ReadASN1(&rest, asn1.SEQUENCE) || !rest.ReadASN1Element(&signed, asn1.SEQUENCE) {
		return x509.ParseRevocationList(der)
	}
	if element := signed; !element.ReadASN1(&fields, asn1.SEQUENCE) || fields.PeekASN1Tag(asn1.INTEGER) {
		return x509.ParseRevocationList(der)
	}
	const version2 = 1
	var b cryptobyte.Builder
	b.AddASN1(asn1.SEQUENCE, func(b *cryptobyte.Builder) {
		b.AddASN1(asn1.SEQUENCE, func(b *cryptobyte.Builder) {
			b.AddASN1Int64(version2)
			b.AddBytes(fields)
		})
		b.AddBytes(rest)
	})
	withVersion, err := b.Bytes()
	if err != nil {
		return nil, err
	}
	list, err := x509.ParseRevocationList(withVersion)
	if err != nil {
		return nil, err
	}
	list.Raw, list.RawTBSRevocationList = der, signed
	return list, nil
}

package setup

import (
	"bytes"
	"crypto"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"fmt"
	"net"
	"os"
	"slices"
	"strings"
	"time"
)

const (
	authorityLifetime = 10 * 365 * 24 * time.Hour
	// clockTolerance backdates certificates for clients whose clocks are behind.
	clockTolerance = time.Hour
	// maxCommonName is the limit of RFC 5280.
	maxCommonName = 64
)

// authorityPrefix begins the name of each CA that this package creates.
const authorityPrefix = "mqadmin CA "

// HasOwnCertificate reports whether a file begins with a certificate of such a CA. It is false for a file that cannot be read.
func HasOwnCertificate(file string) bool {
	text, _ := os.ReadFile(file)
	block, _ := pem.Decode(text)
	if block == nil {
		return false
	}
	c, err := x509.ParseCertificate(block.Bytes)
	return err == nil && strings.HasPrefix(c.Issuer.CommonName, authorityPrefix)
}

// authority is a certificate authority (CA) that can sign.
type authority struct {
	chain []*x509.Certificate // its own certificate first
	key   crypto.Signer
}

// newAuthority creates a root CA, and returns the contents of its files too.
func newAuthority() (*authority, keyPair, error) {
	// The random part distinguishes the CAs of several clusters in one trust store.
	template := newTemplate(authorityPrefix+rand.Text()[:8], authorityLifetime)
	template.IsCA, template.MaxPathLenZero = true, true
	template.KeyUsage = x509.KeyUsageCertSign | x509.KeyUsageCRLSign
	key, keyPEM, err := newKey()
	if err != nil {
		return nil, keyPair{}, err
	}
	a := &authority{chain: []*x509.Certificate{template}, key: key}
	if a.chain[0], err = a.sign(template, key.Public()); err != nil {
		return nil, keyPair{}, err
	}
	return a, keyPair{certificates: encodeCertificates(a.chain), key: keyPEM, expires: template.NotAfter}, nil
}

// loadAuthority reads the files of a CA, which may be an intermediate one.
func loadAuthority(certFile, keyFile string) (*authority, error) {
	chain, key, err := loadChain(certFile, keyFile)
	if err != nil {
		return nil, err
	}
	mayNotSign := chain[0].KeyUsage != 0 && chain[0].KeyUsage&x509.KeyUsageCertSign == 0
	if !chain[0].IsCA || mayNotSign {
		return nil, fmt.Errorf("%s is not the certificate of a CA", certFile)
	}
	return &authority{chain: chain, key: key}, nil
}

// issue creates a key and a server certificate for the names. It is not valid for clients, so a node's key opens nothing else.
func (a *authority) issue(names []Host, lifetime time.Duration) (keyPair, error) {
	template := newTemplate(string(names[0][:min(len(names[0]), maxCommonName)]), lifetime)
	template.KeyUsage, template.ExtKeyUsage = x509.KeyUsageDigitalSignature, []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth}
	for _, issuer := range a.chain {
		if issuer.NotAfter.Before(template.NotAfter) { // clients would refuse it from then on, and "tls check" would not warn
			template.NotAfter = issuer.NotAfter
		}
	}
	for _, name := range names {
		if ip := net.ParseIP(string(name)); ip != nil {
			template.IPAddresses = append(template.IPAddresses, ip)
		} else {
			template.DNSNames = append(template.DNSNames, string(name))
		}
	}
	key, keyPEM, err := newKey()
	if err != nil {
		return keyPair{}, err
	}
	leaf, err := a.sign(template, key.Public())
	if err != nil {
		return keyPair{}, err
	}
	isRoot := func(c *x509.Certificate) bool { return bytes.Equal(c.RawIssuer, c.RawSubject) }
	chain := append([]*x509.Certificate{leaf}, slices.DeleteFunc(slices.Clone(a.chain), isRoot)...)
	return keyPair{certificates: encodeCertificates(chain), key: keyPEM, expires: leaf.NotAfter}, nil
}

func (a *authority) sign(template *x509.Certificate, key crypto.PublicKey) (*x509.Certificate, error) {
	der, err := x509.CreateCertificate(rand.Reader, template, a.chain[0], key, a.key)
	if err != nil {
		return nil, fmt.Errorf("signing the certificate of %s: %w", template.Subject.CommonName, err)
	}
	return x509.ParseCertificate(der)
}

func newTemplate(commonName string, lifetime time.Duration) *x509.Certificate {
	now := time.Now()
	return &x509.Certificate{
		Subject: pkix.Name{CommonName: commonName}, NotBefore: now.Add(-clockTolerance), NotAfter: now.Add(lifetime), BasicConstraintsValid: true,
	}
}

// newKey returns a private key and the content of its file.
func newKey() (crypto.Signer, []byte, error) {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		return nil, nil, fmt.Errorf("generating a key: %w", err)
	}
	text, err := encodeKey(key)
	return key, text, err
}

func encodeKey(key crypto.Signer) ([]byte, error) {
	der, err := x509.MarshalPKCS8PrivateKey(key)
	if err != nil {
		return nil, fmt.Errorf("encoding a key: %w", err)
	}
	return pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: der}), nil
}

func encodeCertificates(chain []*x509.Certificate) (text []byte) {
	for _, c := range chain {
		text = append(text, pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: c.Raw})...)
	}
	return text
}

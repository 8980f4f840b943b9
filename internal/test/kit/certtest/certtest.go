// Package certtest makes certificates, certificate authorities and revocation lists for tests.
// Its functions panic if the options describe a certificate that cannot be encoded.
package certtest

import (
	"crypto"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"errors"
	"math/big"
	"os"
	"path/filepath"
	"sync/atomic"
	"testing"
	"time"
)

// Certificate is a certificate with its private key. Without options, it has a P-256 key, is valid
// for a month, and serves a client or the server localhost.
type Certificate struct {
	X509        *x509.Certificate
	Key         crypto.Signer
	PEM, KeyPEM []byte
}

// CA is a certificate authority. It numbers the certificates that it issues from 2 on.
type CA struct {
	*Certificate
	issued atomic.Int64
}

// NewCA returns a root CA. All root CAs have the same name, so only the signature tells them apart.
func NewCA() *CA { return &CA{Certificate: SelfSigned("test authority", makeCA)} }

// NewIntermediate returns a CA whose certificate is signed by ca.
func (ca *CA) NewIntermediate(name string) *CA { return &CA{Certificate: ca.Issue(name, makeCA)} }

// Issue returns a certificate with the given common name that is signed by ca.
func (ca *CA) Issue(name string, options ...Option) *Certificate {
	r := newRequest(name, 1+ca.issued.Add(1), options)
	return r.sign(ca.X509, ca.Key)
}

// SelfSigned returns a certificate with the given common name that has no CA.
func SelfSigned(name string, options ...Option) *Certificate {
	r := newRequest(name, 1, options)
	return r.sign(&r.Certificate, r.key)
}

// CRL returns a revocation list in PEM format that is valid for an hour.
func (ca *CA) CRL(revoked ...*Certificate) []byte {
	now := time.Now()
	list := &x509.RevocationList{Number: big.NewInt(1), ThisUpdate: now, NextUpdate: now.Add(time.Hour)}
	for _, c := range revoked {
		entry := x509.RevocationListEntry{SerialNumber: c.X509.SerialNumber, RevocationTime: now}
		list.RevokedCertificateEntries = append(list.RevokedCertificateEntries, entry)
	}
	return EncodePEM("X509 CRL", must(x509.CreateRevocationList(rand.Reader, list, ca.X509, ca.Key)))
}

// TLS returns the certificate for a tls.Config, followed by the certificates of chain.
func (c *Certificate) TLS(chain ...*CA) tls.Certificate {
	out := tls.Certificate{Certificate: [][]byte{c.X509.Raw}, PrivateKey: c.Key, Leaf: c.X509}
	for _, ca := range chain {
		out.Certificate = append(out.Certificate, ca.X509.Raw)
	}
	return out
}

// Pool returns a pool that trusts only this certificate.
func (c *Certificate) Pool() *x509.CertPool {
	pool := x509.NewCertPool()
	pool.AddCert(c.X509)
	return pool
}

// Save writes the certificate and its key. Only the owner can read the key.
func (c *Certificate) Save(certFile, keyFile string) error {
	return errors.Join(os.WriteFile(certFile, c.PEM, 0o644), os.WriteFile(keyFile, c.KeyPEM, 0o600))
}

// FilesIn writes the files NAME.pem and NAME.key in dir, and returns their paths.
func (c *Certificate) FilesIn(t testing.TB, dir, name string) (certFile, keyFile string) {
	t.Helper()
	certFile, keyFile = filepath.Join(dir, name+".pem"), filepath.Join(dir, name+".key")
	if err := c.Save(certFile, keyFile); err != nil {
		t.Fatal(err)
	}
	return certFile, keyFile
}

// Files writes the certificate and its key to a new temporary directory, and returns their paths.
func (c *Certificate) Files(t testing.TB) (certFile, keyFile string) {
	t.Helper()
	return c.FilesIn(t, t.TempDir(), "cert")
}

// File is Files for a caller that does not need the key.
func (c *Certificate) File(t testing.TB) string {
	t.Helper()
	certFile, _ := c.Files(t)
	return certFile
}

// EncodePEM returns one PEM block.
func EncodePEM(kind string, der []byte) []byte {
	return pem.EncodeToMemory(&pem.Block{Type: kind, Bytes: der})
}

// request is a certificate that is not signed yet.
type request struct {
	x509.Certificate
	key crypto.Signer
}

func newRequest(name string, serial int64, options []Option) *request {
	r := &request{
		Certificate: x509.Certificate{
			SerialNumber: big.NewInt(serial),
			Subject:      pkix.Name{CommonName: name},
			DNSNames:     []string{"localhost"},
			NotBefore:    time.Now().AddDate(0, 0, -10),
			NotAfter:     time.Now().AddDate(0, 1, 0),
			KeyUsage:     x509.KeyUsageDigitalSignature,
			ExtKeyUsage:  []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth, x509.ExtKeyUsageClientAuth},
		},
		key: must(ecdsa.GenerateKey(elliptic.P256(), rand.Reader)),
	}
	for _, apply := range options {
		apply(r)
	}
	return r
}

func (r *request) sign(issuer *x509.Certificate, issuerKey crypto.Signer) *Certificate {
	der := must(x509.CreateCertificate(rand.Reader, &r.Certificate, issuer, r.key.Public(), issuerKey))
	return &Certificate{
		X509:   must(x509.ParseCertificate(der)),
		Key:    r.key,
		PEM:    EncodePEM("CERTIFICATE", der),
		KeyPEM: EncodePEM("PRIVATE KEY", must(x509.MarshalPKCS8PrivateKey(r.key))),
	}
}

func must[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}

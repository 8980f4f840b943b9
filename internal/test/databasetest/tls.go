//go:build unix

package databasetest

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"errors"
	"math/big"
	"net"
	"os"
	"path/filepath"
	"time"

	"github.com/mqadmin/mqadmin/internal/plugin/dbpool"
)

// certificate is that of a server, which an authority of its own has signed.
type certificate struct{ authority, cert, key string } // files

// Secure returns the settings for connections over TLS but for the TLS settings themselves, and the
// file with the authority that a client has to trust.
func (s *Server) Secure() (settings dbpool.Settings, authority string) {
	settings = s.Settings
	if s.securePort != 0 {
		settings.Port = s.securePort
	}
	return settings, s.authority
}

// certify creates a certificate for host in dir. The user of the server can read its key.
func certify(dir, owner string) (c certificate, err error) {
	c = certificate{filepath.Join(dir, "authority.pem"), filepath.Join(dir, "server.pem"), filepath.Join(dir, "server.key")}
	authority := &x509.Certificate{
		SerialNumber: big.NewInt(1), Subject: pkix.Name{CommonName: "authority of a test"}, NotAfter: time.Now().AddDate(0, 0, 1),
		IsCA: true, BasicConstraintsValid: true, KeyUsage: x509.KeyUsageCertSign,
	}
	server := &x509.Certificate{
		SerialNumber: big.NewInt(2), Subject: pkix.Name{CommonName: host}, NotAfter: authority.NotAfter, IPAddresses: []net.IP{net.ParseIP(host)},
		KeyUsage: x509.KeyUsageDigitalSignature, ExtKeyUsage: []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth},
	}
	authorityKey, err1 := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	key, err2 := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err := errors.Join(err1, err2); err != nil {
		return c, err
	}
	signed, err1 := x509.CreateCertificate(rand.Reader, authority, authority, authorityKey.Public(), authorityKey)
	der, err2 := x509.CreateCertificate(rand.Reader, server, authority, key.Public(), authorityKey)
	secret, err3 := x509.MarshalPKCS8PrivateKey(key)
	return c, errors.Join(err1, err2, err3,
		writePEM(c.authority, "CERTIFICATE", signed, 0o644), writePEM(c.cert, "CERTIFICATE", der, 0o644),
		writePEM(c.key, "PRIVATE KEY", secret, 0o600), giveTo(c.key, owner))
}

func writePEM(name, kind string, der []byte, mode os.FileMode) error {
	return os.WriteFile(name, pem.EncodeToMemory(&pem.Block{Type: kind, Bytes: der}), mode)
}

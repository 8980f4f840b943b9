package clienttls

import (
	"cmp"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"errors"
	"math/big"
	"net"
	"os"
	"path/filepath"
	"testing"
	"time"
)

// issue makes a certificate for localhost, or for an authority, signed by a parent (nil: by itself).
func issue(t *testing.T, name string, ca bool, parent *tls.Certificate) *tls.Certificate {
	t.Helper()
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	c := &x509.Certificate{
		SerialNumber: big.NewInt(time.Now().UnixNano()), Subject: pkix.Name{CommonName: name}, NotAfter: time.Now().Add(time.Hour),
		IsCA: ca, BasicConstraintsValid: true, KeyUsage: x509.KeyUsageDigitalSignature | x509.KeyUsageCertSign,
		DNSNames: []string{name}, ExtKeyUsage: []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth, x509.ExtKeyUsageClientAuth},
	}
	out := &tls.Certificate{PrivateKey: key}
	signer, signerKey := c, any(key)
	if parent != nil {
		signer, signerKey = parent.Leaf, parent.PrivateKey
	}
	der, err := x509.CreateCertificate(rand.Reader, c, signer, key.Public(), signerKey)
	if err != nil {
		t.Fatal(err)
	}
	if out.Leaf, err = x509.ParseCertificate(der); err != nil {
		t.Fatal(err)
	}
	out.Certificate = [][]byte{der}
	if parent != nil {
		out.Certificate = append(out.Certificate, parent.Certificate...)
	}
	return out
}

// save writes certificates and the key of the first one.
func save(t *testing.T, c *tls.Certificate) (certFile, keyFile string) {
	t.Helper()
	dir := t.TempDir()
	certFile, keyFile = filepath.Join(dir, "cert.pem"), filepath.Join(dir, "key.pem")
	var certs []byte
	for _, der := range c.Certificate {
		certs = append(certs, pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der})...)
	}
	der, err := x509.MarshalPKCS8PrivateKey(c.PrivateKey)
	if err != nil {
		t.Fatal(err)
	}
	key := pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: der})
	if err := errors.Join(os.WriteFile(certFile, certs, 0o600), os.WriteFile(keyFile, key, 0o600)); err != nil {
		t.Fatal(err)
	}
	return certFile, keyFile
}

func TestConfig(t *testing.T) {
	root := issue(t, "root", true, nil)
	middle := issue(t, "middle", true, root)
	server, client := issue(t, "localhost", false, middle), issue(t, "client", false, root)
	rootFile, _ := save(t, root)
	other, _ := save(t, issue(t, "other", true, nil))
	certFile, keyFile := save(t, client)
	for name, c := range map[string]struct {
		o   Options
		err bool
	}{
		"trusted":                   {Options{CAFile: rootFile}, false},
		"trusted by a directory":    {Options{CAPath: filepath.Dir(rootFile)}, false}, // with its key
		"authority unknown":         {Options{CAFile: other}, true},
		"authority of the system":   {Options{}, true},
		"unchecked":                 {Options{Insecure: true}, false},
		"another name":              {Options{CAFile: rootFile, ServerName: "elsewhere"}, true},
		"chain as long as allowed":  {Options{CAFile: rootFile, LimitChain: true, MaxIntermediates: 1}, false},
		"chain too long":            {Options{CAFile: rootFile, LimitChain: true}, true},
		"certificate without a key": {Options{CAFile: rootFile, CertFile: certFile}, true},
		"version":                   {Options{CAFile: rootFile, MinVersion: tls.VersionTLS13}, true},
	} {
		t.Run(name, func(t *testing.T) {
			c.o.CertFile = cmp.Or(c.o.CertFile, certFile)
			if c.o.CertFile == certFile && name != "certificate without a key" {
				c.o.KeyFile = keyFile
			}
			conf, err := c.o.Config()
			if err == nil {
				err = handshake(t, conf, &tls.Config{
					Certificates: []tls.Certificate{*server}, MaxVersion: tls.VersionTLS12, ClientAuth: tls.RequireAnyClientCert,
				})
			}
			if (err != nil) != c.err {
				t.Errorf("%v", err)
			}
		})
	}
}

func handshake(t *testing.T, client, server *tls.Config) error {
	t.Helper()
	a, b := net.Pipe()
	defer a.Close()
	go func() {
		defer b.Close()
		_ = tls.Server(b, server).Handshake() // the client has the other half of the error
	}()
	c := client.Clone()
	if c.ServerName == "" {
		c.ServerName = "localhost"
	}
	return tls.Client(a, c).Handshake()
}

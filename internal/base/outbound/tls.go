// Package outbound supports the connections that the broker opens to remote brokers, databases and HTTP endpoints. It has their
// TLS settings, a circuit breaker, and the description of the proxy that a request has used.
package outbound

import (
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"os"
	"path/filepath"

	"github.com/mqadmin/mqadmin/internal/base/redact"
	"github.com/mqadmin/mqadmin/internal/base/textfile"
)

// TLS are the settings of one server. The zero value trusts the authorities of the operating
// system and checks the server's name.
type TLS struct {
	// CAFile and CAPath, a directory, have the authorities that are trusted; both empty for
	// those of the operating system.
	CAFile, CAPath string
	// SystemCAs trusts those of the operating system, too.
	SystemCAs bool
	// CertFile and KeyFile are the client's certificate and key, if the server wants one.
	CertFile, KeyFile string
	KeyPassword       redact.Secret
	// ServerName is the name in the server's certificate; empty for the host that is dialled.
	ServerName string
	// ALPN is the application protocol that the client asks for; empty for none.
	ALPN string
	// MinVersion and MaxVersion are those of package tls; 0 for its defaults.
	MinVersion, MaxVersion uint16
	// MaxIntermediates bounds the certificates between the server's and the authority's, if
	// LimitChain is set.
	MaxIntermediates int
	LimitChain       bool
	// Insecure checks no certificate.
	Insecure bool
}

// Config reads the files. An error names the file.
func (o TLS) Config() (*tls.Config, error) {
	c := &tls.Config{
		ServerName: o.ServerName, MinVersion: o.MinVersion, MaxVersion: o.MaxVersion,
		InsecureSkipVerify: o.Insecure, //nolint:gosec // a setting of the operator
	}
	if o.ALPN != "" {
		c.NextProtos = []string{o.ALPN}
	}
	var err error
	if c.RootCAs, err = o.authorities(); err != nil {
		return nil, err
	}
	if o.CertFile != "" || o.KeyFile != "" {
		pair, err := o.keyPair()
		if err != nil {
			return nil, err
		}
		c.Certificates = []tls.Certificate{pair}
	}
	if o.LimitChain && !o.Insecure {
		c.VerifyConnection = o.checkDepth
	}
	return c, nil
}

// authorities returns nil for those of the operating system.
func (o TLS) authorities() (*x509.CertPool, error) {
	var files []string
	if o.CAFile != "" {
		files = append(files, o.CAFile)
	}
	if o.CAPath != "" {
		entries, err := os.ReadDir(o.CAPath)
		if err != nil {
			return nil, err
		}
		for _, e := range entries {
			if !e.IsDir() {
				files = append(files, filepath.Join(o.CAPath, e.Name()))
			}
		}
	}
	if len(files) == 0 {
		return nil, nil //nolint:nilnil // those of the operating system
	}
	pool := x509.NewCertPool()
	if o.SystemCAs {
		if system, err := x509.SystemCertPool(); err == nil {
			pool = system
		}
	}
	for _, name := range files {
		data, err := os.ReadFile(name)
		if err != nil {
			return nil, err
		}
		list, err := textfile.Certificates(data)
		if err != nil && (name == o.CAFile || !errors.Is(err, textfile.ErrNoCertificate)) { // a directory may have other files
			return nil, fmt.Errorf("%s: %w", name, err)
		}
		for _, c := range list {
			pool.AddCert(c)
		}
	}
	return pool, nil
}

func (o TLS) keyPair() (tls.Certificate, error) {
	data, err := os.ReadFile(o.CertFile)
	if err != nil {
		return tls.Certificate{}, err
	}
	chain, err := textfile.Certificates(data)
	if err != nil {
		return tls.Certificate{}, fmt.Errorf("%s: %w", o.CertFile, err)
	}
	if data, err = os.ReadFile(o.KeyFile); err != nil {
		return tls.Certificate{}, err
	}
	key, err := textfile.PrivateKey(data, o.KeyPassword.Reveal())
	if err != nil {
		return tls.Certificate{}, fmt.Errorf("%s: %w", o.KeyFile, err)
	}
	pair, ok := textfile.KeyPair(chain, key)
	if !ok {
		return tls.Certificate{}, fmt.Errorf("no certificate in %s matches the private key in %s", o.CertFile, o.KeyFile)
	}
	if o.CAFile != "" {
		if data, err = os.ReadFile(o.CAFile); err != nil {
			return tls.Certificate{}, err
		}
		textfile.CompleteChain(&pair, data)
	}
	return pair, nil
}

var errLongChain = errors.New("the server's certificate chain has more intermediate certificates than the depth setting allows")

func (o TLS) checkDepth(s tls.ConnectionState) error {
	for _, chain := range s.VerifiedChains {
		if len(chain)-2 <= o.MaxIntermediates {
			return nil
		}
	}
	return errLongChain
}

// ParseTLSVersion returns the TLS version that a setting such as "tlsv1.2" names, or 0 for an unknown name.
func ParseTLSVersion(name string) uint16 {
	return map[string]uint16{"tlsv1": tls.VersionTLS10, "tlsv1.1": tls.VersionTLS11, "tlsv1.2": tls.VersionTLS12, "tlsv1.3": tls.VersionTLS13}[name]
}

package setup

import (
	"crypto"
	"crypto/x509"
	"fmt"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/mqadmin/mqadmin/internal/base/textfile"
)

// HostPlaceholder stands for the host in the paths of existing certificates.
const HostPlaceholder = "{host}"

// Certificates says how the hosts get their certificates.
type Certificates struct {
	// CertFile and KeyFile name existing certificates, and may contain HostPlaceholder. If they are empty, the directory's CA issues new ones.
	CertFile, KeyFile string
	// Names are further names under which clients reach the hosts, such as that of a load balancer.
	Names []Host
	// Lifetime applies to issued certificates.
	Lifetime time.Duration
}

// AreSupplied reports whether the operator has given existing certificates.
func (c Certificates) AreSupplied() bool { return c.CertFile != "" }

// keyPair has the contents of a certificate file and of its key file.
type keyPair struct {
	certificates, key []byte
	expires           time.Time
}

// obtain returns the certificate of a host. inherited are names of earlier certificates, which a new one keeps.
func (c Certificates) obtain(ca *authority, h Host, inherited []Host) (keyPair, error) {
	if c.AreSupplied() {
		return c.loadSupplied(h)
	}
	others := slices.DeleteFunc(slices.Concat(c.Names, inherited), func(name Host) bool { return name == h })
	slices.Sort(others)
	return ca.issue(append([]Host{h}, slices.Compact(others)...), c.Lifetime)
}

// loadSupplied reads an existing certificate, and refuses one that clients would not accept from that host.
func (c Certificates) loadSupplied(h Host) (keyPair, error) {
	certFile := strings.ReplaceAll(c.CertFile, HostPlaceholder, string(h))
	chain, key, err := loadChain(certFile, strings.ReplaceAll(c.KeyFile, HostPlaceholder, string(h)))
	if err != nil {
		return keyPair{}, err
	}
	leaf := chain[0]
	if leaf.IsCA && leaf.KeyUsage&x509.KeyUsageCertSign != 0 {
		return keyPair{}, fmt.Errorf("%s is the certificate of a CA, whose key must not be copied to the hosts; "+
			"to sign with it, put it into the directory as %s and %s", certFile, CAFile, CAKeyFile)
	}
	required := c.Names
	if len(required) == 0 {
		required = []Host{h}
	}
	for _, name := range required {
		if err := leaf.VerifyHostname(string(name)); err != nil {
			return keyPair{}, fmt.Errorf("%s: %w; if clients connect under another name, give it with --name", certFile, err)
		}
	}
	keyPEM, err := encodeKey(key)
	return keyPair{certificates: encodeCertificates(chain), key: keyPEM, expires: leaf.NotAfter}, err
}

// loadChain reads a key, and its certificate followed by those of the issuers. That certificate must be valid now.
func loadChain(certFile, keyFile string) ([]*x509.Certificate, crypto.Signer, error) {
	certificates, err := readCertificates(certFile)
	if err != nil {
		return nil, nil, err
	}
	text, err := os.ReadFile(keyFile)
	if err != nil {
		return nil, nil, err
	}
	key, err := textfile.PrivateKey(text, "")
	if err != nil {
		return nil, nil, fmt.Errorf("%s: %w", keyFile, err)
	}
	pair, ok := textfile.KeyPair(certificates, key)
	if !ok {
		return nil, nil, fmt.Errorf("no certificate in %s matches the private key in %s", certFile, keyFile)
	}
	if now := time.Now(); now.Before(pair.Leaf.NotBefore) || now.After(pair.Leaf.NotAfter) {
		return nil, nil, fmt.Errorf("%s is valid only from %s to %s", certFile, pair.Leaf.NotBefore.Format(time.RFC3339), pair.Leaf.NotAfter.Format(time.RFC3339))
	}
	chain, err := x509.ParseCertificates(slices.Concat(pair.Certificate...))
	return chain, key, err
}

func readCertificates(file string) ([]*x509.Certificate, error) {
	text, err := os.ReadFile(file)
	if err != nil {
		return nil, err
	}
	certificates, err := textfile.Certificates(text)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", file, err)
	}
	return certificates, nil
}

// readNames returns the names for which a certificate file of a host's folder is valid.
func readNames(file string) (names []Host, err error) {
	certificates, err := readCertificates(file)
	if err != nil {
		return nil, err
	}
	for _, name := range certificates[0].DNSNames {
		names = append(names, Host(name))
	}
	for _, ip := range certificates[0].IPAddresses {
		names = append(names, Host(ip.String()))
	}
	return names, nil
}

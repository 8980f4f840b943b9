package databasetest

import (
	"crypto/x509"
	"errors"
	"os"
	"path/filepath"

	"github.com/mqadmin/mqadmin/internal/plugin/dbpool"
	"github.com/mqadmin/mqadmin/internal/test/kit/certtest"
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
	ca := certtest.NewCA()
	server := ca.Issue(host, certtest.Hosts(host), certtest.OnlyFor(x509.ExtKeyUsageServerAuth))
	return c, errors.Join(os.WriteFile(c.authority, ca.PEM, 0o644), server.Save(c.cert, c.key), giveTo(c.key, owner))
}

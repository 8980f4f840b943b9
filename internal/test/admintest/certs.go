// Package admintest configures the TLS of an admin server for tests.
package admintest

import (
	"crypto/tls"
	"os"
	"testing"

	"github.com/mqadmin/mqadmin/internal/engine/listener"
	"github.com/mqadmin/mqadmin/internal/test/kit/certtest"
)

// ServerConfig returns the configuration of a broker for localhost. If acceptsClients is true, it
// accepts the client certificates of ca.
func ServerConfig(t *testing.T, ca *certtest.CA, acceptsClients bool) func() *tls.Config {
	t.Helper()
	var files listener.TLS
	files.CertFile, files.KeyFile = ca.Issue("broker").Files(t)
	if acceptsClients {
		files.CAFile = ca.File(t)
	}
	s, err := listener.OpenSecrets("admin", files, os.ReadFile)
	if err != nil {
		t.Fatal(err)
	}
	return s.Config
}

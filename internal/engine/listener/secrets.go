package listener

import (
	"crypto/tls"
	"crypto/x509"
	"log/slog"
)

// Secrets are the certificate files of a listener, or of another port that loads, checks and reloads them in the same way.
type Secrets struct{ s *secrets }

// OpenSecrets loads the files for the first time. name begins the errors, as
// listener.ssl.default does.
func OpenSecrets(name string, c TLS, read func(string) ([]byte, error)) (*Secrets, error) {
	s, err := newSecrets(name, c, read)
	if err != nil {
		return nil, err
	}
	return &Secrets{s}, nil
}

// Config returns the last loaded configuration, which is read-only.
func (s *Secrets) Config() *tls.Config { return s.s.good.Load() }

// Check returns an error unless one of the verified chains is short enough and free of revoked
// certificates.
func (s *Secrets) Check(chains [][]*x509.Certificate) error { return s.s.check(chains) }

// Reload reads the files again. Those that cannot be used leave the former ones
// in force, which is logged once for as long as the reason is the same.
func (s *Secrets) Reload(log *slog.Logger) error { return s.s.reload(log) }

// Files returns the certificate files.
func (s *Secrets) Files() []string { return s.s.files() }

// Failed reports that the files cannot be used as they are now.
func (s *Secrets) Failed() bool { return s.s.failed.Load() }

// CertificateFile is a certificate or CA file with the content that was loaded from it.
type CertificateFile struct {
	Path    string
	Content []byte
}

// InUse returns the files of the last loaded configuration, which are read-only.
func (s *Secrets) InUse() []CertificateFile { return s.s.inUse.Load().certificates }

// RevocationLists returns the lists of the last loaded configuration, which are read-only.
func (s *Secrets) RevocationLists() []RevocationList { return s.s.inUse.Load().lists }

// TryReload returns the error that Reload would return now. It changes nothing.
func (s *Secrets) TryReload() error {
	_, _, err := s.s.parse()
	return err
}

// Secrets returns the certificates of all listeners that have some.
func (m *Manager) Secrets() (all []*Secrets) {
	for _, e := range m.entries() {
		if e.secrets != nil {
			all = append(all, &Secrets{e.secrets})
		}
	}
	return all
}

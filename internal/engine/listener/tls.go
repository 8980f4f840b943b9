package listener

import (
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"log/slog"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/mqadmin/mqadmin/internal/base/cipherlist"
	"github.com/mqadmin/mqadmin/internal/base/redact"
	"github.com/mqadmin/mqadmin/internal/base/textfile"
)

// TLS are the options of ssl and wss listeners.
type TLS struct {
	// CertFile and KeyFile are PEM; the first may hold a chain.
	CertFile, KeyFile string
	// KeyPassword decrypts the key.
	KeyPassword redact.Secret
	// CAFile has the PEM certificates of the authorities for client certificates, CRLFile their
	// revocation lists, PEM or DER.
	CAFile, CRLFile string
	// RequireCertificate refuses clients without one.
	RequireCertificate bool
	// RequestCertificate asks for one, which is verified, and serves clients without one.
	RequestCertificate bool
	// UseIdentityAsUsername makes the CN the user name.
	UseIdentityAsUsername bool
	// Depth is how many intermediate certificates may stand between a client's
	// and a CA's; negative for any number.
	Depth int
	// Versions are of tlsv1.2 and tlsv1.3; empty for both.
	Versions []string
	// Ciphers for TLS 1.2, in OpenSSL's or IANA's names; empty for Go's choice.
	Ciphers []string
	// Curves for the key exchange; empty for Go's choice.
	Curves []tls.CurveID
}

// secrets holds the TLS configuration of a listener, as last loaded.
type secrets struct {
	name string
	cfg  TLS
	read func(string) ([]byte, error)
	good atomic.Pointer[tls.Config]
	// inUse describes the files from which good was made.
	inUse atomic.Pointer[loadedFiles]
	// failed: the files cannot be used at present.
	failed atomic.Bool

	mu      sync.Mutex // guards the fields below; locked while reloading
	lastErr string     // so that a lasting error is logged once

	// server is the configuration for all connections. It follows good, and is a single one because
	// it has the keys of session tickets.
	server *tls.Config
}

// loadedFiles describes the files of a configuration.
type loadedFiles struct {
	certificates []CertificateFile
	lists        []RevocationList
}

// newSecrets loads the files for the first time.
func newSecrets(name string, c TLS, read func(string) ([]byte, error)) (*secrets, error) {
	s := &secrets{name: name, cfg: c, read: read}
	s.server = &tls.Config{
		MinVersion: tls.VersionTLS12,
		GetConfigForClient: func(hello *tls.ClientHelloInfo) (*tls.Config, error) {
			if c, ok := hello.Conn.(*pacedConn); ok {
				c.finishHello()
			}
			return s.good.Load(), nil
		},
	}
	return s, s.load()
}

// reload reads the files again and logs the result.
func (s *secrets) reload(log *slog.Logger) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	err := s.load()
	s.failed.Store(err != nil)
	text := ""
	if err != nil {
		text = err.Error()
	}
	switch {
	case text == s.lastErr:
	case err != nil:
		log.Error("cannot reload the certificates; the previous ones stay in use", "error", err)
	default:
		log.Info("certificates were reloaded successfully after an earlier failure")
	}
	s.lastErr = text
	return err
}

// files returns the files for load.
func (s *secrets) files() []string {
	return slices.DeleteFunc([]string{s.cfg.CertFile, s.cfg.KeyFile, s.cfg.CAFile, s.cfg.CRLFile}, func(f string) bool { return f == "" })
}

// load reads the files; on an error the former configuration stays.
func (s *secrets) load() error {
	c, files, err := s.parse()
	if err != nil {
		return err
	}
	s.inUse.Store(files)
	s.good.Store(c)
	return nil
}

// parse makes a configuration from the files as they are now. It reads each file once.
func (s *secrets) parse() (*tls.Config, *loadedFiles, error) {
	contents := map[string][]byte{}
	attempt := &secrets{name: s.name, cfg: s.cfg, read: func(path string) (content []byte, err error) {
		content = contents[path]
		if content == nil {
			content, err = s.read(path)
			contents[path] = content
		}
		return content, err
	}}
	c := &tls.Config{MinVersion: tls.VersionTLS12, CurvePreferences: s.cfg.Curves}
	for _, step := range []func(*tls.Config) error{attempt.versions, attempt.ciphers, attempt.certificate} {
		if err := step(c); err != nil {
			return nil, nil, err
		}
	}
	lists, err := attempt.clients(c)
	if err != nil {
		return nil, nil, err
	}
	files := []CertificateFile{{s.cfg.CertFile, contents[s.cfg.CertFile]}}
	if s.cfg.CAFile != "" {
		files = append(files, CertificateFile{s.cfg.CAFile, contents[s.cfg.CAFile]})
	}
	return c, &loadedFiles{files, lists}, nil
}

// fail names the option that an error is about.
func (s *secrets) fail(option string, err error) error {
	return fmt.Errorf("%s.%s: %w", s.name, option, err)
}

// versions sets the range of protocol versions.
func (s *secrets) versions(c *tls.Config) error {
	c.MinVersion, c.MaxVersion = tls.VersionTLS12, tls.VersionTLS13
	if len(s.cfg.Versions) == 0 {
		return nil
	}
	known := map[string]uint16{"tlsv1.2": tls.VersionTLS12, "tlsv1.3": tls.VersionTLS13}
	c.MinVersion, c.MaxVersion = tls.VersionTLS13, tls.VersionTLS12
	for _, v := range s.cfg.Versions {
		n, ok := known[v]
		if !ok {
			return s.fail("tls_version", fmt.Errorf("%q is not supported; use tlsv1.2 or tlsv1.3: %w", v, ErrConfig))
		}
		c.MinVersion, c.MaxVersion = min(c.MinVersion, n), max(c.MaxVersion, n)
	}
	return nil
}

// ciphers sets the TLS 1.2 suites; those of 1.3 cannot be chosen in Go.
func (s *secrets) ciphers(c *tls.Config) error {
	selection, err := cipherlist.Select(s.cfg.Ciphers)
	if err != nil {
		return s.fail("ciphers", fmt.Errorf("%w: %w", err, ErrConfig))
	}
	c.CipherSuites = selection.IDs
	return nil
}

// clients sets how client certificates are verified, and returns the revocation lists.
func (s *secrets) clients(c *tls.Config) (lists []RevocationList, err error) {
	if s.cfg.CAFile == "" {
		if s.cfg.RequireCertificate {
			return nil, s.fail("cafile", fmt.Errorf("a CA file must be set when require_certificate is on: %w", ErrConfig))
		}
		if s.cfg.CRLFile != "" {
			lists = []RevocationList{{Path: s.cfg.CRLFile, IsUnused: true}}
		}
		return lists, nil
	}
	data, err := s.read(s.cfg.CAFile)
	if err != nil {
		return nil, s.fail("cafile", err)
	}
	cas, err := textfile.Certificates(data)
	if err != nil {
		return nil, s.fail("cafile", fmt.Errorf("%s: %w", s.cfg.CAFile, err))
	}
	c.ClientCAs = x509.NewCertPool()
	for _, ca := range cas {
		c.ClientCAs.AddCert(ca)
	}
	if s.cfg.RequireCertificate {
		c.ClientAuth = tls.RequireAndVerifyClientCert
	} else if s.cfg.RequestCertificate {
		c.ClientAuth = tls.VerifyClientCertIfGiven
	}
	var revoked revocations
	if s.cfg.CRLFile != "" {
		data, err = s.read(s.cfg.CRLFile)
		if err != nil {
			return nil, s.fail("crlfile", err)
		}
		revoked, lists, err = parseCRL(s.cfg.CRLFile, data, cas)
		if err != nil {
			return nil, s.fail("crlfile", fmt.Errorf("%s: %w", s.cfg.CRLFile, err))
		}
	}
	for i := range lists {
		lists[i].IsUnused = c.ClientAuth == tls.NoClientCert
	}
	depth := s.cfg.Depth
	// Called for resumed sessions too, unlike VerifyPeerCertificate.
	c.VerifyConnection = func(cs tls.ConnectionState) error { return verifyChains(cs.VerifiedChains, revoked, depth) }
	return lists, nil
}

// certificate reads the server's own certificate and key.
func (s *secrets) certificate(c *tls.Config) error {
	certs, err := s.read(s.cfg.CertFile)
	if err != nil {
		return s.fail("certfile", err)
	}
	chain, err := textfile.Certificates(certs)
	if err != nil {
		return s.fail("certfile", fmt.Errorf("%s: %w", s.cfg.CertFile, err))
	}
	data, err := s.read(s.cfg.KeyFile)
	if err != nil {
		return s.fail("keyfile", err)
	}
	key, err := textfile.PrivateKey(data, s.cfg.KeyPassword.Reveal())
	if err != nil {
		return s.fail("keyfile", fmt.Errorf("%s: %w", s.cfg.KeyFile, err))
	}
	pair, ok := textfile.KeyPair(chain, key)
	if !ok {
		return s.fail("certfile", fmt.Errorf("no certificate in %s matches the private key in %s", s.cfg.CertFile, s.cfg.KeyFile))
	}
	if s.cfg.CAFile != "" {
		authorities, err := s.read(s.cfg.CAFile)
		if err != nil {
			return s.fail("cafile", err)
		}
		textfile.CompleteChain(&pair, authorities)
	}
	c.Certificates = []tls.Certificate{pair}
	return nil
}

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

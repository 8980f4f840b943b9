package listener

import (
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"sync/atomic"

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
	// inUse has the files with certificates from which good was made.
	inUse atomic.Pointer[[]CertificateFile]
	// failed: the files cannot be used at present.
	failed atomic.Bool

	mu      sync.Mutex // guards the fields below; held while reloading
	lastErr string     // so that a lasting error is logged once

	// server is the configuration for all connections. It follows good, and is a single one because
	// it has the keys of session tickets.
	server *tls.Config
}

// newSecrets loads the files for the first time.
func newSecrets(name string, c TLS, read func(string) ([]byte, error)) (*secrets, error) {
	s := &secrets{name: name, cfg: c, read: read}
	s.server = &tls.Config{
		MinVersion:         tls.VersionTLS12,
		GetConfigForClient: func(*tls.ClientHelloInfo) (*tls.Config, error) { return s.good.Load(), nil },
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
	s.inUse.Store(&files)
	s.good.Store(c)
	return nil
}

// parse makes a configuration from the files as they are now. It reads each file once, and also returns those with certificates.
func (s *secrets) parse() (*tls.Config, []CertificateFile, error) {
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
	for _, step := range []func(*tls.Config) error{attempt.versions, attempt.ciphers, attempt.certificate, attempt.clients} {
		if err := step(c); err != nil {
			return nil, nil, err
		}
	}
	files := []CertificateFile{{s.cfg.CertFile, contents[s.cfg.CertFile]}}
	if s.cfg.CAFile != "" {
		files = append(files, CertificateFile{s.cfg.CAFile, contents[s.cfg.CAFile]})
	}
	return c, files, nil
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

// ciphers sets the TLS 1.2 suites; those of 1.3 cannot be chosen in Go. Lists that are
// recommended for servers also have suites that Go does not offer: they are left out.
func (s *secrets) ciphers(c *tls.Config) error {
	for _, name := range s.cfg.Ciphers {
		if id, ok := suiteOf(tls.CipherSuites(), name); ok {
			c.CipherSuites = append(c.CipherSuites, id)
			continue
		}
		_, insecure := suiteOf(tls.InsecureCipherSuites(), name)
		if upper := strings.ToUpper(name); !insecure && !strings.HasPrefix(upper, "DHE-") && !strings.HasPrefix(upper, "TLS_DHE_") {
			return s.fail("ciphers", fmt.Errorf("unknown cipher suite %q; use names such as ECDHE-RSA-AES128-GCM-SHA256: %w", name, ErrConfig))
		}
	}
	if len(s.cfg.Ciphers) > 0 && len(c.CipherSuites) == 0 {
		return s.fail("ciphers", fmt.Errorf("none of the listed cipher suites is supported; include one with ECDHE and either GCM or CHACHA20: %w", ErrConfig))
	}
	return nil
}

// suiteOf looks up a suite by its name in OpenSSL or in IANA's list.
func suiteOf(suites []*tls.CipherSuite, name string) (uint16, bool) {
	i := slices.IndexFunc(suites, func(cs *tls.CipherSuite) bool {
		return strings.EqualFold(name, cs.Name) || strings.EqualFold(name, opensslName(cs.Name))
	})
	if i < 0 {
		return 0, false
	}
	return suites[i].ID, true
}

// opensslName turns TLS_ECDHE_RSA_WITH_AES_128_GCM_SHA256 into
// ECDHE-RSA-AES128-GCM-SHA256.
func opensslName(iana string) string {
	s := strings.TrimPrefix(iana, "TLS_")
	s = strings.NewReplacer("_WITH_", "-", "AES_", "AES", "CHACHA20_POLY1305_SHA256", "CHACHA20-POLY1305", "_", "-").Replace(s)
	return s
}

// clients sets how client certificates are verified.
func (s *secrets) clients(c *tls.Config) error {
	if s.cfg.CAFile == "" {
		if s.cfg.RequireCertificate {
			return s.fail("cafile", fmt.Errorf("a CA file must be set when require_certificate is on: %w", ErrConfig))
		}
		return nil
	}
	data, err := s.read(s.cfg.CAFile)
	if err != nil {
		return s.fail("cafile", err)
	}
	cas, err := textfile.Certificates(data)
	if err != nil {
		return s.fail("cafile", fmt.Errorf("%s: %w", s.cfg.CAFile, err))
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
			return s.fail("crlfile", err)
		}
		revoked, err = parseCRL(data, cas)
		if err != nil {
			return s.fail("crlfile", fmt.Errorf("%s: %w", s.cfg.CRLFile, err))
		}
	}
	depth := s.cfg.Depth
	// Called for resumed sessions too, unlike VerifyPeerCertificate.
	c.VerifyConnection = func(cs tls.ConnectionState) error { return verifyChains(cs.VerifiedChains, revoked, depth) }
	return nil
}

// revocations are the (issuer, serial number) pairs that CRLs name.
type revocations map[[2]string]struct{}

// has reports whether a certificate was revoked.
func (r revocations) has(c *x509.Certificate) bool {
	_, ok := r[[2]string{string(c.RawIssuer), c.SerialNumber.String()}]
	return ok
}

// parseCRL reads revocation lists, each signed by one of the CAs.
func parseCRL(data []byte, cas []*x509.Certificate) (revocations, error) {
	blocks, err := textfile.Blocks(data)
	if err != nil {
		return nil, err
	}
	var lists [][]byte
	for _, b := range blocks {
		if b.Type == "X509 CRL" {
			lists = append(lists, b.Bytes)
		}
	}
	if len(lists) == 0 {
		lists = [][]byte{data}
	}
	out := revocations{}
	for _, der := range lists {
		list, err := x509.ParseRevocationList(der)
		if err != nil {
			return nil, err
		}
		if !slices.ContainsFunc(cas, func(ca *x509.Certificate) bool { return list.CheckSignatureFrom(ca) == nil }) {
			return nil, errors.New("revocation list is not signed by a CA in cafile")
		}
		for _, e := range list.RevokedCertificateEntries {
			out[[2]string{string(list.RawIssuer), e.SerialNumber.String()}] = struct{}{}
		}
	}
	return out, nil
}

// verifyChains returns an error unless one of the chains is short enough and free of revoked
// certificates. Without chains no client certificate was required.
func verifyChains(chains [][]*x509.Certificate, revoked revocations, depth int) error {
	if len(chains) == 0 {
		return nil
	}
	err := fmt.Errorf("client certificate has more than %d intermediate certificates (the listener option depth sets this limit)", depth)
	for _, chain := range chains {
		if depth >= 0 && len(chain)-2 > depth {
			continue
		}
		if !slices.ContainsFunc(chain, revoked.has) {
			return nil
		}
		err = errors.New("client certificate is revoked")
	}
	return err
}

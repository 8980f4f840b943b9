package listener

import (
	"crypto/tls"
	"fmt"

	"github.com/mqadmin/mqadmin/internal/base/textfile"
)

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

package broker

import (
	"crypto/tls"
	"crypto/x509"
	"errors"
	"os"

	"github.com/mqadmin/mqadmin/internal/admin"
	"github.com/mqadmin/mqadmin/internal/cluster/peer"
	"github.com/mqadmin/mqadmin/internal/config"
	"github.com/mqadmin/mqadmin/internal/engine/listener"
	"github.com/mqadmin/mqadmin/internal/observe/metrics"
)

// otherSecrets are the certificates that belong to no listener for clients:
// those of the cluster port and of the admin listener. They are read again as
// those of listeners are.
type otherSecrets struct {
	name string // as in the settings
	*listener.Secrets
}

// openSecrets reads them for the first time.
func (b *Broker) openSecrets(name string, t listener.TLS) (*listener.Secrets, error) {
	s, err := listener.OpenSecrets(name, t, os.ReadFile)
	if err != nil {
		return nil, err
	}
	b.secrets = append(b.secrets, otherSecrets{name, s})
	b.metrics.Gauge("listener_tls_error", "The value is 1 while the certificate files of a listener cannot be loaded, and 0 otherwise.", func() int64 {
		if s.Failed() {
			return 1
		}
		return 0
	}, metrics.Label{Name: "listener", Value: name})
	return s, nil
}

// peerTLS reads the certificates of listener.vmqs.*.
func (b *Broker) peerTLS(l config.Listener) (*peer.TLS, error) {
	s, err := b.openSecrets("listener."+l.Type+"."+l.Name, peerFiles(l))
	if err != nil {
		return nil, err
	}
	return newPeerTLS(s), nil
}

func newPeerTLS(s *listener.Secrets) *peer.TLS {
	return &peer.TLS{
		Certificate: func() (*tls.Certificate, error) { return &s.Config().Certificates[0], nil },
		CA:          func() *x509.CertPool { return s.Config().ClientCAs },
		Check:       s.Check,
	}
}

// peerFiles are the certificates of listener.vmqs.* and how they are used.
func peerFiles(l config.Listener) listener.TLS {
	return listener.TLS{
		CertFile: l.TLS.CertFile, KeyFile: l.TLS.KeyFile, CAFile: l.TLS.CAFile, CRLFile: l.TLS.CRLFile, KeyPassword: l.TLS.KeyPassword,
		RequireCertificate: true, Depth: l.TLS.Depth,
	}
}

// adminFiles are the certificates of admin.listener and how they are used.
func adminFiles(cfg *config.Config) listener.TLS {
	return listener.TLS{
		CertFile: cfg.String("admin.certfile"), KeyFile: cfg.String("admin.keyfile"), CAFile: cfg.String("admin.cafile"),
		Versions: []string{"tlsv1.3"}, Depth: -1,
	}
}

// adminTLS reads the certificates of admin.listener.
func (b *Broker) adminTLS() (*tls.Config, error) {
	s, err := b.openSecrets("admin", adminFiles(b.cfg))
	if err != nil {
		return nil, err
	}
	return admin.ServerTLS(s.Config), nil
}

// reloadSecrets reads all certificate files again. It returns the errors, logs each of them once,
// and shows their number in a gauge. Connections whose certificates are now revoked end.
func (b *Broker) reloadSecrets() error {
	errs := []error{b.listeners.Reload()}
	for _, s := range b.secrets {
		if err := s.Reload(b.log.With("listener", s.name)); err != nil {
			errs = append(errs, err)
		}
	}
	b.sessions.CloseRevoked()
	b.port.CloseRevoked()
	return errors.Join(errs...)
}

// secretFiles returns the files for reloadSecrets.
func (b *Broker) secretFiles() []string {
	out := b.listeners.Files()
	for _, s := range b.secrets {
		out = append(out, s.Files()...)
	}
	return out
}

// listSecrets returns the certificates of all ports with TLS.
func (b *Broker) listSecrets() []*listener.Secrets {
	all := b.listeners.Secrets()
	for _, s := range b.secrets {
		all = append(all, s.Secrets)
	}
	return all
}

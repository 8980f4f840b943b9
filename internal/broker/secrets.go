package broker

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"os"
	"slices"
	"sync"
	"time"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/admin"
	"github.com/mqadmin/mqadmin/internal/cluster/peer"
	"github.com/mqadmin/mqadmin/internal/config"
	"github.com/mqadmin/mqadmin/internal/engine/listener"
	"github.com/mqadmin/mqadmin/internal/engine/session"
	"github.com/mqadmin/mqadmin/internal/observe/logging"
	"github.com/mqadmin/mqadmin/internal/observe/metrics"
)

// otherSecrets are the certificates that belong to no listener for clients:
// those of the cluster port and of the admin listener. They are read again as
// those of listeners are.
type otherSecrets struct {
	name string // as in the settings
	*listener.Secrets
}

// secretSet reloads the certificates of all ports, and ends the connections whose certificates were revoked.
type secretSet struct {
	cfg     *config.Config
	log     *logging.Logger
	metrics *metrics.Registry
	others  []otherSecrets

	// These parts are created after the first certificates were read. openServices sets them.
	listeners *listener.Manager
	sessions  *session.Manager
	port      *peer.Port
}

// open reads the certificates of the cluster port or of the admin listener for the first time.
func (set *secretSet) open(name string, t listener.TLS) (*listener.Secrets, error) {
	s, err := listener.OpenSecrets(name, t, os.ReadFile)
	if err != nil {
		return nil, err
	}
	set.others = append(set.others, otherSecrets{name, s})
	set.metrics.Gauge("listener_tls_error", "The value is 1 while the certificate files of a listener cannot be loaded, and 0 otherwise.", func() int64 {
		if s.Failed() {
			return 1
		}
		return 0
	}, metrics.Label{Name: "listener", Value: name})
	return s, nil
}

// peerTLS reads the certificates of listener.vmqs.*.
func (set *secretSet) peerTLS(l config.Listener) (*peer.TLS, error) {
	s, err := set.open("listener."+l.Type+"."+l.Name, peerFiles(l))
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
func (set *secretSet) adminTLS() (*tls.Config, error) {
	s, err := set.open("admin", adminFiles(set.cfg))
	if err != nil {
		return nil, err
	}
	return admin.ServerTLS(s.Config), nil
}

// reload reads all certificate files again. It returns the errors, logs each of them once,
// and shows their number in a gauge. Connections whose certificates are now revoked end.
func (set *secretSet) reload() error {
	errs := []error{set.listeners.Reload()}
	for _, s := range set.others {
		if err := s.Reload(set.log.With("listener", s.name)); err != nil {
			errs = append(errs, err)
		}
	}
	set.sessions.CloseRevoked()
	set.port.CloseRevoked()
	return errors.Join(errs...)
}

// listFiles returns the files for reload.
func (set *secretSet) listFiles() []string {
	out := set.listeners.Files()
	for _, s := range set.others {
		out = append(out, s.Files()...)
	}
	return out
}

// list returns the certificates of all ports with TLS.
func (set *secretSet) list() []*listener.Secrets {
	all := set.listeners.Secrets()
	for _, s := range set.others {
		all = append(all, s.Secrets)
	}
	return all
}

// refreshRevoked reads certificates and revocation lists again at the interval
// of crl_refresh_interval, until ctx ends.
func (set *secretSet) refreshRevoked(ctx context.Context) {
	interval := set.cfg.Duration("crl_refresh_interval")
	if interval <= 0 || interval == config.Never {
		return
	}
	tick := time.NewTicker(interval)
	defer tick.Stop()
	for {
		select {
		case <-tick.C:
		case <-ctx.Done():
			return
		}
		_ = set.reload() // logged, and shown by a gauge
	}
}

const (
	// maxValidity caps the metric, which then also has a harmless value on a node without certificates.
	maxValidity = 365 * 24 * time.Hour
	// certificateInterval limits how often the metric parses the files, because a CA bundle is large.
	certificateInterval = time.Minute
)

// measureCertificates registers the metric for the certificates that "tls show" lists.
func (set *secretSet) measureCertificates() {
	var mu sync.Mutex // guards the variables below
	var files []string
	var certificates []*pb.Certificate
	var readAt time.Time
	set.metrics.Gauge("tls_certificate_seconds_left", "Seconds until the first of this node's certificates expires, including CA certificates. "+
		"The value is at most one year, which is also the value without certificates.", func() int64 {
		mu.Lock()
		defer mu.Unlock()
		if current := slices.Sorted(slices.Values(set.listFiles())); !slices.Equal(current, files) || time.Since(readAt) > certificateInterval {
			files, readAt = current, time.Now()
			certificates = admin.TLSService{Secrets: set.list}.ListInUse()
		}
		left := maxValidity
		for _, c := range certificates {
			left = min(left, time.Until(c.GetNotAfter().AsTime()))
		}
		return int64(left / time.Second)
	})
}

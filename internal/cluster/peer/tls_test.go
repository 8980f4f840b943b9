package peer

import (
	"crypto/tls"
	"crypto/x509"
	"errors"
	"testing"

	"github.com/mqadmin/mqadmin/internal/test/kit/certtest"
	"github.com/mqadmin/mqadmin/internal/test/kit/poll"
)

func TestRefusedCertificateIsCounted(t *testing.T) {
	ours, theirs := certtest.NewCA(), certtest.NewCA()
	two, addr := tcpPort(t, 2, func(cfg *testConfig) { cfg.TLS = nodeTLS(ours) })
	one, _ := tcpPort(t, 1, func(cfg *testConfig) { cfg.TLS = &TLS{Certificate: nodeTLS(theirs).Certificate, CA: ours.Pool} })
	if _, err := one.dialNode(t.Context(), KindGRPC, addr, 2, false); err == nil {
		t.Fatal("the certificate was accepted")
	}
	poll.Until(t, "the refusal is counted", func() bool { return counted(two, "cluster_peer_refused", reason("certificate")) == 1 })
}

func TestCertificates(t *testing.T) {
	ours, theirs := certtest.NewCA(), certtest.NewCA()
	for i, c := range []struct {
		dialer *TLS
		secret Secret
		want   error
	}{
		{nodeTLS(ours), testSecret(), nil},
		{nodeTLS(theirs), testSecret(), ErrCertificate},
		{nil, testSecret(), ErrCertificate},
		{&TLS{Certificate: nodeTLS(theirs).Certificate, CA: ours.Pool}, testSecret(), ErrCertificate},
		{nodeTLS(ours), NewSecret("another"), ErrCookie},
	} {
		two, addr := tcpPort(t, 2, func(cfg *testConfig) { cfg.TLS = nodeTLS(ours) })
		one, _ := tcpPort(t, 1, func(cfg *testConfig) { cfg.TLS, cfg.Secret = c.dialer, c.secret })
		conn, err := one.dialNode(t.Context(), KindGRPC, addr, 2, false)
		if !errors.Is(err, c.want) {
			t.Errorf("case %d: %v", i, err)
		}
		if err == nil {
			conn.Close()
		}
		two.Close()
	}
	if _, err := New(Config{Dial: tcpDial, TLS: &TLS{CA: ours.Pool}}); err == nil {
		t.Error("a CA without a certificate was accepted")
	}
}

// nodeTLS returns the TLS settings of a node that trusts ca. Its certificate names no host.
func nodeTLS(ca *certtest.CA) *TLS {
	cert := ca.Issue("", certtest.Hosts()).TLS()
	return &TLS{Certificate: func() (*tls.Certificate, error) { return &cert, nil }, CA: ca.Pool}
}

func TestRevocationClosesConnections(t *testing.T) {
	ca := certtest.NewCA()
	_, addr := tcpPort(t, 2, func(cfg *testConfig) { cfg.TLS = nodeTLS(ca) })
	var verdict error
	own := nodeTLS(ca)
	own.Check = func([][]*x509.Certificate) error { return verdict }
	one, _ := tcpPort(t, 1, func(cfg *testConfig) { cfg.TLS = own })
	c, err := one.dialNode(t.Context(), KindGRPC, addr, 2, false)
	if err != nil {
		t.Fatal(err)
	}
	own.CA = certtest.NewCA().Pool
	if one.CloseRevoked(); c.ctx.Err() != nil {
		t.Error("a new CA has closed the connection")
	}
	verdict = errors.New("revoked")
	if one.CloseRevoked(); c.ctx.Err() == nil {
		t.Error("the connection is still open")
	}
}

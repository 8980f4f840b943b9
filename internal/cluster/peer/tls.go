package peer

import (
	"cmp"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"errors"
	"fmt"
	"maps"
	"math/big"
	"net"
	"slices"
	"time"
)

// newSelfSigned returns a certificate for this process; its key never leaves memory. No node
// verifies the certificate, because the proof of the cookie covers the TLS session.
func newSelfSigned() (tls.Certificate, error) {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		return tls.Certificate{}, fmt.Errorf("generating a key: %w", err)
	}
	template := &x509.Certificate{
		SerialNumber: big.NewInt(1),
		Subject:      pkix.Name{CommonName: "mqadmin cluster port"},
		NotBefore:    time.Unix(0, 0),
		NotAfter:     time.Date(9999, 12, 31, 23, 59, 59, 0, time.UTC), // RFC 5280 §4.1.2.5: no end
	}
	der, err := x509.CreateCertificate(rand.Reader, template, template, &key.PublicKey, key)
	if err != nil {
		return tls.Certificate{}, fmt.Errorf("generating a certificate: %w", err)
	}
	return tls.Certificate{Certificate: [][]byte{der}, PrivateKey: key}, nil
}

// tlsConfigs returns the configurations for accepted and for dialled connections. TLS sessions are
// never resumed, so that each connection has a complete handshake.
func tlsConfigs(c *TLS) (server, client *tls.Config, err error) {
	base := tls.Config{MinVersion: tls.VersionTLS13, SessionTicketsDisabled: true, DynamicRecordSizingDisabled: true}
	server, client = base.Clone(), base.Clone()
	client.InsecureSkipVerify = true // replaced by VerifyConnection below, or by the cookie's proof
	if c == nil {
		cert, err := newSelfSigned()
		if err != nil {
			return nil, nil, err
		}
		server.Certificates = []tls.Certificate{cert}
		return server, client, nil
	}
	if c.Certificate == nil || c.CA == nil {
		return nil, nil, errors.New("cluster port: a certificate and a CA must be configured together")
	}
	server.GetCertificate = func(*tls.ClientHelloInfo) (*tls.Certificate, error) { return c.Certificate() }
	server.ClientAuth = tls.RequireAnyClientCert // VerifyConnection checks it, against the current CA
	server.VerifyConnection = func(s tls.ConnectionState) error {
		return c.verifyChain(s.PeerCertificates, x509.ExtKeyUsageClientAuth)
	}
	client.GetClientCertificate = func(*tls.CertificateRequestInfo) (*tls.Certificate, error) { return c.Certificate() }
	client.VerifyConnection = func(s tls.ConnectionState) error {
		return c.verifyChain(s.PeerCertificates, x509.ExtKeyUsageServerAuth)
	}
	return server, client, nil
}

// CheckOwn returns why nodes with the same CA would refuse the certificate of this node, in either direction.
func (c *TLS) CheckOwn() error {
	own, err := c.Certificate()
	if err != nil {
		return err
	}
	chain, err := x509.ParseCertificates(slices.Concat(own.Certificate...))
	if err != nil {
		return err
	}
	return cmp.Or(c.verifyChain(chain, x509.ExtKeyUsageServerAuth), c.verifyChain(chain, x509.ExtKeyUsageClientAuth))
}

// verifyChain verifies the certificate chain of the other node, without its host name: node ids
// identify nodes, and their addresses may change.
func (c *TLS) verifyChain(chain []*x509.Certificate, use x509.ExtKeyUsage) error {
	if len(chain) == 0 {
		return ErrCertificate
	}
	chains, err := c.buildChains(chain, use)
	if err == nil && c.Check != nil {
		err = c.Check(chains)
	}
	if err != nil {
		return fmt.Errorf("%w: %w", ErrCertificate, err)
	}
	return nil
}

// buildChains returns the paths from the first certificate to a CA.
func (c *TLS) buildChains(sent []*x509.Certificate, use x509.ExtKeyUsage) ([][]*x509.Certificate, error) {
	inter := x509.NewCertPool()
	for _, c := range sent[1:] {
		inter.AddCert(c)
	}
	return sent[0].Verify(x509.VerifyOptions{Roots: c.CA(), Intermediates: inter, KeyUsages: []x509.ExtKeyUsage{use}})
}

// CloseRevoked closes the connections whose certificates TLS.Check refuses by now.
func (p *Port) CloseRevoked() {
	t := p.cfg.TLS
	if t == nil || t.Check == nil {
		return
	}
	p.mu.Lock()
	conns := slices.Collect(maps.Keys(p.conns))
	p.mu.Unlock()
	for _, c := range conns {
		sent := c.Conn.(*tls.Conn).ConnectionState().PeerCertificates
		chains, err := t.buildChains(sent, x509.ExtKeyUsageAny)
		if err != nil { // an expiry or a new CA alone must not split the cluster
			chains = [][]*x509.Certificate{sent[:1]}
		}
		if err := t.Check(chains); err != nil {
			p.log.Warn("closing a connection to another node", "address", c.peer.Address, "reason", err)
			c.abort()
		}
	}
}

// isRemoteAlert reports whether the other node ended TLS with an alert. In TLS 1.3 a server
// refuses a client certificate in this way after the client has completed its handshake.
func isRemoteAlert(err error) bool {
	var op *net.OpError
	return errors.As(err, &op) && op.Op == "remote error"
}

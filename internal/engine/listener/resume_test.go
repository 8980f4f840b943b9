package listener

import (
	"crypto/tls"
	"net"
	"testing"

	"github.com/mqadmin/mqadmin/internal/test/kit/certtest"
)

// TestTLSReconnectResumes: a returning client needs no second full handshake, and keeps its
// identity. A certificate that was revoked since, or whose CA has changed, is not valid any more.
func TestTLSReconnectResumes(t *testing.T) {
	for _, typ := range []Type{SSL, WSS} {
		for name, version := range map[string]uint16{"TLS 1.2": tls.VersionTLS12, "TLS 1.3": tls.VersionTLS13} {
			t.Run(string(typ)+" "+name, func(t *testing.T) {
				f, o, a := secure(t)
				cert := a.Issue("alice")
				f.set("crl", a.CRL())
				o.CAFile, o.CRLFile, o.RequireCertificate, o.UseIdentityAsUsername = "ca", "crl", true, true
				e := newEcho()
				m, addr := start(t, Options{Serve: e.serve, ReadFile: f.read}, Config{Key: Key{typ, "s"}, TLS: o})
				client := trust(a, cert)
				client.MinVersion, client.MaxVersion = version, version
				client.ClientSessionCache = tls.NewLRUClientSessionCache(1)
				connect := func() (resumed bool) {
					t.Helper()
					c := dialTLS(t, addr, client.Clone())
					conn := net.Conn(c)
					if typ == WSS {
						conn = dialWS(t, "ws://"+addr+"/mqtt", c)
					}
					roundTrip(t, conn) // reads the ticket, too
					if i := <-e.infos; i.Identity != "alice" || i.Certificate == nil {
						t.Errorf("%+v", i)
					}
					c.Close()
					return c.ConnectionState().DidResume
				}
				if connect() {
					t.Error("the first connection resumes a session")
				}
				if !connect() {
					t.Error("the second connection needs a full handshake")
				}
				if err := m.Reload(); err != nil {
					t.Fatal(err)
				}
				if !connect() {
					t.Error("reading the same certificates again ends all sessions")
				}
				refused := func(why string) {
					t.Helper()
					c := dialTLS(t, addr, client.Clone())
					_, _ = c.Write([]byte("hello")) // in TLS 1.3 only the answer has the error
					if _, err := c.Read(make([]byte, 1)); err == nil {
						t.Errorf("served, though %s", why)
					}
				}
				f.set("crl", a.CRL(cert))
				if err := m.Reload(); err != nil {
					t.Fatal(err)
				}
				refused("the certificate is revoked")
				other := certtest.NewCA()
				f.set("ca", other.PEM)
				f.set("crl", other.CRL())
				if err := m.Reload(); err != nil {
					t.Fatal(err)
				}
				refused("its CA is trusted no more")
			})
		}
	}
}

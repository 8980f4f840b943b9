package broker

import (
	"crypto/tls"
	"crypto/x509"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/config"
	"github.com/mqadmin/mqadmin/internal/test/kit/certtest"
)

// The certificates of the admin listener are read again as those of listeners
// are: a new one is served, a broken file leaves the former one.
func TestAdminCertificatesAreReadAgain(t *testing.T) {
	a, dir := certtest.NewCA(), t.TempDir()
	first := a.Issue("one")
	cert, key := first.FilesIn(t, dir, "broker")
	b := testBroker(t, t.TempDir(), "admin.certfile = "+cert, "admin.keyfile = "+key, "admin.cafile = "+a.File(t))
	defer b.close()
	server, err := b.secrets.adminTLS()
	if err != nil {
		t.Fatal(err)
	}
	served := func() []byte {
		c, err := server.GetConfigForClient(nil)
		if err != nil || c.ClientAuth != tls.VerifyClientCertIfGiven || c.MinVersion != tls.VersionTLS13 || c.NextProtos[0] != "h2" {
			t.Fatalf("%+v, %v", c, err)
		}
		return c.Certificates[0].Certificate[0]
	}
	if string(served()) != string(first.X509.Raw) {
		t.Error("another certificate is served than that of the file")
	}
	second := a.Issue("two")
	second.FilesIn(t, dir, "broker")
	if err := b.secrets.reload(); err != nil || string(served()) != string(second.X509.Raw) {
		t.Errorf("the new certificate is not served: %v", err)
	}
	if err := os.WriteFile(cert, []byte("nonsense"), 0o600); err != nil {
		t.Fatal(err)
	}
	if err := b.secrets.reload(); err == nil || !strings.Contains(err.Error(), "admin.certfile") || string(served()) != string(second.X509.Raw) {
		t.Errorf("a broken file: %v", err)
	}
	resp, err := b.adminConfig(nil).Certificates.ReloadCertificates(t.Context(), &pb.ReloadCertificatesRequest{})
	failures := resp.GetFailures()
	if err != nil || len(failures) != 1 || failures[0].GetFile() != "admin.certfile" {
		t.Error(failures, err)
	}
}

// A renewal that forgets the key leaves the former certificate in use. The list must show that one, and the failure.
func TestCertificatesInUseAreListed(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		a := certtest.NewCA()
		cert, key := a.Issue("", certtest.Hosts("former")).Files(t)
		b := testBroker(t, t.TempDir(), "admin.certfile = "+cert, "admin.keyfile = "+key)
		defer b.close()
		if _, err := b.secrets.adminTLS(); err != nil {
			t.Fatal(err)
		}
		expect := func(when, name string, failures int) {
			t.Helper()
			resp, err := b.adminConfig(nil).Certificates.ShowCertificates(t.Context(), &pb.ShowCertificatesRequest{})
			list, failed := resp.GetCertificates(), resp.GetFailures()
			if err != nil || len(list) != 1 || list[0].GetSan()[0] != name || len(failed) != failures {
				t.Errorf("%s: certificates %v, failures %v, %v", when, list, failed, err)
			}
		}
		newCert, newKey := a.Issue("", certtest.Hosts("renewed")).Files(t)
		for _, step := range []struct {
			from, to, inUse string
			failures        int
		}{{newCert, cert, "former", 1}, {newKey, key, "renewed", 0}, {key, key + ".moved", "renewed", 1}} {
			if err := os.Rename(step.from, step.to); err != nil {
				t.Fatal(err)
			}
			if step.failures > 0 {
				expect("before a reload of "+step.to, step.inUse, step.failures)
			}
			_ = b.secrets.reload()
			expect("after a reload of "+step.to, step.inUse, step.failures)
		}
	})
}

// listener.vmqs.*.crlfile: a node with a revoked certificate is refused as soon as the list has it.
func TestRevokedNodesAreRefused(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		a, dir := certtest.NewCA(), t.TempDir()
		own := a.Issue("node")
		cert, key := own.FilesIn(t, dir, "broker")
		crl := filepath.Join(dir, "crl.pem")
		list := func(revoked ...*certtest.Certificate) {
			writeFile(t, crl, string(a.CRL(revoked...)))
		}
		list()
		b := testBroker(t, t.TempDir())
		defer b.close()
		p, err := b.secrets.peerTLS(config.Listener{Type: "vmqs", Name: "a", TLS: &config.TLS{CertFile: cert, KeyFile: key, CAFile: a.File(t), CRLFile: crl}})
		if err != nil {
			t.Fatal(err)
		}
		chains := [][]*x509.Certificate{{own.X509, a.X509}}
		if err := p.Check(chains); err != nil {
			t.Error(err)
		}
		list(own)
		if err := b.secrets.reload(); err != nil {
			t.Fatal(err)
		}
		if err := p.Check(chains); err == nil || !strings.Contains(err.Error(), "revoked") {
			t.Error(err)
		}
		if _, err := own.X509.Verify(x509.VerifyOptions{Roots: p.CA(), KeyUsages: []x509.ExtKeyUsage{x509.ExtKeyUsageClientAuth}}); err != nil {
			t.Error(err)
		}
	})
}

func TestListenerSendsIntermediatesOfCAFile(t *testing.T) {
	root := certtest.NewCA()
	middle := root.NewIntermediate("middle")
	cert, key := middle.Issue("broker", certtest.Hosts("broker")).Files(t)
	bundle := slices.Concat(root.PEM, certtest.NewCA().PEM, middle.PEM)
	b := serveBroker(t, "listener.ssl.a = 127.0.0.1:0", "listener.ssl.certfile = "+cert, "listener.ssl.keyfile = "+key,
		"listener.ssl.cafile = "+tempFile(t, "ca.pem", string(bundle)))
	conn, err := tls.Dial("tcp", addressOf(t, b, "listener.ssl.a"), &tls.Config{RootCAs: root.Pool(), ServerName: "broker"})
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	if n := len(conn.ConnectionState().PeerCertificates); n != 2 {
		t.Errorf("the listener sent %d certificates, want its own and the intermediate", n)
	}
}

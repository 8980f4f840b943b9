package broker

import (
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/mqadmin/mqadmin/internal/config"
)

// keyPair writes a certificate of the authority and its key to dir.
func (a *authority) keyPair(dir, name string) (certFile, keyFile string, c tls.Certificate) {
	a.t.Helper()
	cert, key := a.sign(&x509.Certificate{DNSNames: []string{name}, ExtKeyUsage: []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth, x509.ExtKeyUsageClientAuth}})
	der, err := x509.MarshalPKCS8PrivateKey(key)
	if err != nil {
		a.t.Fatal(err)
	}
	certFile, keyFile = filepath.Join(dir, "cert.pem"), filepath.Join(dir, "key.pem")
	writeFile(a.t, certFile, string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: cert.Raw})))
	writeFile(a.t, keyFile, string(pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: der})))
	return certFile, keyFile, tls.Certificate{Certificate: [][]byte{cert.Raw}, Leaf: cert}
}

// The certificates of the admin listener are read again as those of listeners
// are: a new one is served, a broken file leaves the former one.
func TestAdminCertificatesAreReadAgain(t *testing.T) {
	a, dir := newAuthority(t), t.TempDir()
	cert, key, first := a.keyPair(dir, "one")
	b := testBroker(t, t.TempDir(), "admin.certfile = "+cert, "admin.keyfile = "+key, "admin.cafile = "+a.file("CERTIFICATE", a.cert.Raw))
	defer b.close()
	server, err := b.adminTLS()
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
	if string(served()) != string(first.Certificate[0]) {
		t.Error("another certificate is served than that of the file")
	}
	_, _, second := a.keyPair(dir, "two")
	if err := b.reloadSecrets(); err != nil || string(served()) != string(second.Certificate[0]) {
		t.Errorf("the new certificate is not served: %v", err)
	}
	if err := os.WriteFile(cert, []byte("nonsense"), 0o600); err != nil {
		t.Fatal(err)
	}
	if err := b.reloadSecrets(); err == nil || !strings.Contains(err.Error(), "admin.certfile") || string(served()) != string(second.Certificate[0]) {
		t.Errorf("a broken file: %v", err)
	}
	_, failures, err := b.adminConfig(nil).Certificates.Reload(t.Context(), false)
	if err != nil || len(failures) != 1 || failures[0].GetFile() != "admin.certfile" {
		t.Error(failures, err)
	}
}

// A renewal that forgets the key leaves the former certificate in use. The list must show that one, and the failure.
func TestCertificatesInUseAreListed(t *testing.T) {
	a, dir := newAuthority(t), t.TempDir()
	cert, key, _ := a.keyPair(dir, "former")
	b := testBroker(t, t.TempDir(), "admin.certfile = "+cert, "admin.keyfile = "+key)
	defer b.close()
	if _, err := b.adminTLS(); err != nil {
		t.Fatal(err)
	}
	expect := func(when, name string, failures int) {
		t.Helper()
		list, failed, err := b.adminConfig(nil).Certificates.List(t.Context())
		if err != nil || len(list) != 1 || list[0].GetSan()[0] != name || len(failed) != failures {
			t.Errorf("%s: certificates %v, failures %v, %v", when, list, failed, err)
		}
	}
	newCert, newKey, _ := a.keyPair(t.TempDir(), "renewed")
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
		_ = b.reloadSecrets()
		expect("after a reload of "+step.to, step.inUse, step.failures)
	}
}

// listener.vmqs.*.crlfile: a node with a revoked certificate is refused as soon as the list has it.
func TestRevokedNodesAreRefused(t *testing.T) {
	a, dir := newAuthority(t), t.TempDir()
	cert, key, own := a.keyPair(dir, "node")
	crl := filepath.Join(dir, "crl.pem")
	list := func(revoked ...tls.Certificate) {
		writeFile(t, crl, string(pem.EncodeToMemory(&pem.Block{Type: "X509 CRL", Bytes: a.revoke(revoked...)})))
	}
	list()
	b := testBroker(t, t.TempDir())
	defer b.close()
	p, err := b.peerTLS(config.Listener{Type: "vmqs", Name: "a", TLS: &config.TLS{CertFile: cert, KeyFile: key, CAFile: a.file("CERTIFICATE", a.cert.Raw), CRLFile: crl}})
	if err != nil {
		t.Fatal(err)
	}
	chains := [][]*x509.Certificate{{own.Leaf, a.cert}}
	if err := p.Check(chains); err != nil {
		t.Error(err)
	}
	list(own)
	if err := b.reloadSecrets(); err != nil {
		t.Fatal(err)
	}
	if err := p.Check(chains); err == nil || !strings.Contains(err.Error(), "revoked") {
		t.Error(err)
	}
	if _, err := own.Leaf.Verify(x509.VerifyOptions{Roots: p.CA(), KeyUsages: []x509.ExtKeyUsage{x509.ExtKeyUsageClientAuth}}); err != nil {
		t.Error(err)
	}
}

func TestListenerSendsIntermediatesOfCAFile(t *testing.T) {
	root := newAuthority(t)
	middle := *root
	middle.cert, middle.key = root.sign(&x509.Certificate{
		Subject: pkix.Name{CommonName: "middle"}, IsCA: true, BasicConstraintsValid: true, KeyUsage: x509.KeyUsageCertSign,
	})
	cert, key, _ := middle.keyPair(t.TempDir(), "broker")
	var bundle []byte
	for _, c := range []*x509.Certificate{root.cert, newAuthority(t).cert, middle.cert} {
		bundle = append(bundle, pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: c.Raw})...)
	}
	b := serveBroker(t, "listener.ssl.a = 127.0.0.1:0", "listener.ssl.certfile = "+cert, "listener.ssl.keyfile = "+key,
		"listener.ssl.cafile = "+tempFile(t, "ca.pem", string(bundle)))
	roots := x509.NewCertPool()
	roots.AddCert(root.cert)
	conn, err := tls.Dial("tcp", addressOf(t, b, "listener.ssl.a"), &tls.Config{RootCAs: roots, ServerName: "broker"})
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	if n := len(conn.ConnectionState().PeerCertificates); n != 2 {
		t.Errorf("the listener sent %d certificates, want its own and the intermediate", n)
	}
}

package advice

import (
	"crypto/tls"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/mqadmin/mqadmin/internal/admin/finding"
	"github.com/mqadmin/mqadmin/internal/broker"
	"github.com/mqadmin/mqadmin/internal/mqtt/packet"
	"github.com/mqadmin/mqadmin/internal/plugin/authfile"
	"github.com/mqadmin/mqadmin/internal/test/kit/brokertest"
	"github.com/mqadmin/mqadmin/internal/test/kit/certtest"
	"github.com/mqadmin/mqadmin/internal/test/kit/idptest"
	"github.com/mqadmin/mqadmin/internal/test/kit/machine"
	"github.com/mqadmin/mqadmin/internal/test/kit/mqtttest"
)

const (
	day = 24 * time.Hour
	// hostJobs is the number of jobs that wait on a host.
	hostJobs = 3
)

// host is a broker on real sockets and disks, which watches its files. It has a TLS listener with the files broker.crt and
// broker.key, the user ann with the password "secret" in the file passwd, the file acl, and the group billing with waiting jobs.
type host struct {
	*operator
	broker       *broker.Broker
	dir, address string
	// certificate is the content of broker.crt.
	certificate *certtest.Certificate
	provider    *idptest.Provider // nil unless the row asks for one
}

func runOnHost(t *testing.T, r row) {
	var provider *idptest.Provider
	if r.hasProvider {
		provider = idptest.Start(t)
		r.settings = map[string]string{"oidc.issuer": provider.URL, "listener.http.default.http_modules": "[console]"}
	}
	h := startHost(t, r.settings)
	h.kind, h.provider = r.kind, provider
	r.runReal(h)
	h.expectGone()
	h.expectQuiet(finding.GroupNoMembers)
	g, err := h.inspectGroup()
	if h.check(err); g.GetWaiting() != hostJobs {
		h.fail("%d of %d jobs are left", g.GetWaiting(), hostJobs)
	}
	h.await("a client logs in with the new files", func() error { return h.logIn("secret") })
}

func startHost(t *testing.T, settings map[string]string) *host {
	dir, err := os.MkdirTemp("", "advice") //nolint:usetesting // the path of a socket must be short
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = os.RemoveAll(dir) })
	h := &host{dir: dir, operator: &operator{
		t: t, socket: filepath.Join(dir, "run", "admin.sock"), pause: 100 * time.Millisecond, limit: 2 * time.Minute,
		onPause: func() {}, describe: func() string { return "" },
	}}
	h.address, err = machine.FreeAddress()
	h.check(err)
	hash, err := authfile.HashPassword([]byte("secret"))
	h.check(err)
	h.writeFile("passwd", "ann:"+hash+"\n")
	h.writeFile("acl", "topic #\n")
	h.renewCertificate(365 * day)
	h.writeFile("broker.conf", fmt.Sprintf(`data_dir = %[1]s/data
run_dir = %[1]s/run
log_dir = %[1]s/log
log.console = off
listener.tcp.default = 127.0.0.1:0
listener.vmq.clustering = 127.0.0.1:0
listener.http.default = 127.0.0.1:0
listener.ssl.default = %[2]s
listener.ssl.default.certfile = %[1]s/broker.crt
listener.ssl.default.keyfile = %[1]s/broker.key
vmq_passwd.password_file = %[1]s/passwd
vmq_acl.acl_file = %[1]s/acl
`, dir, h.address))
	h.broker = brokertest.StartBroker(t, brokertest.File(filepath.Join(dir, "broker.conf"), settings))
	h.run("mqadmin group add name=billing topic=jobs/#")
	for range hostJobs {
		h.run("mqadmin pub topic=jobs/a message=job --qos 2")
	}
	return h
}

// writeFile replaces a file in one step.
func (h *host) writeFile(name, content string) {
	h.t.Helper()
	path := filepath.Join(h.dir, name)
	h.check(os.WriteFile(path+".new", []byte(content), 0o600))
	h.check(os.Rename(path+".new", path))
}

// writeCertificate replaces broker.crt, and returns the content for broker.key.
func (h *host) writeCertificate(validFor time.Duration) string {
	h.certificate = certtest.SelfSigned("broker", certtest.ValidFor(validFor))
	h.writeFile("broker.crt", string(h.certificate.PEM))
	return string(h.certificate.KeyPEM)
}

func (h *host) renewCertificate(validFor time.Duration) {
	h.writeFile("broker.key", h.writeCertificate(validFor))
}

// logIn connects as ann, and trusts only the present certificate.
func (h *host) logIn(password string) error {
	dialer := tls.Dialer{NetDialer: &net.Dialer{Timeout: h.limit}, Config: &tls.Config{RootCAs: h.certificate.Pool(), ServerName: "localhost"}}
	conn, err := dialer.DialContext(h.t.Context(), "tcp", h.address)
	if err != nil {
		return err
	}
	defer conn.Close()
	connect := &packet.Connect{
		Version: packet.V311, ClientID: "device", CleanStart: true, Username: "ann", HasUsername: true, Password: []byte(password), HasPassword: true,
	}
	_, err = mqtttest.New(conn, packet.V311).Connect(connect)
	return err
}

func listFileRows() []row {
	renewAfter := func(cause func(*host)) func(*host) {
		return func(h *host) {
			cause(h)
			h.find().do("Replace the file; the broker reloads it automatically", func() { h.renewCertificate(365 * day) })
		}
	}
	return []row{
		{kind: finding.CertificateExpiring, runReal: renewAfter(func(h *host) { h.renewCertificate(2 * day) })},
		{kind: finding.CertificateExpired, runReal: renewAfter(func(h *host) { h.renewCertificate(-2 * day) })},
		{kind: finding.CertificateUnreadable, runReal: renewAfter(func(h *host) { h.check(os.Remove(filepath.Join(h.dir, "broker.crt"))) })},
		{kind: finding.CertificateNotLoaded, runReal: func(h *host) {
			forgottenKey := h.writeCertificate(365 * day)
			a := h.find()
			a.look("broker.key")
			a.do("Correct the files", func() { h.writeFile("broker.key", forgottenKey) })
		}},
		{kind: finding.AuthFileInvalid, runReal: func(h *host) {
			h.writeFile("acl", "topic #\ntopik jobs/#\n")
			a := h.find()
			a.look("acl:2")
			a.do("correct the file", func() { h.writeFile("acl", "topic #\ntopic jobs/#\n") })
		}},
	}
}

package broker

import (
	"crypto/sha256"
	"crypto/tls"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/mqadmin/mqadmin/internal/mqtt/packet"
	"github.com/mqadmin/mqadmin/internal/plugin/authfile"
	"github.com/mqadmin/mqadmin/internal/test/kit/certtest"
	"github.com/mqadmin/mqadmin/internal/test/kit/poll"
)

// Files of a running broker take effect when they are written. An invalid one leaves the last valid
// content in force; the error has file and line, and a gauge is set.
func TestFilesAreReadWhenTheyChange(t *testing.T) {
	if testing.Short() {
		t.Skip("slow; not with -short")
	}
	acl, passwd := filepath.Join(t.TempDir(), "vmq.acl"), passwordFile(t, "alice", "first")
	cert, key := certtest.SelfSigned("broker").Files(t)
	writeFile(t, acl, "topic a\n")
	b := serveBroker(
		t, "allow_anonymous = off", "plugins.vmq_passwd = on", "vmq_passwd.password_file = "+passwd, "vmq_passwd.password_reload_interval = 3600",
		"plugins.vmq_acl = on", "vmq_acl.acl_file = "+acl, "vmq_acl.acl_reload_interval = 3600", "crl_refresh_interval = 0",
		"listener.ssl.s = 127.0.0.1:0", "listener.ssl.certfile = "+cert, "listener.ssl.keyfile = "+key,
	)
	tcp := addressOf(t, b, "listener.tcp.default")
	failed := func(plugin string) bool { return metric(b, "auth_file_error", "plugin="+plugin) == 1 }
	serial := func() string { return servedSerial(t, addressOf(t, b, "listener.ssl.s")) }

	c := dialClient(t, "tcp", tcp)
	if r := c.connect(5, "c", "alice", "first"); r.Failed() {
		t.Fatal(r)
	}
	replace := func(to, from string) {
		t.Helper()
		text, err := os.ReadFile(from)
		if err != nil {
			t.Fatal(err)
		}
		writeFile(t, to+".tmp", string(text))
		if err := os.Rename(to+".tmp", to); err != nil {
			t.Fatal(err)
		}
	}
	writeFile(t, acl, "topic a\ntopic b\n")
	poll.Until(t, "the new ACL", func() bool { return !c.publish("b").Failed() })
	writeFile(t, acl, "topic a\nno such line\n")
	poll.Until(t, "the gauge of the ACL", func() bool { return failed(authfile.ACLName) })
	if r := c.publish("b"); r.Failed() {
		t.Errorf("a broken ACL is in force: %s", r)
	}
	var errs []error
	for _, p := range b.plugins.all() {
		errs = append(errs, p.Reload())
	}
	if err := errors.Join(errs...); err == nil || !strings.Contains(err.Error(), acl+":2: ") {
		t.Errorf("which line is broken: %v", err)
	}
	writeFile(t, acl, "topic b\n")
	poll.Until(t, "the good ACL", func() bool { return !failed(authfile.ACLName) })
	if r := c.publish("a"); r.Failed() {
		t.Errorf("a file that may be unfinished is in force: %s", r)
	}
	for _, p := range b.plugins.all() {
		_ = p.Reload()
	}
	if r := c.publish("a"); r != packet.NotAuthorized {
		t.Errorf("an ACL that is gone is in force: %s", r)
	}

	replace(passwd, passwordFile(t, "alice", "second"))
	poll.Until(t, "the new password", func() bool { return !dialClient(t, "tcp", tcp).connect(5, "d", "alice", "second").Failed() })
	if r := dialClient(t, "tcp", tcp).connect(5, "d", "alice", "first"); r != packet.BadUserNameOrPassword {
		t.Errorf("the old password: %s", r)
	}
	writeFile(t, passwd, "alice:not a hash\n")
	poll.Until(t, "the gauge of the passwords", func() bool { return failed(authfile.PasswdName) })
	if r := dialClient(t, "tcp", tcp).connect(5, "d", "alice", "second"); r.Failed() {
		t.Errorf("a broken password file is in force: %s", r)
	}

	former := serial()
	newCert, newKey := certtest.SelfSigned("broker").Files(t)
	replace(cert, newCert) // without its key it cannot be used
	poll.Until(t, "the gauge of the certificates", func() bool { return metric(b, "listener_tls_error", "listener=ssl.s") == 1 })
	if got := serial(); got != former {
		t.Errorf("certificate %s without its key is shown", got)
	}
	replace(key, newKey)
	poll.Until(t, "the new certificate", func() bool { return metric(b, "listener_tls_error") == 0 && serial() != former })
}

// servedSerial identifies the certificate that a listener shows.
func servedSerial(t *testing.T, address string) string {
	t.Helper()
	c, err := tls.Dial("tcp", address, &tls.Config{InsecureSkipVerify: true})
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	return fmt.Sprintf("%x", sha256.Sum256(c.ConnectionState().PeerCertificates[0].Raw))
}

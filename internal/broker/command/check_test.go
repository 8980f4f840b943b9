package command

import (
	"bytes"
	"context"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/mqadmin/mqadmin/internal/admin/admintest"
)

// chkconfig refuses what the start refuses, in the same words, and the start has made
// nothing by then.
func TestChkconfigRefusesWhatTheStartRefuses(t *testing.T) {
	dir := t.TempDir()
	ca := admintest.New(t)
	cert, key := ca.Issue("a", "")
	_, foreign := ca.Issue("b", "")
	ssl := "listener.ssl.a = 127.0.0.1:0\nlistener.ssl.a.certfile = " + cert + "\nlistener.ssl.a.keyfile = "
	admin := "admin.listener = 127.0.0.1:0\nadmin.certfile = " + cert + "\nadmin.keyfile = "
	for text, want := range map[string]string{
		ssl + foreign: "belongs to the private key",
		ssl + key + "\nlistener.ssl.a.ciphers = NOPE":                "listener.ssl.a.ciphers",
		ssl + key + "\nlistener.ssl.a.use_identity_as_username = on": "needs require_certificate",
		ssl + key + "\nlistener.ssl.a.cafile = " + key:               "listener.ssl.a.cafile",
		admin + foreign:                                           "admin.certfile: no certificate",
		"listener.vmq.clustering = 0.0.0.0:0":                     "set distributed_cookie",
		"cluster.announced_address = 0.0.0.0:44053":               "cluster.announced_address",
		"listener.tcp.a = 0.0.0.0:7\nlistener.ws.b = 127.0.0.1:7": "both listen on port 7",
	} {
		file, data := filepath.Join(dir, "broker.conf"), filepath.Join(dir, "data")
		if err := os.WriteFile(file, []byte("plugins.vmq_acl = off\nplugins.vmq_passwd = off\n"+text+"\n"), 0o600); err != nil {
			t.Fatal(err)
		}
		said := map[string]string{}
		for _, command := range []string{"chkconfig", "console"} {
			var out, errs bytes.Buffer
			ctx, cancel := context.WithTimeout(t.Context(), 5*time.Second) // should it serve
			code := Main(ctx, []string{"broker", command, "--config", file, "--data-dir", data, "--run-dir", data, "--log-dir", data}, Stdio{Out: &out, Err: &errs})
			cancel()
			if code != exitConfig || out.Len() > 0 {
				t.Errorf("%s: %s: exit code %d, %s", text, command, code, out.String())
			}
			said[command] = errs.String()
		}
		if said["chkconfig"] != said["console"] || !strings.Contains(said["console"], want) {
			t.Errorf("%s: chkconfig says %q, the start %q", text, said["chkconfig"], said["console"])
		}
		if _, err := os.Stat(data); err == nil {
			t.Errorf("%s: %s was made", text, data)
		}
	}
}

// Files of plugins that cannot be used do not keep the broker from starting, so
// chkconfig warns of them.
func TestChkconfigReadsFilesOfPlugins(t *testing.T) {
	dir := t.TempDir()
	acl, conf := filepath.Join(dir, "acl"), filepath.Join(dir, "broker.conf")
	for path, text := range map[string]string{
		acl: "tpic a\n", conf: "vmq_acl.acl_file = " + acl + "\nvmq_passwd.password_file = " + dir + "/none\n",
	} {
		if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	var out, errs bytes.Buffer
	code := Main(t.Context(), []string{"broker", "chkconfig", "--config", conf}, Stdio{Out: &out, Err: &errs})
	if code != 0 || !strings.Contains(errs.String(), "warning: vmq_acl.acl_file: ") || !strings.Contains(errs.String(), "warning: vmq_passwd.password_file: ") {
		t.Errorf("exit code %d: %s%s", code, out.String(), errs.String())
	}
}

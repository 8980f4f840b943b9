package brokercmd

import (
	"bytes"
	"context"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/mqadmin/mqadmin/internal/test/kit/certtest"
)

// chkconfig refuses what the start refuses, in the same words, and the start has made
// nothing by then.
func TestChkconfigRefusesWhatTheStartRefuses(t *testing.T) {
	dir := t.TempDir()
	ca := certtest.NewCA()
	cert, key := ca.Issue("a").Files(t)
	_, foreign := ca.Issue("b").Files(t)
	ssl := "listener.ssl.a = 127.0.0.1:0\nlistener.ssl.a.certfile = " + cert + "\nlistener.ssl.a.keyfile = "
	admin := "admin.listener = 127.0.0.1:0\nadmin.certfile = " + cert + "\nadmin.keyfile = "
	const bridge = "plugins.vmq_bridge = on\nvmq_bridge.tcp.far = 127.0.0.1:1\n"
	const postgres = "plugins.vmq_diversity = on\nvmq_diversity.auth_postgres.enabled = on\nvmq_diversity.postgres.ssl = on\n"
	for text, want := range map[string]string{
		ssl + foreign: "matches the private key",
		ssl + key + "\nlistener.ssl.a.ciphers = NOPE":                "listener.ssl.a.ciphers",
		ssl + key + "\nlistener.ssl.a.use_identity_as_username = on": "needs require_certificate",
		ssl + key + "\nlistener.ssl.a.cafile = " + key:               "listener.ssl.a.cafile",
		admin + foreign:                                           "admin.certfile: no certificate",
		"listener.vmq.clustering = 0.0.0.0:0":                     "set distributed_cookie",
		"cluster.announced_address = 0.0.0.0:44053":               "cluster.announced_address",
		"listener.tcp.a = 0.0.0.0:7\nlistener.ws.b = 127.0.0.1:7": "both listen on port 7",

		"admin.socket = /" + strings.Repeat("a", 110):                                     "is too long",
		"listener.tcp.a = local:/" + strings.Repeat("a", 110) + ":0":                      "is too long",
		"admin.socket.group = no-such-group":                                              "admin.socket.group",
		"message_store.directory = " + cert:                                               "is not a directory",
		"log.error.file = " + cert + "/log/error.log":                                     "is not a directory",
		"log.error.file = " + dir:                                                         "is a directory",
		"plugins.vmq_webhooks = on\nvmq_webhooks.cafile = " + dir + "/none":               "plugin vmq_webhooks",
		bridge + "vmq_bridge.tcp.far.topic.1 = a/* sideways":                              "vmq_bridge.tcp.far",
		bridge + "listener.tcp.a = 127.0.0.1:0\nlistener.tcp.a.auth_plugins = vmq_bridge": "does not authenticate",
		postgres + "vmq_diversity.postgres.cafile = " + dir + "/none":                     "vmq_diversity.postgres",
	} {
		file, data := filepath.Join(dir, "broker.conf"), filepath.Join(dir, "data")
		if err := os.WriteFile(file, []byte("plugins.vmq_acl = off\nplugins.vmq_passwd = off\n"+text+"\n"), 0o600); err != nil {
			t.Fatal(err)
		}
		said := map[string]string{}
		for _, command := range []string{"chkconfig", "console"} {
			var out, errs bytes.Buffer
			ctx, cancel := context.WithTimeout(t.Context(), time.Minute) // should it serve
			code := Main(ctx, []string{"broker", command, "--config", file, "--data-dir", data, "--run-dir", data, "--log-dir", data}, Stdio{Out: &out, Err: &errs})
			cancel()
			wantCode := exitConfig
			if isPath := slices.Contains([]string{"is too long", "admin.socket.group", "is not a directory", "is a directory"}, want); isPath && command == "console" {
				wantCode = 1 // the released exit code, after which a service manager tries again
			}
			if code != wantCode || out.Len() > 0 {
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

// A file may be checked on another machine than it is meant for, so an address of that one is a warning.
func TestChkconfigWarnsOfForeignAddress(t *testing.T) {
	dir := t.TempDir()
	conf := filepath.Join(dir, "broker.conf")
	if err := os.WriteFile(conf, []byte("listener.tcp.a = 192.0.2.1:1883\nlistener.tcp.b = 127.0.0.2:1883\nlistener.ws.c = 0.0.0.0:8080\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	var out, errs bytes.Buffer
	args := []string{"broker", "chkconfig", "--config", conf, "--data-dir", dir, "--run-dir", dir, "--log-dir", dir}
	code := Main(t.Context(), args, Stdio{Out: &out, Err: &errs})
	if code != 0 || strings.Count(errs.String(), "would fail") != 1 || !strings.Contains(errs.String(), "on this machine: listener.tcp.a") {
		t.Errorf("exit code %d: %s%s", code, out.String(), errs.String())
	}
}

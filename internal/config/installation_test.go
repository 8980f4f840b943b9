package config

import (
	"os"
	"path/filepath"
	"testing"
)

// checkFile reads a configuration file beside the files of s.
func (s setup) checkFile(text string) func(*testing.T) {
	return func(t *testing.T) {
		o := s.files.withStat()
		o.Environ = s.env
		c, err := Parse("/etc/vernemq/vernemq.conf", []byte(text), o)
		s.compare(t, c, err)
	}
}

func TestErlangFiles(t *testing.T) {
	args := func(text string) disk { return disk{"/etc/vernemq/vm.args": text} }
	const stock = "nodename = VerneMQ@127.0.0.1\ndistributed_cookie = vmq\n"
	for name, c := range map[string]struct {
		file string
		setup
	}{
		"name and cookie": {stock, setup{
			files:  args("## node\r\n+P 1 -name\u00a0VerneMQ@192.0.2.7 # here\r\n-setcookie\r\n 'a#$(b'\r\n-env A -1\r\n"),
			values: map[string]string{"nodename": "VerneMQ@192.0.2.7", CookieKey: "a#$(b"}, warning: "no Erlang virtual machine: +P -env",
		}},
		"join": {"", setup{
			files: args(`-eval "vmq_server_cmd:node_join('VerneMQ@192.0.2.8')"`), values: map[string]string{seedsKey: "VerneMQ@192.0.2.8"},
		}},
		"other expression": {"", setup{files: args(`-eval "a:b()"`), warning: "-eval"}},
		"variable wins":    {"", setup{env: []string{"BROKER_NODENAME=a@b"}, files: args("-name c@d"), values: map[string]string{"nodename": "a@b"}}},
		"public cookie":    {"", setup{files: args("-setcookie vmq"), values: map[string]string{CookieKey: ""}, warning: "public default"}},
		"two cookies": {"distributed_cookie = a", setup{
			files: args("-setcookie b"), values: map[string]string{CookieKey: "a"}, warning: "-setcookie has no effect",
		}},
		"cookie with dash": {"", setup{files: args("-setcookie -abc"), values: map[string]string{CookieKey: "-abc"}}},
		"name without @":   {"", setup{files: args("-sname mq"), warning: "name@host"}},
		"no value":         {"", setup{files: args("-name\n+K true"), err: "vm.args:1:1: -name: expected one value"}},
		"open quote":       {"", setup{files: args("\n-setcookie 'a"), err: "vm.args:2:1: a quote is not closed"}},
		"no flag":          {"", setup{files: args("name a@b"), err: "expected a flag"}},
		"advanced.config":  {"", setup{files: disk{"/etc/vernemq/advanced.config": "[]."}, warning: "advanced.config:1: this file has no effect"}},
	} {
		t.Run(name, c.checkFile(c.file))
	}
}

func TestFilesThatVerneMQAccepts(t *testing.T) {
	const open, mountpoint = "listener.tcp.a = 0.0.0.0:1883\n", "listener.tcp.a.mountpoint"
	for text, s := range map[string]setup{
		open + "listener.tcp.b = 127.0.0.1:1883": {
			listeners: "tcp=0.0.0.0:1883 vmq=127.0.0.1:44053", warning: "listener.tcp.b is not opened",
		},
		open + "listener.tcp.b = [::]:1883":                                     {listeners: "tcp=0.0.0.0:1883 vmq=127.0.0.1:44053"},
		open + "listener.tcp.b = 0.0.0.0:1883\nlistener.tcp.b.mountpoint = b":   {warning: "listener.tcp.a is not opened"},
		open + "listener.tcp.b = 127.0.0.1:1883\nlistener.tcp.b.mountpoint = b": {err: "both listen on port 1883"},
		"listener.http.a = 127.0.0.1:8888\nlistener.http.b = 0.0.0.0:8888":      {listeners: "http=0.0.0.0:8888 vmq=127.0.0.1:44053"},
		open + "\u00a0" + mountpoint + "\u00a0=\u00a0plant\u200b\u202f# a":      {values: map[string]string{mountpoint: "plant"}},
		open + mountpoint + " = '\u00a0a'":                                      {values: map[string]string{mountpoint: "\u00a0a"}},
		open + mountpoint + " = a\u00a0b":                                       {warning: "invisible character U+00A0"},
		"listener.http.a = 127.0.0.1:8888\nhttp_modules = [vmq_web_ui]":         {warning: "unknown HTTP module vmq_web_ui"},
		"listener.ssl.tls_handshake_timeout = -2":                               {err: "expected a number"},
		"cluster.seeds = 127.0.0.1:44054, a@192.0.2.10":                         {warning: "cannot form a cluster with 192.0.2.10"},
	} {
		t.Run(text, s.checkFile(text))
	}
	for _, kind := range tlsTypes {
		key := "listener." + kind + ".a.tls_handshake_timeout"
		if d := parse(t, "listener."+kind+".tls_handshake_timeout = -1\n"+key+" = -1").Duration(key); d.Seconds() != 5 {
			t.Errorf("%s = %v", key, d)
		}
	}
}

func TestRelativePaths(t *testing.T) {
	home, work := t.TempDir(), t.TempDir()
	t.Chdir(work)
	file := filepath.Join(home, "etc", "vernemq.conf")
	for path, text := range map[string]string{
		file: "vmq_acl.acl_file = ./etc/vmq.acl\nvmq_passwd.password_file = users\nvmq_jwt.key_file = both\n" +
			"data_dir = ./data\nrun_dir = run\nlog.console.file = out/console.log\nlog.error.file = ./log/error.log\n",
		filepath.Join(home, "etc", "vmq.acl"): "", filepath.Join(home, "both"): "", "users": "", "both": "", "out/other": "",
	} {
		if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	c, err := Load(file, Options{Flags: map[string]string{"log_dir": "logs"}})
	setup{warning: "both exist", values: map[string]string{
		"vmq_acl.acl_file": filepath.Join(home, "etc", "vmq.acl"), "log.error.file": filepath.Join(home, "log", "error.log"),
		"data_dir": filepath.Join(home, "data"), "message_store.directory": filepath.Join(home, "data", "messages"),
		"vmq_passwd.password_file": "users", "vmq_jwt.key_file": "both", "log.console.file": "out/console.log", "run_dir": "run", "log_dir": "logs",
	}}.compare(t, c, err)

	c, err = c.With("vmq_passwd.password_file", "etc/vmq.acl", false)
	setup{values: map[string]string{"vmq_passwd.password_file": filepath.Join(home, "etc", "vmq.acl")}}.compare(t, c, err)
}

func TestDataOfAnInstallation(t *testing.T) {
	const volume, earlier = "/vernemq/data/generated.configs", "/var/lib/mqadmin/meta/node.id"
	for _, c := range []struct {
		files disk
		want  string
	}{
		{disk{}, "/var/lib/mqadmin"},
		{disk{volume: ""}, "/vernemq/data/mqadmin"},
		{disk{volume: "", earlier: ""}, "/var/lib/mqadmin"},
		{disk{"/vernemq/data/mqadmin/meta": "", earlier: ""}, "/vernemq/data/mqadmin"},
	} {
		cfg, err := Parse("/vernemq/etc/vernemq.conf", nil, c.files.withStat())
		setup{values: map[string]string{"data_dir": c.want}}.compare(t, cfg, err)
	}
}

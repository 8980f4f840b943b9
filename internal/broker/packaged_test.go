package broker

import (
	"net"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/mqadmin/mqadmin/internal/config"
	"github.com/mqadmin/mqadmin/internal/engine/hook"
	"github.com/mqadmin/mqadmin/internal/observe/logging"
)

// Files in the styles of VerneMQ's packages, container images and charts start the broker
// as they are. Only directories, and the addresses that are really bound, are the test's.
func TestVerneMQFilesStart(t *testing.T) {
	if testing.Short() {
		t.Skip("slow; not with -short")
	}
	files, err := filepath.Glob("testdata/vernemq/*.conf")
	if err != nil || len(files) != 20 {
		t.Fatal(len(files), err)
	}
	for _, file := range files {
		t.Run(strings.TrimSuffix(filepath.Base(file), ".conf"), func(t *testing.T) { startsWith(t, file) })
	}
}

// startsWith starts the broker with a configuration file.
func startsWith(t *testing.T, file string) *config.Config {
	dir := t.TempDir()
	cfg, err := config.Load(file, config.Options{Flags: map[string]string{"data_dir": dir, "run_dir": dir, "log_dir": dir}})
	if err != nil {
		t.Fatal(err)
	}
	if err := CheckConfig(cfg); err != nil {
		t.Fatal(err)
	}
	log, err := logging.New(logging.Options{})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = log.Close() })
	sys := operatingSystem()
	sys.Listen = func(string, string) (net.Listener, error) { return net.Listen("tcp", "127.0.0.1:0") }
	b, err := New(Options{Config: cfg, Logger: log, System: sys})
	if err != nil {
		t.Fatal(err)
	}
	runBroker(t, b)
	if got, want := len(b.listeners.List())+len(b.clusterPorts), len(cfg.Listeners()); got != want {
		t.Errorf("%d listeners of %d", got, want)
	}
	for _, k := range pluginKinds(nil, nil) {
		attached := slices.ContainsFunc(b.hooks.Plugins(), func(p hook.PluginInfo) bool { return p.Name == k.Name })
		if k.Hooks != nil && attached != cfg.Flag("plugins."+k.Name) {
			t.Errorf("%s is attached: %t", k.Name, attached)
		}
	}
	for _, w := range cfg.Warnings() {
		if strings.Contains(w.Key, "vmq_webhooks") || strings.Contains(w.Key, "vmq_diversity") {
			t.Error(w)
		}
	}
	return cfg
}

// The files that the first tutorial gives for two hosts start the broker, and one host serves
// while the other is down.
func TestTutorialFilesStart(t *testing.T) {
	page, err := os.ReadFile("../../docs/getting-started/first-cluster.md")
	if err != nil {
		t.Fatal(err)
	}
	files := regexp.MustCompile("(?s)<!-- file: [^\n]*/broker.conf -->\n```ini\n(.*?)```").FindAllSubmatch(page, -1)
	if len(files) != 2 {
		t.Fatalf("the tutorial has %d files", len(files))
	}
	for _, f := range files {
		path := filepath.Join(t.TempDir(), "broker.conf")
		if err := os.WriteFile(path, f[1], 0o600); err != nil {
			t.Fatal(err)
		}
		cfg := startsWith(t, path)
		for _, what := range []string{"register", "publish", "subscribe", "unsubscribe"} {
			if key := "allow_" + what + "_during_netsplit"; !cfg.Flag(key) {
				t.Errorf("%s is off in\n%s", key, f[1])
			}
		}
	}
}

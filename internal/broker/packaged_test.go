package broker

import (
	"net"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/mqadmin/mqadmin/internal/broker/setup"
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
	sys := operatingSystem()
	sys.Listen = func(string, string) (net.Listener, error) { return net.Listen("tcp", "127.0.0.1:0") }
	b := newBroker(t, logging.Options{}, Options{Config: cfg, System: sys})
	runBroker(t, b)
	if got, want := len(b.listeners.List())+len(b.clusterPorts), len(cfg.Listeners()); got != want {
		t.Errorf("%d listeners of %d", got, want)
	}
	for _, k := range pluginKinds(pluginDeps{}) {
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

// The files of "broker init" are valid, also for IPv6 and names. Only in a pair does one node serve while the other is down.
func TestInitFilesAreValid(t *testing.T) {
	hosts := []setup.Host{"192.168.100.123", "2001:db8::1", "mqtt.example.com"}
	for size := 1; size <= len(hosts); size++ {
		dir := setup.Dir(t.TempDir())
		if _, err := dir.Create(hosts[:size], setup.Certificates{Lifetime: time.Hour}, setup.Options{}); err != nil {
			t.Fatal(err)
		}
		cfg, err := config.Load(dir.Path(string(hosts[size-1]), setup.ConfFile), config.Options{Flags: map[string]string{"data_dir": t.TempDir()}})
		if err != nil {
			t.Fatal(err)
		}
		if err := checkSettings(cfg, nil); err != nil || len(cfg.Warnings()) > 0 {
			t.Errorf("%d hosts: %v, warnings %v", size, err, cfg.Warnings())
		}
		for _, key := range setup.NetsplitSettings() {
			if cfg.Flag(key) != (size == 2) {
				t.Errorf("%d hosts: %s = %v", size, key, cfg.Flag(key))
			}
		}
	}
}

package config

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"
)

func TestOnlyExistingFilesResendOnOpenConnections(t *testing.T) {
	if got := parse(t, "allow_anonymous = on").Duration("retry_interval"); got != 20*time.Second {
		t.Errorf("a file without retry_interval has %v, want 20s", got)
	}
	for variable, want := range map[string]time.Duration{"HOME=/": 0, "BROKER_RETRY_INTERVAL=7": 7 * time.Second} {
		c, err := Default(Options{Environ: []string{variable}})
		if err != nil {
			t.Fatal(err)
		}
		if got := c.Duration("retry_interval"); got != want {
			t.Errorf("without a file and with %s, retry_interval is %v, want %v", variable, got, want)
		}
	}
}

func TestMountedFileKeepsItsMeaning(t *testing.T) {
	home := t.TempDir()
	os.Mkdir(filepath.Join(home, "etc"), 0o700)
	os.WriteFile(filepath.Join(home, "etc", "vernemq.conf"), []byte("allow_anonymous = on\n"), 0o600)
	c, err := Parse("broker.conf", []byte("max_offline_messages = auto\nretry_interval = 0\ncontainer.vernemq_dir = '"+home+"'\n"), Options{})
	if err != nil || c.IsAuto("max_offline_messages") || c.Duration("retry_interval") != 20*time.Second {
		t.Errorf("a value of the image applies; error: %v", err)
	}
}

func TestShippedFilesAgree(t *testing.T) {
	for _, name := range []string{
		"internal/broker/setup/broker.conf.tmpl", "scripts/image/files/broker.conf", "scripts/packages/files/broker.conf",
		"scripts/packages/files/vernemq.conf", "docs/getting-started/second-node.conf",
	} {
		text, err := os.ReadFile("../../" + name)
		for key, value := range listShippedValues() {
			if !strings.Contains(string(text), "\n"+key+" = "+value+"\n") {
				t.Errorf("%s does not set %s to %s; error: %v", name, key, value, err)
			}
		}
	}
}

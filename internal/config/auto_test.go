package config

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestAutoLimits(t *testing.T) {
	for text, want := range map[string]bool{
		"": false, "max_offline_messages = -1": false, "max_offline_messages = auto": true,
		"max_offline_messages = auto\nmessage_store.reserved_space = 0": false,
	} {
		c, err := Parse("broker.conf", []byte(text), Options{})
		if err != nil || c.IsAuto(ReservedSpace) != want || c.IsAuto("max_online_messages") {
			t.Errorf("%q: want an automatic reserve: %v; error: %v", text, want, err)
		}
	}
	c, err := Default(Options{Environ: []string{"BROKER_MAX_OFFLINE_MESSAGES=7"}})
	if err != nil || !c.IsAuto("max_online_messages") || c.QueueLimit("max_online_messages") != 1000 || c.QueueLimit("max_offline_messages") != 7 {
		t.Errorf("wrong limits without a file; error: %v", err)
	}
}

func TestMountedFileKeepsItsLimits(t *testing.T) {
	home := t.TempDir()
	os.Mkdir(filepath.Join(home, "etc"), 0o700)
	os.WriteFile(filepath.Join(home, "etc", "vernemq.conf"), []byte("allow_anonymous = on\n"), 0o600)
	c, err := Parse("broker.conf", []byte("max_offline_messages = auto\ncontainer.vernemq_dir = '"+home+"'\n"), Options{})
	if err != nil || c.IsAuto("max_offline_messages") {
		t.Errorf("the limit of the image applies; error: %v", err)
	}
}

func TestShippedFilesFollowTheDisk(t *testing.T) {
	for _, name := range []string{
		"internal/broker/setup/broker.conf.tmpl", "scripts/image/files/broker.conf", "scripts/packages/files/broker.conf",
		"scripts/packages/files/vernemq.conf", "docs/getting-started/second-node.conf",
	} {
		text, err := os.ReadFile("../../" + name)
		for _, key := range ListAutoKeys() {
			if !strings.Contains(string(text), "\n"+key+" = auto") {
				t.Errorf("%s does not set %s to auto; error: %v", name, key, err)
			}
		}
	}
}

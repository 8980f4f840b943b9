package config

import (
	"strings"
	"testing"
)

// Mistakes in the settings of tokens prevent the start, also the rest of a value behind an unquoted
// #.
func TestTokenSettingsAreChecked(t *testing.T) {
	for line, ok := range map[string]bool{
		"vmq_jwt.jwks_url = https://id.example.com/keys": true,
		"vmq_jwt.jwks_url = id.example.com/keys":         false,
		"vmq_jwt.jwks_url = file:///etc/keys":            false,
		"vmq_jwt.publish = a/+/%{b}":                     true,
		"vmq_jwt.publish = 'a/#, $share/b/c/#,%u/%c'":    true,
		"vmq_jwt.publish = \"\"":                         true,
		"vmq_jwt.publish = a/#":                          false,
		"online_only_topics = 'a/+, b/#'":                true,
		"online_only_topics = a/%{b}":                    false,
		"vmq_jwt.publish = 'a/#/b'":                      false,
		"vmq_jwt.subscribe = 'a/b#'":                     false,
		"vmq_jwt.subscribe = a/x%{b}":                    false,
		"vmq_jwt.subscribe = a/%{}":                      false,
		"vmq_jwt.subscribe = a,,b":                       false,
		"vmq_jwt.leeway = -1":                            false,
		"vmq_jwt.max_patterns = 0":                       false,
		"vmq_jwt.secret_encoding = latin":                false,
	} {
		_, err := Parse("test.conf", []byte("plugins.vmq_jwt = on\n"+line+"\n"), Options{})
		key, _, _ := strings.Cut(line, " ")
		if (err == nil) != ok || err != nil && !strings.Contains(err.Error(), "test.conf:2:") || err != nil && !strings.Contains(err.Error(), key) {
			t.Errorf("%s: %v", line, err)
		}
	}
}

// Every setting of the plugins that decide about clients does something, or has nothing to
// do here.
func TestPluginSettingsWork(t *testing.T) {
	for _, key := range Keys() {
		s, _ := Lookup(key)
		for _, plugin := range []string{"vmq_passwd", "vmq_acl", "vmq_jwt", "vmq_diversity", "vmq_bcrypt", "vmq_webhooks"} {
			if (strings.HasPrefix(key, plugin+".") || key == "plugins."+plugin) && s.Status == Refused {
				t.Errorf("%s: %s: %s", key, s.Status, s.Reason)
			}
		}
	}
}

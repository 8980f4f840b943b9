package config

import (
	"strings"
	"testing"
)

func TestAmbiguousUnitGetsAWarning(t *testing.T) {
	for line, want := range map[string]string{
		"persistent_client_expiration = 30m": "write 120w for that, or 1800s for minutes",
		"max_last_will_delay = 1m":           "means 4 weeks",
		"default_retained_expiry = 1m":       "write 60s for that, or 4w for months",
		"default_message_expiry = 6m":        "means 360 seconds",
		"persistent_client_expiration = 4w":  "",
		"default_message_expiry = 30m":       "",
		"default_message_expiry = 1m30s":     "",
		"shutdown_timeout = 1m":              "",
	} {
		var got string
		for _, w := range parse(t, line+"\n").Warnings() {
			got += w.Text
		}
		if !strings.Contains(got, want) || want == "" && got != "" {
			t.Errorf("%s: the warning is %q, want %q", line, got, want)
		}
	}
}

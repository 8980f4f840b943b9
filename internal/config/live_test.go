package config

import (
	"errors"
	"strings"
	"testing"
	"time"
)

// A setting of the cluster that only a newer version knows, or a value, does not prevent the others
// from taking effect.
func TestUnknownSettingOfTheCluster(t *testing.T) {
	c, err := Parse("test.conf", nil, Options{})
	if err != nil {
		t.Fatal(err)
	}
	l := NewLive(c)
	err = l.Share(map[string]string{"a_setting_of_tomorrow": "1", "shared_subscription_policy": "a_value_of_tomorrow", "max_inflight_messages": "7"})
	if !errors.Is(err, ErrUnknown) || !strings.Contains(err.Error(), "a_setting_of_tomorrow") || !strings.Contains(err.Error(), "a_value_of_tomorrow") ||
		l.Config().Int("max_inflight_messages") != 7 {
		t.Errorf("%v, %d", err, l.Config().Int("max_inflight_messages"))
	}
}

func TestStoredSettingsKeepTheirMeaning(t *testing.T) {
	l := NewLive(parse(t, ""))
	if err := l.Share(map[string]string{"max_session_expiry": "90", "online_only_topics": "a/#,[b]"}); err != nil {
		t.Fatal(err)
	}
	if got := l.Config().Duration("max_session_expiry"); got != 90*time.Second {
		t.Errorf("max_session_expiry = %v", got)
	}
	if got := l.Config().String("online_only_topics"); got != "a/#" {
		t.Errorf("online_only_topics = %q", got)
	}
}

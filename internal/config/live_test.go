package config

import (
	"errors"
	"strings"
	"testing"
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

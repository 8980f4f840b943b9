package config

import "testing"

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

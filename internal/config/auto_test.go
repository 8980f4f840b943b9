package config

import "testing"

func TestEveryFileHasTheSameDefaults(t *testing.T) {
	withoutFile, err := Default(Options{})
	if err != nil {
		t.Fatal(err)
	}
	for name, c := range map[string]*Config{"no file": withoutFile, "an empty file": parse(t, ""), "a short file": parse(t, "allow_anonymous = on")} {
		for _, key := range []string{"max_online_messages", "max_offline_messages", ReservedSpace} {
			if !c.IsAuto(key) {
				t.Errorf("with %s, %s is %s, want auto", name, key, c.String(key))
			}
		}
		if got := c.Duration("retry_interval"); got != 0 {
			t.Errorf("with %s, retry_interval is %v, want 0", name, got)
		}
	}
}

func TestChosenLimitIsNotAuto(t *testing.T) {
	c := parse(t, "max_offline_messages = 7")
	if c.IsAuto("max_offline_messages") || c.QueueLimit("max_offline_messages") != 7 || c.QueueLimit("max_online_messages") != 1000 {
		t.Errorf("the limits are %d offline and %d online", c.QueueLimit("max_offline_messages"), c.QueueLimit("max_online_messages"))
	}
	if !c.IsAuto(ReservedSpace) {
		t.Error("a chosen limit has turned the reserve off")
	}
}

package version

import (
	"runtime/debug"
	"testing"
)

func TestString(t *testing.T) {
	if String() == "" {
		t.Error("a build without a stamp has no version at all")
	}
	defer func(old string) { Version = old }(Version)
	Version = "v1.2.3"
	if got := String(); got != "v1.2.3" {
		t.Errorf("stamped v1.2.3, got %q", got)
	}
}

func TestRecorded(t *testing.T) {
	revision := []debug.BuildSetting{{Key: "vcs", Value: "git"}, {Key: "vcs.revision", Value: "072837e0123456789"}}
	for _, c := range []struct {
		info debug.BuildInfo
		want string
	}{
		{debug.BuildInfo{Main: debug.Module{Version: "v0.1.0"}}, "v0.1.0"}, // go install …@latest
		{debug.BuildInfo{Main: debug.Module{Version: "v0.0.0-20261220070000-072837e01234"}, Settings: revision}, "072837e01234"},
		{debug.BuildInfo{Main: debug.Module{Version: "(devel)"}}, "devel"}, // no git
		{debug.BuildInfo{}, "devel"},
	} {
		if got := recorded(&c.info); got != c.want {
			t.Errorf("%+v: got %q, want %q", c.info, got, c.want)
		}
	}
}

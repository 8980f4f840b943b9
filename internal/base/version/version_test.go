package version

import (
	"regexp"
	"runtime/debug"
	"strings"
	"testing"
)

func TestString(t *testing.T) {
	if !regexp.MustCompile(`^\d+\.\d+\.\d+$`).MatchString(Release()) {
		t.Errorf("number.txt has %q; want a number such as 1.2.0 or 1.2.0-dev", number)
	}
	if got := String(); !strings.HasPrefix(got, Release()) || (got == Release()) != IsReleased() {
		t.Errorf("number.txt has %q, but a build without linker flags has the version %q", number, got)
	}
	defer func(old string) { Version = old }(Version)
	Version = "1.2.3"
	if got := String(); got != "1.2.3" {
		t.Errorf("linked with 1.2.3, got %q", got)
	}
}

func TestAddRevision(t *testing.T) {
	for _, c := range []struct{ number, module, want string }{
		{"1.2.0", "v1.2.0", "1.2.0"},
		{"1.2.0", "v0.0.0-20261220070000-abcdef012345", "1.2.0"}, // a release without its tag
		{"1.2.0-dev", "v0.0.0-20261220070000-abcdef012345", "1.2.0-dev.gabcdef01"},
		{"1.2.0-dev", "v1.1.1-0.20261220070000-abcdef012345+dirty", "1.2.0-dev.gabcdef01"},
		{"1.2.0-dev", "(devel)", "1.2.0-dev"}, // no git
	} {
		if got := addRevision(c.number, &debug.BuildInfo{Main: debug.Module{Version: c.module}}); got != c.want {
			t.Errorf("%s in module %s: got %q, want %q", c.number, c.module, got, c.want)
		}
	}
	if got := addRevision("1.2.0-dev", nil); got != "1.2.0-dev" {
		t.Errorf("without build information: got %q", got)
	}
}

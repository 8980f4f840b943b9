package main

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestUnknownToolchainIsExplained(t *testing.T) {
	for want, change := range map[string]func(*toolchain){
		"go1.99.1":      func(c *toolchain) { c.GOVERSION = "go1.99.1" },
		"windows/amd64": func(c *toolchain) { c.GOOS = "windows" },
		"module cache":  func(c *toolchain) { c.GOMODCACHE = filepath.Dir(c.GOROOT) },
		"proc.go":       func(*toolchain) {}, // the library is empty
	} {
		tools := toolchain{GOVERSION: knownRelease + ".1", GOOS: "linux", GOARCH: "amd64", GOROOT: t.TempDir(), GOMODCACHE: "cache"}
		change(&tools)
		if _, err := buildOverlay(tools); !errors.Is(err, errUnknownToolchain) || !strings.Contains(err.Error(), want) {
			t.Errorf("got the error %v, want one about %s", err, want)
		}
	}
}

func TestEditsMustMatchExactly(t *testing.T) {
	library := t.TempDir()
	path := filepath.Join(library, "a.go")
	if err := os.WriteFile(path, []byte("func (d *Door) Open() {\n}\nfunc Reopen() {\n}\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	files := overlay{}
	err := files.apply(prepend("a.go", "Open", "knock()"), library)
	if want := "func (d *Door) Open() { knock()\n}\nfunc Reopen() {\n}\n"; err != nil || files[path] != want {
		t.Errorf("got %q and %v, want %q", files[path], err, want)
	}
	for _, e := range []edit{prepend("a.go", "Close", ""), replace("a.go", "pen()", "", 1)} {
		if files.apply(e, library) == nil {
			t.Errorf("%s was applied", e.pattern)
		}
	}
}

//go:build unix

package brokercmd

import (
	"bytes"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
)

// Editing a password file leaves its owner and mode, and a link to it.
func TestPasswdKeepsOwnerAndMode(t *testing.T) {
	path := filepath.Join(t.TempDir(), "vmq.passwd")
	if err := os.WriteFile(path, nil, 0o600); err != nil {
		t.Fatal(err)
	}
	link := filepath.Join(t.TempDir(), "link")
	if err := os.Symlink(path, link); err != nil {
		t.Fatal(err)
	}
	if err := os.Chmod(path, 0o640); err != nil {
		t.Fatal(err)
	}
	owner := os.Geteuid()
	if owner == 0 {
		owner = 12345
		if err := os.Chown(path, owner, owner); err != nil {
			t.Fatal(err)
		}
	}
	var out bytes.Buffer
	if code := Main(t.Context(), []string{"broker", "passwd", link, "bob"}, Stdio{In: strings.NewReader("second\n"), Out: &out, Err: &out}); code != 0 {
		t.Fatalf("%s", &out)
	}
	info, err := os.Lstat(path)
	if err != nil {
		t.Fatal(err)
	}
	if st := info.Sys().(*syscall.Stat_t); info.Mode() != 0o640 || int(st.Uid) != owner {
		t.Errorf("mode %s, owner %d", info.Mode(), st.Uid)
	}
	if info, err := os.Lstat(link); err != nil || info.Mode()&os.ModeSymlink == 0 {
		t.Errorf("the link is %v, %v", info, err)
	}
	if text, err := os.ReadFile(path); err != nil || !strings.Contains(string(text), "bob:$7$") {
		t.Errorf("%s, %v", text, err)
	}
}

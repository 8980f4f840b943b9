package config

import (
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"testing"
)

// TestFilesWithSecretsThatOthersCanReadAreNamed: the file itself, an include, the
// file of $(<file), a private key.
func TestFilesWithSecretsThatOthersCanReadAreNamed(t *testing.T) {
	if runtime.GOOS == "windows" {
		t.Skip("files have no such modes on Windows")
	}
	const cookie = "distributed_cookie = 0123456789abcdef\n"
	for name, tc := range map[string]struct {
		files map[string]string
		open  []string // those of mode 0644; the others have 0640
		want  string   // the file that is named
	}{
		"closed":     {files: map[string]string{"broker.conf": cookie}},
		"open":       {files: map[string]string{"broker.conf": cookie}, open: []string{"broker.conf"}, want: "broker.conf"},
		"no secret":  {files: map[string]string{"broker.conf": "max_client_id_size = 50\n"}, open: []string{"broker.conf"}},
		"an include": {files: map[string]string{"broker.conf": "include more\n", "more": cookie}, open: []string{"broker.conf", "more"}, want: "more"},
		"read in place": {
			files: map[string]string{"broker.conf": "distributed_cookie = $(<c)\n", "c": "0123456789abcdef"},
			open:  []string{"broker.conf", "c"}, want: "c",
		},
		"a JWT secret": {
			files: map[string]string{"broker.conf": "plugins.vmq_jwt = on\nvmq_jwt.secret_file = DIR/jwt\n", "jwt": "secret"},
			open:  []string{"jwt"}, want: "jwt",
		},
		"in a URL": {
			files: map[string]string{"broker.conf": "plugins.vmq_jwt = on\nvmq_jwt.jwks_url = https://u:p@example.com/keys\n"},
			open:  []string{"broker.conf"}, want: "broker.conf",
		},
		"a private key": {
			files: map[string]string{"broker.conf": "admin.keyfile = DIR/key\n", "key": "-----BEGIN X-----\n-----END X-----\n"},
			open:  []string{"key"}, want: "key",
		},
	} {
		dir := t.TempDir()
		for file, text := range tc.files {
			path := filepath.Join(dir, file)
			if err := os.WriteFile(path, []byte(strings.ReplaceAll(text, "DIR", dir)), 0o640); err != nil {
				t.Fatal(err)
			}
		}
		for _, file := range tc.open {
			if err := os.Chmod(filepath.Join(dir, file), 0o644); err != nil {
				t.Fatal(err)
			}
		}
		c, err := Load(filepath.Join(dir, "broker.conf"), Options{})
		if err != nil {
			t.Fatalf("%s: %v", name, err)
		}
		var got []string
		for _, w := range c.Warnings() {
			if strings.Contains(w.Text, "can read") {
				got = append(got, w.String())
			}
		}
		want := 0
		if tc.want != "" {
			want = 1
		}
		if len(got) != want || want > 0 && !strings.HasSuffix(got[0], "(mode 0644); run: chmod o= "+filepath.Join(dir, tc.want)) ||
			strings.Contains(strings.Join(got, ""), "0123456789") {
			t.Errorf("%s: %q", name, got)
		}
	}
}

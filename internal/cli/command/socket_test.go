//go:build unix

package command

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestWhichSocketIsMeant(t *testing.T) {
	for name, tc := range map[string]struct {
		files   []string // that exist
		foreign bool     // local belongs to another user
		want    string   // the file, or the text of the error
	}{
		"nothing":                     {want: "found no socket"},
		"a clone":                     {files: []string{"local"}, want: "local"},
		"a clone beside an installed": {files: []string{"local", "installed"}, want: "local"},
		"elsewhere":                   {files: []string{"installed"}, want: "installed"},
		"installed with its file":     {files: []string{"config", "local", "installed"}, want: "installed"},
		"installed and stopped":       {files: []string{"config", "local"}, want: "is not running"},
		"somebody's":                  {files: []string{"local"}, foreign: true, want: "another user"},
		"somebody's beside installed": {files: []string{"local", "installed"}, foreign: true, want: "installed"},
	} {
		t.Run(name, func(t *testing.T) {
			dir := t.TempDir()
			for _, file := range tc.files {
				if err := os.WriteFile(filepath.Join(dir, file), nil, 0o600); err != nil {
					t.Fatal(err)
				}
			}
			if tc.foreign {
				if os.Getuid() != 0 {
					t.Skip("only root can give a file away")
				}
				if err := os.Chown(filepath.Join(dir, "local"), 65534, 65534); err != nil {
					t.Fatal(err)
				}
			}
			got, err := places{filepath.Join(dir, "config"), filepath.Join(dir, "installed"), filepath.Join(dir, "local")}.socket()
			if err != nil {
				got = err.Error()
			}
			if filepath.Base(got) != tc.want && !strings.Contains(got, " ") || !strings.Contains(got, tc.want) {
				t.Errorf("got %q, want %q", got, tc.want)
			}
		})
	}
}

func TestHostWithoutBrokerIsToldAboutContexts(t *testing.T) {
	dir := t.TempDir()
	_, err := places{filepath.Join(dir, "config"), filepath.Join(dir, "installed"), filepath.Join(dir, "local")}.socket()
	if failure, ok := errors.AsType[*Failure](err); !ok || !strings.Contains(failure.Hint, "mqadmin context add") {
		t.Errorf("got %#v, want a hint about contexts", err)
	} else if failure.Code != ExitUnreachable || strings.Count(failure.Message, dir) != 2 {
		t.Errorf("got %#v, want both sockets in the message", err)
	}
}

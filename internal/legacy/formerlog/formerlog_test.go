package formerlog_test

import (
	"bytes"
	"encoding/json"
	"os"
	"path/filepath"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/hashicorp/raft"

	"github.com/mqadmin/mqadmin/internal/legacy/formerlog"
)

// readLog returns the entries of a log, and what Raft has noted.
func readLog(t *testing.T, dir string) ([]raft.Log, map[string][]byte) {
	t.Helper()
	l, err := formerlog.Open(dir)
	if err != nil || l == nil {
		t.Fatalf("opening %s: %v, %v", dir, l, err)
	}
	defer func() {
		if err := l.Close(); err != nil {
			t.Error(err)
		}
	}()
	var entries []raft.Log
	if err := l.Entries(func(e *raft.Log) error { entries = append(entries, *e); return nil }); err != nil {
		t.Fatalf("reading %s: %v", dir, err)
	}
	return entries, l.Stable
}

// The logs in testdata were written by release 0.1.0. Each has lost entries at both ends,
// and its votes are from term 299. The torn ones are what a crash leaves in the middle of
// the write that seals a file, before and after that release has sealed it nonetheless.
func TestLogsOf010(t *testing.T) {
	for dir, want := range map[string]string{"raft-wal": "entries.json", "bbolt": "entries.json", "torn": "torn.json", "torn-sealed": "torn.json"} {
		t.Run(dir, func(t *testing.T) {
			b, err := os.ReadFile(filepath.Join("testdata", want))
			if err != nil {
				t.Fatal(err)
			}
			var entries []raft.Log
			if err := json.Unmarshal(b, &entries); err != nil {
				t.Fatal(err)
			}
			got, stable := readLog(t, filepath.Join("testdata", dir))
			if len(got) < len(entries) || len(got) > len(entries)+1 { // the torn write may be whole or not
				t.Fatalf("%d entries, want %d", len(got), len(entries))
			}
			same := cmp.Comparer(bytes.Equal)
			if diff := cmp.Diff(entries, got[:len(entries)], same); diff != "" {
				t.Error(diff)
			}
			if want != "entries.json" {
				return
			}
			noted := map[string][]byte{"CurrentTerm": {0, 0, 0, 0, 0, 0, 1, 44}, "LastVoteTerm": {0, 0, 0, 0, 0, 0, 1, 43}, "LastVoteCand": []byte("node-1:1")}
			if diff := cmp.Diff(noted, stable); diff != "" {
				t.Error(diff)
			}
		})
	}
}

// A segment of which entries are missing is an error, not a shorter log.
func TestDamagedSegment(t *testing.T) {
	dir := filepath.Join(t.TempDir(), "log")
	if err := os.CopyFS(dir, os.DirFS(filepath.Join("testdata", "raft-wal"))); err != nil {
		t.Fatal(err)
	}
	files, err := filepath.Glob(filepath.Join(dir, "*.wal"))
	if err != nil || len(files) < 2 {
		t.Fatal(files, err)
	}
	b, err := os.ReadFile(files[0])
	if err != nil {
		t.Fatal(err)
	}
	b[len(b)/2] ^= 1
	if err := os.WriteFile(files[0], b, 0o600); err != nil {
		t.Fatal(err)
	}
	l, err := formerlog.Open(dir)
	if err != nil {
		t.Fatal(err)
	}
	if err := l.Entries(func(*raft.Log) error { return nil }); err == nil {
		t.Error("a damaged segment was read without an error")
	}
	if err := l.Close(); err != nil {
		t.Error(err)
	}
}

func TestNoLog(t *testing.T) {
	if l, err := formerlog.Open(t.TempDir()); l != nil || err != nil {
		t.Errorf("%v, %v", l, err)
	}
}

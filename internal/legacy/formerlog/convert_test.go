package formerlog_test

import (
	"errors"
	"log/slog"
	"os"
	"path/filepath"
	"syscall"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/cockroachdb/pebble/v2/vfs/errorfs"
	"github.com/hashicorp/raft"

	"github.com/mqadmin/mqadmin/internal/legacy/formerlog"
	"github.com/mqadmin/mqadmin/internal/storage/raftlog"
	"github.com/mqadmin/mqadmin/internal/test/faultfs"
)

// TestConvertLog: a log of release 0.1.0 is converted completely, wherever the first start was
// interrupted, and its files are removed.
func TestConvertLog(t *testing.T) {
	if testing.Short() {
		t.Skip("slow; not with -short")
	}
	log := slog.New(slog.DiscardHandler)
	for _, kind := range []string{"raft-wal", "bbolt"} {
		interrupted := 0
		for done, limit := false, 0; !done; limit += 9 {
			dir := t.TempDir()
			old, converted := filepath.Join(dir, "log"), filepath.Join(dir, "entries")
			if err := os.CopyFS(old, os.DirFS(filepath.Join("testdata", kind))); err != nil {
				t.Fatal(err)
			}
			writes := make(chan struct{}, limit) // one for each write that succeeds
			fs := faultfs.Wrap(vfs.Default, func(op errorfs.Op) error {
				if op.Kind.ReadOrWrite() == errorfs.OpIsWrite && op.Kind != errorfs.OpFileClose {
					select {
					case writes <- struct{}{}:
					default:
						return syscall.ENOSPC
					}
				}
				return nil
			})
			if done = formerlog.Convert(fs, old, converted, permit, log) == nil; !done {
				interrupted++
				if err := formerlog.Convert(vfs.Default, old, converted, permit, log); err != nil {
					t.Fatalf("%s, interrupted after %d writes: %v", kind, limit, err)
				}
			}
			l, err := raftlog.Open(raftlog.Config{FS: vfs.Default, Dir: converted, Logger: log})
			if err != nil {
				t.Fatal(err)
			}
			first, _ := l.FirstIndex()
			last, _ := l.LastIndex()
			term, err := l.GetUint64([]byte("CurrentTerm"))
			if err = errors.Join(err, l.GetLog(160, new(raft.Log)), l.Close()); err != nil || first != 61 || last != 160 || term != 300 {
				t.Fatalf("%s, interrupted after %d writes: entries %d to %d, term %d: %v", kind, limit, first, last, term, err)
			}
			if _, err := os.Stat(old); !errors.Is(err, os.ErrNotExist) {
				t.Fatalf("%s, interrupted after %d writes: the former log is still there: %v", kind, limit, err)
			}
		}
		if interrupted < 5 {
			t.Errorf("%s: the start was interrupted %d times", kind, interrupted)
		}
	}
}

func permit(*formerlog.Log) error { return nil }

func TestRefusedConversionChangesNothing(t *testing.T) {
	dir, refusal := t.TempDir(), errors.New("a member is too old")
	old := filepath.Join(dir, "log")
	if err := os.CopyFS(old, os.DirFS(filepath.Join("testdata", "raft-wal"))); err != nil {
		t.Fatal(err)
	}
	refuse := func(*formerlog.Log) error { return refusal }
	err := formerlog.Convert(vfs.Default, old, filepath.Join(dir, "entries"), refuse, slog.New(slog.DiscardHandler))
	if left, _ := filepath.Glob(filepath.Join(dir, "*")); !errors.Is(err, refusal) || len(left) != 1 || left[0] != old {
		t.Errorf("error %v; the directory has %q", err, left)
	}
}

func TestServersComeFromTheLatestConfiguration(t *testing.T) {
	configure := func(id raft.ServerID) raft.Configuration { return raft.Configuration{Servers: []raft.Server{{ID: id}}} }
	snaps := raft.NewInmemSnapshotStore()
	_, transport := raft.NewInmemTransport("")
	if _, err := snaps.Create(1, 10, 1, configure("snapshot"), 5, transport); err != nil {
		t.Fatal(err)
	}
	for index, want := range map[uint64]raft.ServerID{3: "snapshot", 11: "log"} {
		l := formerlog.Log{Entries: func(fn func(*raft.Log) error) error {
			return fn(&raft.Log{Index: index, Type: raft.LogConfiguration, Data: raft.EncodeConfiguration(configure("log"))})
		}}
		if got, err := l.ListServers(snaps); err != nil || len(got) != 1 || got[0].ID != want {
			t.Errorf("with an entry at %d: got %v and error %v, want the server of the %s", index, got, err, want)
		}
	}
}

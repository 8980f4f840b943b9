package meta

import (
	"errors"
	"os"
	"path/filepath"
	"syscall"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/cockroachdb/pebble/v2/vfs/errorfs"
	"github.com/hashicorp/raft"

	"github.com/mqadmin/mqadmin/internal/storage/pebbledb/faultfs"
	"github.com/mqadmin/mqadmin/internal/storage/raftlog"
)

// TestConvertLog: a log of release 0.1.0 is converted completely, wherever the first start was
// interrupted, and its files are removed.
func TestConvertLog(t *testing.T) {
	if testing.Short() {
		t.Skip("slow; not with -short")
	}
	log := newStore(Config{}).log
	for _, kind := range []string{"raft-wal", "bbolt"} {
		interrupted := 0
		for done, limit := false, 0; !done; limit += 9 {
			dir := filepath.Join(t.TempDir(), "raft")
			if err := os.CopyFS(filepath.Join(dir, formerLogDir), os.DirFS(filepath.Join("..", "..", "storage", "raftlog", "former", "testdata", kind))); err != nil {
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
			l, err := openLog(dir, raftlog.Config{FS: fs, Logger: log})
			if done = err == nil; !done {
				interrupted++
				if l, err = openLog(dir, raftlog.Config{FS: vfs.Default, Logger: log}); err != nil {
					t.Fatalf("%s, interrupted after %d writes: %v", kind, limit, err)
				}
			}
			first, _ := l.FirstIndex()
			last, _ := l.LastIndex()
			term, err := l.GetUint64([]byte("CurrentTerm"))
			if err = errors.Join(err, l.GetLog(160, new(raft.Log)), l.Close()); err != nil || first != 61 || last != 160 || term != 300 {
				t.Fatalf("%s, interrupted after %d writes: entries %d to %d, term %d: %v", kind, limit, first, last, term, err)
			}
			if info, err := os.Stat(filepath.Join(dir, formerLogDir)); err != nil || info.IsDir() {
				t.Fatalf("%s, interrupted after %d writes: the former log is still there: %v", kind, limit, err)
			}
		}
		if interrupted < 5 {
			t.Errorf("%s: the start was interrupted %d times", kind, interrupted)
		}
	}
}

package replica

import (
	"bytes"
	"errors"
	"log/slog"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/hashicorp/raft"
)

func entryData(index uint64) []byte { return bytes.Repeat([]byte{byte(index)}, maxMemoryBytes/2) }

func appendEntries(t *testing.T, l *ownerLog, from, to uint64) {
	t.Helper()
	for i := from; i <= to; i++ {
		if err := l.StoreLog(&raft.Log{Index: i, Data: entryData(i)}); err != nil {
			t.Fatal(err)
		}
	}
}

func TestLogKeepsEntriesInAFileUpToItsLimit(t *testing.T) {
	fs := vfs.NewMem()
	l := &ownerLog{fs: fs, path: "log", maxBytes: func() int64 { return 3 * maxMemoryBytes }, logger: slog.New(slog.DiscardHandler), last: 1}
	appendEntries(t, l, 2, 3)
	var e raft.Log
	if err := l.GetLog(3, &e); !errors.Is(err, raft.ErrLogNotFound) {
		t.Errorf("an entry before the first snapshot: %v", err)
	}
	if last := l.restart(); last != 3 {
		t.Errorf("the snapshot has the index %d", last)
	}
	appendEntries(t, l, 4, 9)
	l.trim(4)
	for i := uint64(5); i <= 9; i++ {
		if err := l.GetLog(i, &e); err != nil || !bytes.Equal(e.Data, entryData(i)) {
			t.Errorf("entry %d: %v", i, err)
		}
	}
	if l.memoryBytes > maxMemoryBytes || l.GetLog(4, &e) != nil || l.GetLog(3, &e) == nil {
		t.Errorf("%d bytes are in memory, or the log does not begin behind entry 4", l.memoryBytes)
	}
	appendEntries(t, l, 10, 11)
	if names, _ := fs.List(""); len(names) > 0 || l.GetLog(11, &e) == nil {
		t.Errorf("beyond its limit the log has kept entries, or the files %v", names)
	}
}

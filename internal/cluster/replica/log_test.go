package replica

import (
	"bytes"
	"encoding/binary"
	"log/slog"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/mqadmin/mqadmin/internal/storage/msgstore"
)

// commitAt returns a commit of the given size whose position is ten times its index.
func commitAt(index uint64, size int) msgstore.Changes {
	const trailer = 24
	c := bytes.Repeat([]byte{byte(index)}, size)
	binary.BigEndian.PutUint64(c[size-trailer:], 10*index)
	return c
}

func newTestLog(maxBytes int64) *changeLog {
	return &changeLog{fs: vfs.NewMem(), path: "log", maxBytes: func() int64 { return maxBytes }, logger: slog.New(slog.DiscardHandler), start: mark{index: 1}}
}

func appendCommits(l *changeLog, from, to uint64, size int) {
	for i := from; i <= to; i++ {
		l.append(commitAt(i, size))
	}
}

func TestLogKeepsEntriesInAFileUpToItsLimit(t *testing.T) {
	const size = maxMemoryBytes / 2
	l := newTestLog(3 * maxMemoryBytes)
	appendCommits(l, 2, 3, size)
	if _, _, ok := l.read(); ok {
		t.Error("the log has entries before the first snapshot")
	}
	if end := l.restart(); end != (mark{3, 30}) {
		t.Errorf("the snapshot ends at %+v", end)
	}
	appendCommits(l, 4, 9, size)
	if l.memoryBytes > maxMemoryBytes {
		t.Errorf("%d bytes are in memory", l.memoryBytes)
	}
	for i := uint64(4); i <= 9; i++ {
		after, list, ok := l.read()
		if !ok || after != (mark{i - 1, msgstore.Position(10 * (i - 1))}) || len(list) != 1 || !bytes.Equal(list[0], commitAt(i, size)) {
			t.Fatalf("entry %d: %d entries follow %+v", i, len(list), after)
		}
		if hasAll := l.trim(i); hasAll != (i == 9) {
			t.Errorf("after entry %d, trim returns %v", i, hasAll)
		}
	}
	appendCommits(l, 10, 16, size)
	names, _ := l.fs.List("")
	if _, _, ok := l.read(); ok || len(names) > 0 {
		t.Errorf("beyond its limit the log has kept entries, or the files %v", names)
	}
	if l.trim(10) {
		t.Error("a late answer has hidden that the holder needs a snapshot")
	}
	if end := l.restart(); end != (mark{16, 160}) {
		t.Errorf("the next snapshot ends at %+v", end)
	}
}

func TestRequestIsLimited(t *testing.T) {
	for size, want := range map[int]int{maxRequestBytes / 2: 2, 100: maxRequestEntries} {
		l := newTestLog(1 << 30)
		l.restart()
		appendCommits(l, 2, maxRequestEntries+3, size)
		if _, list, _ := l.read(); len(list) != want {
			t.Errorf("a request has %d entries of %d bytes, want %d", len(list), size, want)
		}
	}
}

package replica

import (
	"errors"
	"log/slog"
	"slices"
	"sync"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/mqadmin/mqadmin/internal/storage/msgstore"
)

const (
	// maxMemoryBytes limits the entries that a log keeps in memory. Further ones go to a file.
	maxMemoryBytes = 16 << 20
	// These limit a request, and so the memory that both nodes need while the holder catches up.
	maxRequestEntries = 16
	maxRequestBytes   = 4 << 20
)

// changeLog has the commits that the holder has not accepted. It does not outlive the process: the store has all changes, so a snapshot
// replaces any entry that is missing here.
type changeLog struct {
	fs       vfs.FS
	path     string // of the file
	maxBytes func() int64
	logger   *slog.Logger

	mu sync.Mutex // guards the fields below
	// start is the end of the last commit that the log no longer has. The entries follow it without gaps, and it never moves back.
	start   mark
	entries []logEntry
	// isKeeping: entries are kept. That is of use only after a snapshot that all of them follow. While it is false, entries is empty.
	isKeeping bool
	// waitingBytes is the size of all entries, and memoryBytes that of those in memory. They are equal if file is nil.
	memoryBytes, waitingBytes int64
	// file is only appended to, so fileBytes includes accepted entries until the file is deleted.
	file      vfs.File
	fileBytes int64
}

// mark is the end of a log entry. Index 1 stands for the content of the store when the log began.
type mark struct {
	index    uint64
	position msgstore.Position
}

// advance returns the end of the entries that follow m.
func (m mark) advance(list []msgstore.Changes) mark {
	if len(list) == 0 {
		return m
	}
	return mark{m.index + uint64(len(list)), list[len(list)-1].Position()}
}

type logEntry struct {
	position msgstore.Position
	size     int64
	// Either data is set, or the bytes are in the file at offset.
	data   []byte
	offset int64
}

// append adds a commit.
func (l *changeLog) append(c msgstore.Changes) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.isKeeping {
		err := l.keep(c)
		if err == nil {
			return
		}
		l.abandon(err)
	}
	l.start = mark{l.start.index + 1, c.Position()}
}

var errLogFull = errors.New("the changes that the holder lacks exceed message_store.max_copy_log")

// keep adds an entry. The caller has locked mu.
func (l *changeLog) keep(c msgstore.Changes) error {
	e := logEntry{position: c.Position(), size: int64(len(c))}
	switch {
	case len(l.entries) == 0 || l.memoryBytes+e.size <= min(maxMemoryBytes, l.maxBytes()):
		e.data = c
		l.memoryBytes += e.size
	case l.memoryBytes+l.fileBytes+e.size > l.maxBytes():
		return errLogFull
	default:
		if l.file == nil {
			file, err := l.fs.Create(l.path, vfs.WriteCategoryUnspecified)
			if err != nil {
				return err
			}
			l.file = file
		}
		if _, err := l.file.Write(slices.Clone(c)); err != nil { // a vfs.File may change the bytes
			return err
		}
		e.offset = l.fileBytes
		l.fileBytes += e.size
	}
	l.entries = append(l.entries, e)
	l.waitingBytes += e.size
	return nil
}

// read returns the oldest entries, and the mark that they follow. It returns false if the holder needs a snapshot instead.
func (l *changeLog) read() (after mark, list []msgstore.Changes, ok bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for size := int64(0); len(list) < min(len(l.entries), maxRequestEntries) && size < maxRequestBytes; {
		e := l.entries[len(list)]
		if e.data == nil {
			e.data = make([]byte, e.size)
			if _, err := l.file.ReadAt(e.data, e.offset); err != nil {
				l.abandon(err)
				break
			}
		}
		list, size = append(list, e.data), size+e.size
	}
	return l.start, list, l.isKeeping
}

// abandon stops keeping entries until the next snapshot. The caller has locked mu.
func (l *changeLog) abandon(cause error) {
	l.logger.Warn("the second copy of the message store has to be made again from the beginning", "reason", cause)
	l.dropOldest(len(l.entries))
	l.isKeeping = false
}

// restart deletes all entries and keeps the following ones. It returns the end of the log.
func (l *changeLog) restart() mark {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.dropOldest(len(l.entries))
	l.isKeeping = true
	return l.start
}

// trim deletes the entries up to index, which the holder has accepted. It reports whether the holder has all commits now.
func (l *changeLog) trim(index uint64) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	if index > l.start.index {
		l.dropOldest(int(index - l.start.index))
	}
	return l.isKeeping && len(l.entries) == 0
}

// dropOldest deletes n entries, and the file once it has none. The caller has locked mu.
func (l *changeLog) dropOldest(n int) {
	for _, e := range l.entries[:n] {
		l.memoryBytes -= int64(len(e.data))
		l.waitingBytes -= e.size
		l.start = mark{l.start.index + 1, e.position}
	}
	clear(l.entries[:n])
	l.entries = l.entries[n:]
	if l.file != nil && l.waitingBytes == l.memoryBytes {
		_ = errors.Join(l.file.Close(), l.fs.Remove(l.path)) // the next start deletes what is left
		l.file, l.fileBytes = nil, 0
	}
}

// hasAtMost reports whether the waiting entries have at most a number of bytes.
func (l *changeLog) hasAtMost(bytes int64) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.waitingBytes <= bytes
}

// isShort reports whether the holder can accept all waiting entries with one request.
func (l *changeLog) isShort() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.isKeeping && len(l.entries) <= maxRequestEntries
}

// countWaiting returns the size of the entries that the holder has not accepted.
func (l *changeLog) countWaiting() int64 {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.waitingBytes
}

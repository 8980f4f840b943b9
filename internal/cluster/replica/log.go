package replica

import (
	"errors"
	"log/slog"
	"slices"
	"sync"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/hashicorp/raft"
)

// maxMemoryBytes limits the entries that a log keeps in memory. Further ones go to a file.
const maxMemoryBytes = 16 << 20

// ownerLog is the raft.LogStore of the owner. It keeps only the entries that the holder has not accepted, and does not
// outlive the process: the store has all changes, so Raft sends a snapshot for any entry that is missing here.
type ownerLog struct {
	fs       vfs.FS
	path     string // of the file
	maxBytes func() int64
	logger   *slog.Logger

	mu      sync.Mutex // guards the fields below
	last    uint64     // index
	entries []logEntry // the newest ones, without gaps
	// isKeeping: entries are kept. That is of use only after a snapshot that all of them follow.
	isKeeping    bool
	memoryBytes  int64
	waitingBytes int64    // of all entries
	file         vfs.File // nil while all entries are in memory
	fileBytes    int64
}

type logEntry struct {
	kind raft.LogType
	size int64
	// Either data is set, or the bytes are in the file at offset.
	data   []byte
	offset int64
}

// first returns the index of entries[0]. mu is held.
func (l *ownerLog) first() uint64 { return l.last + 1 - uint64(len(l.entries)) }

// FirstIndex implements raft.LogStore.
func (l *ownerLog) FirstIndex() (uint64, error) { return 0, nil }

// LastIndex implements raft.LogStore. Raft calls it at its start, when the log is empty.
func (l *ownerLog) LastIndex() (uint64, error) { return 0, nil }

// DeleteRange implements raft.LogStore.
func (l *ownerLog) DeleteRange(_, _ uint64) error { return errUnused }

// GetLog implements raft.LogStore. For the entry before the first one it returns only the term, which is all that Raft
// needs to continue behind it. Index 1 stands for the content of the store when the log began.
func (l *ownerLog) GetLog(index uint64, out *raft.Log) error { return l.readEntry(index, out, true) }

// readEntry implements GetLog. Without mayReadFile, an entry that is in the file gets no data.
func (l *ownerLog) readEntry(index uint64, out *raft.Log, mayReadFile bool) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	if !l.isKeeping || index <= 1 || index+1 < l.first() || index > l.last {
		return raft.ErrLogNotFound
	}
	if index < l.first() {
		*out = raft.Log{Index: index, Term: term, Type: raft.LogNoop}
		return nil
	}
	e := l.entries[index-l.first()]
	if e.data == nil && e.size > 0 && mayReadFile {
		e.data = make([]byte, e.size)
		if _, err := l.file.ReadAt(e.data, e.offset); err != nil {
			l.abandon(err)
			return raft.ErrLogNotFound
		}
	}
	*out = raft.Log{Index: index, Term: term, Type: e.kind, Data: e.data}
	return nil
}

// lazyLog is the view that Raft has of the log. Raft limits a request only by the number of its entries, so the transport
// reads their data, with loadRequest.
type lazyLog struct{ *ownerLog }

// GetLog implements raft.LogStore.
func (l lazyLog) GetLog(index uint64, out *raft.Log) error { return l.readEntry(index, out, false) }

// maxRequestBytes limits the memory that both nodes need while the holder catches up.
const maxRequestBytes = 4 << 20

// loadRequest reads the data of the entries, and ends the request with the entry that reaches maxRequestBytes. Raft continues
// behind the last entry that is left in the request.
func (l *ownerLog) loadRequest(req *raft.AppendEntriesRequest) error {
	size := 0
	for i, e := range req.Entries {
		if e.Data == nil {
			if err := l.GetLog(e.Index, e); err != nil {
				return err
			}
		}
		if size += len(e.Data); size >= maxRequestBytes {
			req.Entries = slices.Delete(req.Entries, i+1, len(req.Entries))
			break
		}
	}
	return nil
}

// StoreLog implements raft.LogStore.
func (l *ownerLog) StoreLog(e *raft.Log) error { return l.StoreLogs([]*raft.Log{e}) }

// StoreLogs implements raft.LogStore. It never fails, because Raft would give up its leadership.
func (l *ownerLog) StoreLogs(list []*raft.Log) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, e := range list {
		l.last = e.Index
		if !l.isKeeping {
			continue
		}
		if err := l.keep(e); err != nil {
			l.abandon(err)
		}
	}
	return nil
}

var errLogFull = errors.New("the changes that the holder lacks exceed message_store.max_copy_log")

// keep adds an entry. mu is held.
func (l *ownerLog) keep(e *raft.Log) (err error) {
	kept := logEntry{kind: e.Type, size: int64(len(e.Data))}
	switch {
	case len(l.entries) == 0 || kept.size == 0 || l.memoryBytes+kept.size <= min(maxMemoryBytes, l.maxBytes()):
		kept.data = e.Data
		l.memoryBytes += kept.size
	case l.memoryBytes+l.fileBytes+kept.size > l.maxBytes():
		return errLogFull
	default:
		if l.file == nil {
			if l.file, err = l.fs.Create(l.path, vfs.WriteCategoryUnspecified); err != nil {
				l.file = nil
				return err
			}
		}
		if _, err := l.file.Write(slices.Clone(e.Data)); err != nil { // a vfs.File may change the bytes
			return err
		}
		kept.offset = l.fileBytes
		l.fileBytes += kept.size
	}
	l.entries = append(l.entries, kept)
	l.waitingBytes += kept.size
	return nil
}

// abandon stops keeping entries until the next snapshot. mu is held.
func (l *ownerLog) abandon(cause error) {
	l.logger.Warn("the second copy of the message store has to be made again from the beginning", "reason", cause)
	l.dropOldest(len(l.entries))
	l.isKeeping = false
}

// restart deletes all entries and keeps the following ones. It returns the last index.
func (l *ownerLog) restart() uint64 {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.dropOldest(len(l.entries))
	l.isKeeping = true
	return l.last
}

// trim deletes the entries up to index, which the holder has accepted.
func (l *ownerLog) trim(index uint64) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if index >= l.first() {
		l.dropOldest(min(int(index+1-l.first()), len(l.entries)))
	}
}

// dropOldest deletes n entries, and the file once it has none. mu is held.
func (l *ownerLog) dropOldest(n int) {
	for _, e := range l.entries[:n] {
		l.memoryBytes -= int64(len(e.data))
		l.waitingBytes -= e.size
	}
	clear(l.entries[:n])
	l.entries = l.entries[n:]
	if l.file != nil && l.waitingBytes == l.memoryBytes {
		_ = errors.Join(l.file.Close(), l.fs.Remove(l.path)) // the next start deletes what is left
		l.file, l.fileBytes = nil, 0
	}
}

// isShort reports whether the holder can accept all waiting entries with one request.
func (l *ownerLog) isShort() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.isKeeping && len(l.entries) <= maxAppendEntries
}

// Package raftlog stores the log entries and the stable store of a Raft instance in Pebble. It survives disk
// errors: a failed write returns an error, and the log then reopens its database until that succeeds. Afterwards it
// contains exactly the entries that it had confirmed to Raft, so Raft continues without a restart.
package raftlog

import (
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/hashicorp/raft"

	"github.com/mqadmin/mqadmin/internal/observe/metrics"
	"github.com/mqadmin/mqadmin/internal/storage/pebbledb"
)

// Errors of a Log.
var (
	// ErrUnavailable: the disk has failed or is full. The data of the call is not in the log, now
	// or later.
	ErrUnavailable = errors.New("raft log cannot be written")
	// ErrClosed: the log was closed, or is about to be.
	ErrClosed = errors.New("raft log is closed")
	// ErrGap: entries do not follow each other.
	ErrGap = errors.New("raft log entries are not consecutive")
	// ErrCorrupt: an entry cannot be decoded, or entries are missing.
	ErrCorrupt = errors.New("raft log is damaged")
)

// CurrentTerm is the key of the term in the stable store of Raft.
const CurrentTerm = "CurrentTerm"

// Defaults of Config.
const (
	DefaultMemTableBytes = 8 << 20
	DefaultRetryInterval = 250 * time.Millisecond

	// cacheBytes is small: Raft keeps the last entries in memory itself, and reads
	// older ones once.
	cacheBytes = 1 << 20
	// extendLog is by how much the file grows that entries are written to first.
	extendLog = 256 << 10
	// maxBackoff is how many RetryIntervals may pass between two tries.
	maxBackoff = 8
)

// Config says where a log is. Zero values mean the defaults.
type Config struct {
	// FS holds the directory; nil for the operating system's.
	FS vfs.FS
	// Dir is the log's own directory, made if absent.
	Dir string
	// MemTableBytes is how much of the log is written once, and again only if Raft
	// still needs it by then.
	MemTableBytes uint64
	// RetryInterval is the pause before the log is opened again after an error; it
	// grows while that fails.
	RetryInterval time.Duration
	Logger        *slog.Logger
	// Latency gets the duration of writes until they were on disk; may be nil.
	Latency *metrics.Histogram
}

// Lazy is the raft.Log.Extensions of a command whose effect ends with the process that proposed it. While
// this node is the only member, the command waits in memory for the next write: if the process ends before,
// the effect has ended too.
var Lazy = []byte{1}

// maxLazyBytes bounds the entries that wait in memory.
const maxLazyBytes = 256 << 10

// Log is an open log. It is a raft.LogStore, raft.StableStore and
// raft.MonotonicLogStore.
type Log struct {
	c     Config
	cache *pebble.Cache
	lock  io.Closer

	// stopped is closed by Stop.
	stopped  chan struct{}
	stopOnce sync.Once
	keeper   sync.WaitGroup

	// members is the number of members in the latest configuration, 0 while it is unknown.
	members atomic.Int32

	// writing has a token during each write; it is taken before mu. It is not a mutex, because a write takes virtual time on a
	// pebbledb.SlowFS.
	writing chan struct{}

	// mu guards the fields below. It is locked for reading during each read, so a database is
	// replaced only without readers.
	mu sync.RWMutex
	db *pebbledb.DB // nil once the log is closed
	// first and last entry, 0 in an empty log. Entries up to cut lie behind last on
	// the disk: Raft has taken them back, and they go with the next write.
	first, last, cut uint64
	// lazy are the last entries, if they are not on the disk yet. They change between beginWrite and endWrite.
	lazy      []*raft.Log
	lazyBytes int
	stable    map[string][]byte
	// back is closed when the log can be written again; nil while it can. cause is why
	// it cannot.
	back  chan struct{}
	cause error
}

// Open opens the log in c.Dir.
func Open(c Config) (*Log, error) {
	if c.FS == nil {
		c.FS = vfs.Default
	}
	if c.MemTableBytes == 0 {
		c.MemTableBytes = DefaultMemTableBytes
	}
	if c.RetryInterval == 0 {
		c.RetryInterval = DefaultRetryInterval
	}
	if c.Logger == nil {
		c.Logger = slog.New(slog.DiscardHandler)
	}
	if err := c.FS.MkdirAll(c.Dir, 0o700); err != nil {
		return nil, fmt.Errorf("opening raft log: %w", err)
	}
	lock, err := c.FS.Lock(c.FS.PathJoin(c.Dir, "LOCK"))
	if err != nil {
		return nil, fmt.Errorf("could not open raft log %s: cannot lock it (does another process use it?): %w", c.Dir, err)
	}
	l := &Log{c: c, lock: lock, cache: pebble.NewCache(cacheBytes), stopped: make(chan struct{}), writing: make(chan struct{}, 1)}
	if l.db, err = l.open(); err == nil {
		if l.first, l.last, l.stable, err = load(l.db); err == nil {
			l.keeper.Go(func() { l.keep(l.db) })
			return l, nil
		}
		err = errors.Join(err, l.db.Close())
	}
	l.cache.Unref()
	return nil, fmt.Errorf("opening raft log %s: %w", c.Dir, errors.Join(err, lock.Close()))
}

func (l *Log) open() (*pebbledb.DB, error) {
	return pebbledb.Open(l.c.Dir, pebbledb.Options{FS: l.c.FS, ExtendLog: extendLog, MemTableBytes: l.c.MemTableBytes, Cache: l.cache, Logger: l.c.Logger})
}

// Err returns why the log cannot be written at the moment, nil if it can.
func (l *Log) Err() error {
	l.mu.RLock()
	defer l.mu.RUnlock()
	if l.back == nil {
		return nil
	}
	return l.cause
}

// IsMonotonic implements raft.MonotonicLogStore: the log has no gaps, and a snapshot
// that is installed takes the place of all of it.
func (l *Log) IsMonotonic() bool { return true }

// FirstIndex implements raft.LogStore.
func (l *Log) FirstIndex() (uint64, error) {
	l.mu.RLock()
	defer l.mu.RUnlock()
	return l.first, nil
}

// LastIndex implements raft.LogStore.
func (l *Log) LastIndex() (uint64, error) {
	l.mu.RLock()
	defer l.mu.RUnlock()
	return l.last, nil
}

// GetLog implements raft.LogStore. It works while the log cannot be written.
func (l *Log) GetLog(index uint64, e *raft.Log) error {
	l.mu.RLock()
	defer l.mu.RUnlock()
	if l.db == nil {
		return ErrClosed
	}
	if index < l.first || index > l.last || l.last == 0 {
		return raft.ErrLogNotFound
	}
	if n := l.last - index; n < uint64(len(l.lazy)) {
		*e = *l.lazy[uint64(len(l.lazy))-1-n]
		return nil
	}
	v, closer, err := l.db.Get(entryKey(index))
	if err != nil {
		return fmt.Errorf("could not read entry %d of the raft log: %w", index, err)
	}
	err = decodeEntry(v, index, e)
	return errors.Join(err, closer.Close())
}

// StoreLog implements raft.LogStore.
func (l *Log) StoreLog(e *raft.Log) error { return l.StoreLogs([]*raft.Log{e}) }

// SetMembers sets the number of members, unless the log has received a configuration since it was opened.
func (l *Log) SetMembers(n int) { l.members.CompareAndSwap(0, int32(n)) }

// IsAlone reports whether this node is the only member in the latest configuration.
func (l *Log) IsAlone() bool { return l.members.Load() == 1 }

// StoreLogs implements raft.LogStore. Without an error all entries are on the disk, except for lazy ones
// at the end; with an error none is in the log.
//
// Two kinds of entries wait for a failed disk, because Raft does not undo them: it would look for
// ever for entries that replace others, and it applies a change of members even if that could not
// be stored.
func (l *Log) StoreLogs(entries []*raft.Log) error {
	if len(entries) == 0 {
		return nil
	}
	lazy, changesMembers := l.IsAlone(), false
	for _, e := range entries {
		lazy = lazy && e.Type == raft.LogCommand && len(e.Extensions) > 0
		if e.Type == raft.LogConfiguration { // counts from the next entry on
			changesMembers = true
			l.members.Store(int32(len(raft.DecodeConfiguration(e.Data).Servers)))
		}
	}
	if lazy && l.keepLazy(entries) {
		return nil
	}
	defer l.c.Latency.Since(time.Now())
	replaces, err := l.append(entries)
	if (replaces || changesMembers) && errors.Is(err, ErrUnavailable) {
		return l.insist(func() error { _, err := l.append(entries); return err })
	}
	return err
}

// keepLazy adds entries to those that wait in memory. It returns false if they have to be written.
func (l *Log) keepLazy(entries []*raft.Log) bool {
	size := 0
	for _, e := range entries {
		size += len(e.Data)
	}
	l.beginWrite()
	defer l.endWrite()
	l.mu.Lock()
	defer l.mu.Unlock()
	isReplacing := l.cut > l.last // otherwise the entries that Raft has taken back would return after a crash
	if l.db == nil || l.last == 0 || isReplacing || entries[0].Index != l.last+1 || l.lazyBytes+size > maxLazyBytes {
		return false
	}
	l.lazy, l.lazyBytes, l.last = append(l.lazy, entries...), l.lazyBytes+size, l.last+uint64(len(entries))
	return true
}

// append writes entries behind the last one, and the lazy ones before them. replaces: they replace other
// entries.
func (l *Log) append(entries []*raft.Log) (replaces bool, err error) {
	l.beginWrite()
	defer l.endWrite()
	first, last, cut := l.bounds()
	if last != 0 && len(entries) > 0 && entries[0].Index != last+1 {
		return false, fmt.Errorf("could not store entry %d after entry %d in the raft log: %w", entries[0].Index, last, ErrGap)
	}
	if last -= uint64(len(l.lazy)); len(l.lazy) > 0 {
		entries = slices.Concat(l.lazy, entries)
	}
	if len(entries) == 0 {
		return false, nil
	}
	next := entries[0].Index
	err = l.write(pebble.Sync, func(b *pebble.Batch) error {
		if cut > last {
			if err := deleteEntries(b, last+1, cut); err != nil {
				return err
			}
		}
		for i, e := range entries {
			if e.Index != next+uint64(i) {
				return fmt.Errorf("cannot store raft log entry %d, because the next entry must be number %d: %w", e.Index, next+uint64(i), ErrGap)
			}
			if err := putEntry(b, e); err != nil {
				return err
			}
		}
		return nil
	})
	if err == nil {
		if first == 0 {
			first = next
		}
		l.setBounds(first, next+uint64(len(entries))-1, 0)
	}
	return cut > last, err
}

// DeleteRange implements raft.LogStore, for either end of the log.
func (l *Log) DeleteRange(from, to uint64) error {
	if _, err := l.append(nil); err != nil {
		return err
	}
	all, err := l.cutOff(from, to)
	if all && errors.Is(err, ErrUnavailable) { // Raft goes on as if the log were empty
		return l.insist(func() error { _, err := l.cutOff(from, to); return err })
	}
	return err
}

// cutOff deletes entries at one end. It reports whether none would be left.
func (l *Log) cutOff(from, to uint64) (all bool, err error) {
	l.beginWrite()
	defer l.endWrite()
	first, last, cut := l.bounds()
	from, to = max(from, first), min(to, last)
	switch {
	case last == 0 || from > to:
		return false, nil
	case from > first && to < last:
		return false, fmt.Errorf("cannot delete entries %d to %d from the raft log, which has the entries %d to %d: %w", from, to, first, last, ErrGap)
	case from > first:
		// No write is needed: a crash before the next write restores the entries, which is
		// harmless.
		l.setBounds(first, from-1, max(cut, last))
		return false, nil
	case to < last: // the head may come back after a crash too
		err = l.write(pebble.NoSync, func(b *pebble.Batch) error { return deleteEntries(b, 0, to) })
		if err == nil {
			l.setBounds(to+1, last, cut)
		}
		return false, err
	}
	err = l.write(pebble.Sync, func(b *pebble.Batch) error { return deleteEntries(b, 0, max(to, cut)) })
	if err == nil {
		l.setBounds(0, 0, 0)
	}
	return true, err
}

// Get implements raft.StableStore. A key that was never set has an empty value.
func (l *Log) Get(key []byte) ([]byte, error) {
	l.mu.RLock()
	defer l.mu.RUnlock()
	return append([]byte(nil), l.stable[string(key)]...), nil
}

// Set implements raft.StableStore. It waits for a disk that has failed, because Raft
// cannot go on without its term and vote; the only error is ErrClosed.
func (l *Log) Set(key, value []byte) error {
	return l.insist(func() error { return l.set(key, value) })
}

func (l *Log) set(key, value []byte) error {
	l.beginWrite()
	defer l.endWrite()
	l.mu.RLock()
	old, had := l.stable[string(key)]
	l.mu.RUnlock()
	if had && string(old) == string(value) {
		return nil
	}
	if err := l.write(pebble.Sync, func(b *pebble.Batch) error { return b.Set(stableKey(key), value, nil) }); err != nil {
		return err
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.stable[string(key)] = append([]byte(nil), value...)
	return nil
}

// SetUint64 implements raft.StableStore. Raft panics if it cannot write its term, even while it is being
// stopped. So a closed log accepts the term; it has no effect, because the vote that is written next is
// refused.
func (l *Log) SetUint64(key []byte, v uint64) error {
	err := l.Set(key, binary.BigEndian.AppendUint64(nil, v))
	if errors.Is(err, ErrClosed) && string(key) == CurrentTerm {
		return nil
	}
	return err
}

// GetUint64 implements raft.StableStore.
func (l *Log) GetUint64(key []byte) (uint64, error) {
	v, err := l.Get(key)
	if err != nil || len(v) == 0 {
		return 0, err
	}
	if len(v) != 8 {
		return 0, fmt.Errorf("%s has %d bytes: %w", key, len(v), ErrCorrupt)
	}
	return binary.BigEndian.Uint64(v), nil
}

// Stop ends every wait for the disk, now and later, with ErrClosed. Call it before
// Raft is shut down, which waits for its last write.
func (l *Log) Stop() { l.stopOnce.Do(func() { close(l.stopped) }) }

// Close closes the log. Nothing may use it any more.
func (l *Log) Close() error {
	l.Stop()
	l.keeper.Wait()
	_, lazyErr := l.append(nil)
	l.beginWrite()
	defer l.endWrite()
	l.mu.Lock()
	defer l.mu.Unlock()
	var err error
	if l.back != nil {
		l.db.Abandon()
	} else {
		err = l.db.Close()
	}
	l.db = nil
	l.cache.Unref()
	if err = errors.Join(lazyErr, err, l.lock.Close()); err != nil {
		return fmt.Errorf("closing raft log: %w", err)
	}
	return nil
}

func (l *Log) bounds() (first, last, cut uint64) {
	l.mu.RLock()
	defer l.mu.RUnlock()
	return l.first, l.last, l.cut
}

func (l *Log) setBounds(first, last, cut uint64) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.first, l.last, l.cut, l.lazy, l.lazyBytes = first, last, cut, nil, 0
}

package pebbledb

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"iter"
	"log/slog"
	"os"
	"slices"
	"strings"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/batchrepr"
	"github.com/cockroachdb/pebble/v2/vfs"
)

// Salvage reads the intact parts of a damaged database without changing it. Everything that it returns has passed a checksum.
type Salvage struct {
	// Holes are the ranges in which tables have lost keys. They may overlap.
	Holes []Range
	// HasLogGap: the logs have lost writes, which may have been to any key.
	HasLogGap bool
	// HasLostEnd: the lost writes may include the last batch.
	HasLostEnd bool

	fs      vfs.FS
	dir     string
	tables  []salvagedTable // by their first key
	deleted []deletedRange  // by their first key
	logs    []uint64        // in order
}

type salvagedTable struct {
	path   string
	bounds Range
}

// Writer receives the content of a Salvage. It must not keep the bytes.
type Writer interface {
	Set(key, value []byte) error
	Delete(key []byte) error
	DeleteRange(r Range) error
}

// NewSalvage finds out what is left of the database in dir. It fails only if the disk does.
func NewSalvage(fs vfs.FS, dir string) (*Salvage, error) {
	s := &Salvage{fs: fs, dir: dir}
	names, err := fs.List(dir)
	if err != nil {
		return nil, err
	}
	synced, err := readSynced(fs, dir)
	if err != nil {
		return nil, err
	}
	firstLog, err := checkManifest(fs, dir, synced)
	var tables []salvagedTable
	if err == nil {
		tables, err = s.listLiveTables(nil)
	}
	if errors.Is(err, ErrDamaged) { // tables and logs that were about to be deleted can only bring deleted keys back
		tables, firstLog = s.listAllTables(names), max(firstLog, findOldestLog(names))
	} else if err != nil {
		return nil, err
	}
	for _, t := range tables {
		if err := s.surveyTable(t); err != nil {
			return nil, err
		}
	}
	slices.SortFunc(s.tables, func(a, b salvagedTable) int { return bytes.Compare(a.bounds.Lower, b.bounds.Lower) })
	slices.SortFunc(s.deleted, func(a, b deletedRange) int { return bytes.Compare(a.Lower, b.Lower) })
	return s, s.surveyLogs(names, firstLog, synced)
}

// IsComplete reports whether the damage has not affected any key.
func (s *Salvage) IsComplete() bool { return len(s.Holes) == 0 && !s.HasLogGap }

// IsInHole reports whether a table may have lost a key.
func (s *Salvage) IsInHole(key []byte) bool {
	return slices.ContainsFunc(s.Holes, func(r Range) bool { return r.Contains(key) })
}

// manifestOnly hides the files that could keep Pebble from reading the manifest, and lists missing tables.
type manifestOnly struct {
	vfs.FS
	missing []string
}

func (fs manifestOnly) List(dir string) ([]string, error) {
	names, err := fs.FS.List(dir)
	names = append(names, fs.missing...)
	return slices.DeleteFunc(names, func(name string) bool { return kindOf(name) == kindLog || strings.HasPrefix(name, "OPTIONS-") }), err
}

func (s *Salvage) listLiveTables(missing []string) (tables []salvagedTable, err error) {
	f := newBarrier(s.fs, s.dir, false, 0)
	o := &pebble.Options{FS: manifestOnly{f, missing}, ReadOnly: true, DisableConsistencyCheck: true, Logger: pebbleLog{f, slog.New(slog.DiscardHandler)}}
	o.Experimental.CompactionScheduler = newScheduler()
	db, err := pebble.Open(s.dir, o)
	if errors.Is(err, pebble.ErrDBDoesNotExist) {
		return nil, ErrDamaged
	} else if err != nil {
		return nil, classify(err)
	}
	levels, err := db.SSTables()
	if err = errors.Join(err, db.Close()); errors.Is(err, os.ErrNotExist) { // Pebble names one missing table at a time
		var number string
		if _, scanErr := fmt.Sscanf(err.Error(), "file %s", &number); scanErr == nil && !slices.Contains(missing, number+".sst") {
			return s.listLiveTables(append(missing, number+".sst"))
		}
	}
	for _, t := range slices.Concat(levels...) {
		tables = append(tables, salvagedTable{s.fs.PathJoin(s.dir, tableName(t)), Range{bytes.Clone(t.Smallest.UserKey), successor(t.Largest.UserKey)}})
	}
	return tables, err
}

func (s *Salvage) listAllTables(names []string) (tables []salvagedTable) {
	for _, name := range names {
		if strings.HasSuffix(name, ".sst") {
			tables = append(tables, salvagedTable{s.fs.PathJoin(s.dir, name), AllKeys()})
		}
	}
	return tables
}

func listLogs(names []string) (numbers []uint64) {
	for _, name := range names {
		if n := parseNumber(name); n != 0 && kindOf(name) == kindLog {
			numbers = append(numbers, n)
		}
	}
	return numbers
}

func findOldestLog(names []string) uint64 {
	if logs := listLogs(names); len(logs) > 0 {
		return slices.Min(logs)
	}
	return 0
}

// surveyTable records the holes, the deleted ranges and the first readable key of a table.
func (s *Salvage) surveyTable(file salvagedTable) error {
	var first []byte
	err := readTable(s.fs, file.path, func(t *table) error {
		holes, err := t.readVersions(file.bounds, func(v version) bool {
			if first == nil {
				first = bytes.Clone(v.key)
			}
			return true
		})
		deleted, deletedErr := t.listDeletedRanges()
		s.Holes, s.deleted = append(s.Holes, holes...), append(s.deleted, deleted...)
		return cmp.Or(err, deletedErr)
	})
	if first != nil {
		s.tables = append(s.tables, salvagedTable{file.path, Range{first, file.bounds.Upper}})
	}
	if errors.Is(err, ErrDamaged) {
		s.Holes = append(s.Holes, file.bounds)
		return nil
	}
	return err
}

// surveyLogs finds the logs from first on, including missing ones, and their gaps.
func (s *Salvage) surveyLogs(names []string, first uint64, synced syncedSizes) error {
	s.logs = listLogs(names)
	for _, log := range synced.Logs {
		s.logs = append(s.logs, log.Number)
	}
	slices.Sort(s.logs)
	s.logs = slices.DeleteFunc(slices.Compact(s.logs), func(n uint64) bool { return n < max(first, 1) })
	for i, n := range s.logs {
		scanner := logScanner{number: uint32(n)}
		scanner.onRecord = func(batch []byte) error {
			if h, _ := batchrepr.ReadHeader(batch); h.Count > 0 {
				s.HasLostEnd, scanner.hasSkipped = false, false
			}
			return nil
		}
		if err := scanner.scan(s.fs, logPath(s.fs, s.dir, n)); err != nil {
			return err
		}
		lacksEnd := !scanner.isClosed && i < len(s.logs)-1 && scanner.offset > 0 // beside a journal, the logs are empty
		isCut := scanner.end < findSize(synced.Logs[:], n) || lacksEnd
		s.HasLogGap = s.HasLogGap || isCut || scanner.intact < scanner.end
		s.HasLostEnd = s.HasLostEnd || isCut || scanner.hasSkipped
	}
	return nil
}

// cursor is the position in one table during a merge.
type cursor struct {
	version
	next func() (version, bool)
	stop func()
}

// merge reads all tables in the order of their keys. Only tables that overlap are open at the same time.
type merge struct {
	fs       vfs.FS
	unopened []salvagedTable
	cursors  []*cursor
	err      error
}

// findNewest returns the newest version of the smallest key, or nil at the end.
func (m *merge) findNewest() (newest *cursor) {
	for {
		if len(m.cursors) > 0 {
			newest = slices.MinFunc(m.cursors, func(a, b *cursor) int { return cmp.Or(bytes.Compare(a.key, b.key), cmp.Compare(b.seq, a.seq)) })
		}
		if len(m.unopened) == 0 || newest != nil && bytes.Compare(newest.key, m.unopened[0].bounds.Lower) < 0 {
			return newest
		}
		m.openTable(m.unopened[0])
		m.unopened = m.unopened[1:]
	}
}

func (m *merge) openTable(file salvagedTable) {
	c := &cursor{}
	c.next, c.stop = iter.Pull(func(yield func(version) bool) {
		err := readTable(m.fs, file.path, func(t *table) error {
			_, err := t.readVersions(file.bounds, yield)
			return err
		})
		if err != nil && !errors.Is(err, ErrDamaged) { // surveyTable has recorded the damage
			m.err = err
		}
	})
	if c.advance() {
		m.cursors = append(m.cursors, c)
	}
}

func (c *cursor) advance() (ok bool) {
	c.version, ok = c.next()
	return ok
}

// skipKey moves all cursors past a key.
func (m *merge) skipKey(key []byte) {
	m.cursors = slices.DeleteFunc(m.cursors, func(c *cursor) bool { return bytes.Equal(c.key, key) && !c.advance() })
}

// ReplayTables passes the newest readable version of each key below upper to w, in the order of the keys. Keys in a
// deleted range are left out.
func (s *Salvage) ReplayTables(w Writer, upper []byte) (err error) {
	m := &merge{fs: s.fs, unopened: s.tables}
	defer func() {
		for _, c := range m.cursors {
			c.stop()
		}
	}()
	var covering []deletedRange
	later := s.deleted
	for c := m.findNewest(); c != nil && cmp.Or(err, m.err) == nil && bytes.Compare(c.key, upper) < 0; c = m.findNewest() {
		for ; len(later) > 0 && bytes.Compare(later[0].Lower, c.key) <= 0; later = later[1:] {
			covering = append(covering, later[0])
		}
		covering = slices.DeleteFunc(covering, func(r deletedRange) bool { return !r.Contains(c.key) })
		switch {
		case slices.ContainsFunc(covering, func(r deletedRange) bool { return r.seq > c.seq }):
		case c.isDeleted:
			err = w.Delete(c.key)
		default:
			err = w.Set(c.key, c.value)
		}
		m.skipKey(bytes.Clone(c.key))
	}
	return cmp.Or(err, m.err)
}

// ReplayLogs passes the readable writes in the logs to w, in the order in which they were made. They follow those of ReplayTables.
func (s *Salvage) ReplayLogs(w Writer) error {
	for _, n := range s.logs {
		scanner := logScanner{number: uint32(n), onRecord: func(batch []byte) error { return ReplayBatch(w, batch) }}
		if err := scanner.scan(s.fs, logPath(s.fs, s.dir, n)); err != nil {
			return err
		}
	}
	return nil
}

// ReplayBatch passes the writes of an encoded pebble.Batch to w.
func ReplayBatch(w Writer, batch []byte) error {
	for r := batchrepr.Read(batch); ; {
		kind, key, value, ok, err := r.Next()
		if !ok {
			return err
		}
		switch kind {
		case pebble.InternalKeyKindSet:
			err = w.Set(key, value)
		case pebble.InternalKeyKindDelete, pebble.InternalKeyKindDeleteSized:
			err = w.Delete(key)
		case pebble.InternalKeyKindRangeDelete:
			err = w.DeleteRange(Range{key, value})
		default: // LogData
		}
		if err != nil {
			return err
		}
	}
}

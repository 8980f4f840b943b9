package pebbledb

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/sstable"
	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/mqadmin/mqadmin/internal/storage/atomicfile"
	"github.com/mqadmin/mqadmin/internal/storage/journal"
)

// ErrDamaged means that a file is missing or does not have the content that was written. Unlike an I/O error, it does not pass.
var ErrDamaged = journal.ErrDamaged

// suspectFile makes the next Open verify all tables. It is named like syncedFile, for the same reason.
const suspectFile = "marker.suspect.000001.verify"

// Pace is called by a verification before it reads a file of the given size. It may wait, and its error ends the verification.
type Pace func(size int64) error

// Unpaced is the Pace of a verification at full speed.
func Unpaced(int64) error { return nil }

// classify adds ErrDamaged to an error of Pebble that is caused by the content of the directory.
func classify(err error) error {
	switch {
	case err == nil || errors.Is(err, ErrDamaged):
		return err
	case pebble.IsCorruptionError(err), errors.Is(err, os.ErrNotExist), errors.Is(err, pebble.ErrDBNotPristine),
		strings.Contains(err.Error(), "object size mismatch"): // this error has no type
		return fmt.Errorf("%w: %s", ErrDamaged, err.Error())
	}
	return err
}

// checkDirectory runs before Pebble opens a directory, because Pebble deletes the files that a damaged manifest omits.
func (f *barrier) checkDirectory() (err error) {
	dir := f.synced.dir
	names, err := f.FS.List(dir)
	if errors.Is(err, os.ErrNotExist) {
		return nil
	} else if err != nil {
		return err
	}
	for _, name := range names {
		if strings.HasPrefix(name, "OPTIONS-") { // it has no checksum, and Pebble writes a new one
			_ = f.FS.Remove(f.PathJoin(dir, name))
		}
	}
	if f.synced.sizes, err = readSynced(f.FS, dir); err != nil {
		return err
	}
	return checkLogs(f.FS, dir, f.synced.sizes)
}

// verifyIfSuspect verifies the tables of a database in which an earlier opening has met damage.
func (db *DB) verifyIfSuspect() error {
	path := db.barrier.PathJoin(db.dir, suspectFile)
	if !atomicfile.Exists(db.barrier, path) {
		return nil
	}
	if err := db.verifyTables(Unpaced); err != nil {
		return err
	}
	return db.barrier.Remove(path)
}

// ReportDamage makes the next Open verify the database, and calls Options.OnDamage.
func (db *DB) ReportDamage(err error) {
	if !db.isSuspect.Swap(true) {
		// Without the file, the damage is found again when it is read.
		_ = atomicfile.Replace(db.barrier.FS, db.barrier.PathJoin(db.dir, suspectFile), nil)
	}
	db.onDamage(err)
}

// onCorruption ignores a corrupt table after a failed write, because the barrier may have dropped a part of it. The next opening
// does not have such a table, and finds real damage when it reads it.
func (db *DB) onCorruption(info pebble.DataCorruptionInfo) {
	if db.Err() != nil {
		return
	}
	db.ReportDamage(fmt.Errorf("%w: %s: %s", ErrDamaged, info.Path, info.Details.Error()))
}

// Verify reads all files of the database, and returns ErrDamaged for the first one that is damaged. The database may be
// used meanwhile. If it is closed, Verify returns pebble.ErrClosed.
func (db *DB) Verify(pace Pace) error {
	if err := db.verifyLogs(); err != nil {
		return err
	}
	if err := db.verifyJournal(); err != nil {
		return err
	}
	return db.verifyTables(pace)
}

// verifyLogs repairs a damaged log with a flush, because its content is still in memory.
func (db *DB) verifyLogs() error {
	check := func() error { return checkLogs(db.barrier.FS, db.dir, db.barrier.synced.load()) }
	damage := check()
	for former := ""; errors.Is(damage, ErrDamaged) && damage.Error() != former; { // Pebble may have deleted the file meanwhile
		former, damage = damage.Error(), check()
	}
	if !errors.Is(damage, ErrDamaged) {
		return damage
	}
	err := db.whileOpen(func() error { return db.FlushAndWait(context.Background()) })
	if err == nil {
		err = check()
	}
	if err == nil {
		db.log.Warn("a damaged write-ahead log was repaired from memory; check the disk", "error", damage)
	}
	return err
}

func (db *DB) verifyTables(pace Pace) error {
	tables, err := db.listTables()
	for _, t := range tables {
		if err := pace(int64(t.Size)); err != nil {
			return err
		}
		failure := VerifyFile(db.barrier.FS, db.barrier.PathJoin(db.dir, tableName(t)))
		if failure == nil {
			continue
		}
		now, err := db.listTables()
		if err != nil {
			return err
		}
		if slices.ContainsFunc(now, func(o pebble.SSTableInfo) bool { return o.FileNum == t.FileNum }) { // no compaction has deleted it
			return failure
		}
	}
	return err
}

// TableBytes returns the sum of the sizes that Verify would pass to its Pace.
func (db *DB) TableBytes() (sum int64) {
	tables, _ := db.listTables() // a closed database has none
	for _, t := range tables {
		sum += int64(t.Size)
	}
	return sum
}

func tableName(t pebble.SSTableInfo) string { return t.BackingSSTNum.String() + ".sst" }

func (db *DB) listTables() (tables []pebble.SSTableInfo, err error) {
	err = db.whileOpen(func() error {
		levels, err := db.SSTables()
		tables = slices.Concat(levels...)
		return err
	})
	return tables, err
}

// whileOpen keeps Close waiting until fn has returned.
func (db *DB) whileOpen(fn func() error) error {
	db.closeMu.RLock()
	defer db.closeMu.RUnlock()
	if db.isClosed {
		return pebble.ErrClosed
	}
	return fn()
}

// VerifyFile checks the checksums of all blocks of a table. It accepts other files, because Open checks those.
func VerifyFile(fs vfs.FS, path string) error {
	if !strings.HasSuffix(path, ".sst") {
		return nil
	}
	return readTable(fs, path, func(t *table) error { return t.ValidateBlockChecksums() })
}

// table is an open table file.
type table struct {
	*sstable.Reader
	file *watchedFile
}

// watchedFile remembers an I/O error, to distinguish it from the many errors that a wrong content can cause.
type watchedFile struct {
	vfs.File
	size int64
	err  error
}

func (f *watchedFile) ReadAt(p []byte, offset int64) (int, error) {
	n, err := f.File.ReadAt(p, offset)
	if err != nil && offset >= 0 && offset+int64(len(p)) <= f.size {
		f.err = err
	}
	return n, err
}

// Close does nothing, because readTable closes the file.
func (*watchedFile) Close() error { return nil }

// readTable calls read with a table. All errors except those of the disk become ErrDamaged.
func readTable(fs vfs.FS, path string, read func(*table) error) error {
	f, err := fs.Open(path)
	if err != nil {
		return classify(err)
	}
	defer f.Close()
	t := &table{file: &watchedFile{File: f}}
	readable, err := sstable.NewSimpleReadable(t.file)
	if err != nil {
		return err
	}
	t.file.size = readable.Size()
	err = catchPanic(func() (err error) {
		var o pebble.Options
		o.EnsureDefaults()
		if t.Reader, err = sstable.NewReader(context.Background(), readable, o.MakeReaderOptions()); err != nil {
			return err
		}
		return errors.Join(read(t), t.Close())
	})
	if t.file.err != nil || err == nil {
		return t.file.err
	}
	return fmt.Errorf("%w: %s: %s", ErrDamaged, path, err.Error())
}

// catchPanic turns a panic into an error. The footer of a table has no checksum, and a wrong one can make Pebble panic.
func catchPanic(fn func() error) (err error) {
	defer func() {
		if r := recover(); r != nil {
			err = fmt.Errorf("%v", r)
		}
	}()
	return fn()
}

package msgstore

import (
	"bytes"
	"errors"
	"log/slog"
	"math/rand/v2"
	"os"
	"slices"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/mqadmin/mqadmin/internal/storage/atomicfile"
	"github.com/mqadmin/mqadmin/internal/storage/journal"
	"github.com/mqadmin/mqadmin/internal/storage/pebbledb"
)

// rebuild makes a new database from the readable part of a damaged one. A replica that is behind supplies the keys in the
// unreadable parts, so that neither its messages nor those that the store has accepted alone are lost.
type rebuild struct {
	fs      vfs.FS
	log     *slog.Logger
	replica *Replica // nil if there is none
	// isReplicaIntact: the replica is a former state of the store, and was not itself rebuilt.
	isReplicaIntact bool
	salvage         *pebbledb.Salvage
	lineage         Lineage // the last readable one
	needsLineage    bool    // the result has to open as a Replica
	// journal is what is left of that of the damaged database.
	journal salvagedJournal
	// copied reads the replica, with its young messages.
	copied *view

	db  pebbledb.Reader // the new database
	out *pebbledb.Loader
	// lost is the number of messages that queue headers count, but that were not found.
	lost uint64
	// hasMismatch: a queue has not got exactly the messages that its header counts.
	hasMismatch bool
}

// rebuiltFile marks the result of Rebuild.
const rebuiltFile = "salvaged"

// Rebuild writes what can be read of the damaged replica in from to the new directory to. It reports whether
// nothing is missing.
func Rebuild(fs vfs.FS, from, to string, log *slog.Logger) (isComplete bool, err error) {
	r := rebuild{fs: fs, log: log, needsLineage: true}
	if isComplete, err = r.run(from, to); err != nil {
		return false, err
	}
	return isComplete, atomicfile.Replace(fs, fs.PathJoin(to, rebuiltFile), nil)
}

// openReplica opens the replica in dir, if there is one.
func (r *rebuild) openReplica(dir string) (err error) {
	if _, err := r.fs.Stat(dir); dir == "" || errors.Is(err, os.ErrNotExist) {
		return nil
	}
	r.replica, err = OpenReplica(r.fs, dir, r.log)
	r.isReplicaIntact = err == nil && !atomicfile.Exists(r.fs, r.fs.PathJoin(dir, rebuiltFile))
	return err
}

func (r *rebuild) close() {
	if r.replica != nil {
		r.replica.Close()
	}
}

// run writes the new database to the directory to, unless the replica has everything that is readable.
func (r *rebuild) run(from, to string) (isComplete bool, err error) {
	if err := r.fs.RemoveAll(to); err != nil {
		return false, err
	}
	if r.salvage, err = pebbledb.NewSalvage(r.fs, from); err != nil {
		return false, err
	}
	isLast, err := r.findLineage(from)
	if err != nil {
		return false, err
	}
	if r.replica != nil && r.lineage.Store != 0 && r.lineage.Store != r.replica.Store() {
		r.close()
		r.replica, r.isReplicaIntact = nil, false
	}
	if r.isReplicaIntact && isLast && r.lineage.Position <= r.replica.Position() {
		return !r.salvage.HasLostEnd, nil
	}
	if err := r.writeDatabase(to); err != nil {
		return false, err
	}
	return !r.hasMismatch && !r.salvage.HasLogGap && !slices.ContainsFunc(r.salvage.Holes, hasUncountedKeys), nil
}

// hasUncountedKeys reports whether a range may have keys whose loss the queue headers would not reveal.
func hasUncountedKeys(r pebbledb.Range) bool {
	first, last := r.Lower[0], r.Upper[0]
	return !(first == keyMessage && last == keyMessage || first >= keyQueue && last <= keyRef)
}

// lineageFinder is a pebbledb.Writer that keeps only the lineage and the journalMark.
type lineageFinder struct {
	Lineage
	mark *journalMark
}

func (f *lineageFinder) Set(key, v []byte) error {
	if key[0] == keyStore && string(key[1:]) == storeLineage && len(v) == lineageSize {
		f.Lineage = decodeLineage(v)
	}
	if mark, err := decodeMark(v); string(key) == journalMarkKey && err == nil {
		f.mark = &mark
	}
	return nil
}

func (f *lineageFinder) Delete(key []byte) error {
	if string(key) == journalMarkKey {
		f.mark = nil
	}
	return nil
}

func (*lineageFinder) DeleteRange(pebbledb.Range) error { return nil }

// findLineage sets r.lineage, and reports whether no later commit is readable. It reads the journal in dir, if there is one.
func (r *rebuild) findLineage(dir string) (isLast bool, err error) {
	var f lineageFinder
	if err := r.salvage.ReplayTables(&f, []byte{keyStore + 1}); err != nil {
		return false, err
	}
	inTables := f.Lineage
	if err := r.salvage.ReplayLogs(&f); err != nil {
		return false, err
	}
	r.lineage = f.Lineage
	if f.mark == nil && r.salvage.IsInHole([]byte(journalMarkKey)) && journal.Exists(r.fs, dir) {
		f.mark = new(journalMark)
	}
	if f.mark != nil {
		return r.readJournal(dir, *f.mark)
	}
	return f.Lineage != inTables || !r.salvage.IsInHole(appendName(nil, keyStore, storeLineage)), nil
}

func (r *rebuild) writeDatabase(dir string) (err error) {
	if err := atomicfile.MkdirAll(r.fs, dir, 0o750); err != nil {
		return err
	}
	tables := &tablePolicy{fs: r.fs, dir: dir}
	db, err := pebbledb.Open(dir, pebbledb.Options{FS: r.fs, MemTableBytes: memTableBytes, OpenFiles: replicaOpenFiles, Logger: r.log, Tune: tables.tunePebble})
	if err != nil {
		return err
	}
	defer func() { err = firstError(err, db.Close(), db.Err()) }()
	r.db, r.out = pebbledb.Direct{Reader: db}, pebbledb.NewLoader(db)
	for _, step := range []func() error{
		r.fillHoles, r.deleteRemoved, r.replayTables, r.replayLogs, r.replayJournal, r.promoteYoung, r.restoreQueues, r.deleteUnreferenced, r.writeLineage,
	} {
		if err := firstError(step(), r.out.Sync()); err != nil {
			return err
		}
	}
	return nil
}

// fillHoles copies the keys of the replica that the store may have lost. Readable writes of the store replace them later.
func (r *rebuild) fillHoles() (err error) {
	if r.replica == nil {
		return nil
	}
	if r.copied, err = r.replica.readAll(); err != nil {
		return err
	}
	holes := r.salvage.Holes
	if r.mayLackAnyKey() {
		holes = []pebbledb.Range{pebbledb.AllKeys()}
	}
	for _, hole := range holes {
		err := each(r.copied.db, hole.Lower, hole.Upper, func(key, v []byte) (bool, error) {
			if key[0] == keyHeader {
				v = addYoungToHeader(v, r.copied.young)
			}
			return true, r.out.Set(key, v)
		})
		if err != nil {
			return err
		}
	}
	return eachYoungKey(r.copied.young, func(key, v []byte) error {
		if !r.mayLack(key) {
			return nil
		}
		return r.out.Set(key, v)
	})
}

// mayLackAnyKey reports whether batches or redo records are lost.
func (r *rebuild) mayLackAnyKey() bool {
	return r.salvage.HasLogGap || slices.ContainsFunc(r.salvage.Holes, func(h pebbledb.Range) bool { return h.Lower[0] <= keyRedo && keyRedo <= h.Upper[0] })
}

// redoWriter passes redo records to a function instead of storing them.
type redoWriter struct {
	pebbledb.Writer
	onRedo func(batch []byte) error
}

func (w redoWriter) Set(key, v []byte) error {
	if key[0] == keyRedo {
		return w.onRedo(v)
	}
	return w.Writer.Set(key, v)
}

// replayTables applies the redo records last, because they are newer than all other keys.
func (r *rebuild) replayTables() error {
	var batches [][]byte
	err := r.salvage.ReplayTables(redoWriter{r.out, func(batch []byte) error {
		batches = append(batches, bytes.Clone(batch))
		return nil
	}}, pebbledb.AllKeys().Upper)
	for _, batch := range batches {
		err = firstError(err, pebbledb.ReplayBatch(r.out, batch))
	}
	return err
}

// replayLogs applies each redo record at once, because the flush that follows it may be lost.
func (r *rebuild) replayLogs() error {
	return r.salvage.ReplayLogs(redoWriter{r.out, func(batch []byte) error { return pebbledb.ReplayBatch(r.out, batch) }})
}

// writeLineage gives the new database a position that no replica has, because it may differ from all of them.
func (r *rebuild) writeLineage() error {
	l := r.lineage
	if r.replica != nil {
		l = Lineage{Store: r.replica.Store(), Position: max(l.Position, r.replica.Position()), Copied: max(l.Copied, r.replica.Position())}
	}
	if l.Store == 0 && !r.needsLineage {
		return nil
	} else if l.Store == 0 {
		l.Store = StoreID(rand.Uint64() | 1)
	}
	l.Position = firstPosition(l.Position)
	return r.out.Set(appendName(nil, keyStore, storeLineage), l.appendBinary(nil))
}

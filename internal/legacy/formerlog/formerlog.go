// Package formerlog reads the Raft logs that earlier releases wrote with raft-wal or bbolt. Convert creates a log in
// the current format from them. It does not change the old log until the conversion is complete, so the conversion
// can be repeated after a crash or a full disk. It also accepts an old log whose last write was torn.
package formerlog

import (
	"encoding/binary"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/hashicorp/raft"
	"go.etcd.io/bbolt"

	"github.com/mqadmin/mqadmin/internal/storage/atomicfile"
	"github.com/mqadmin/mqadmin/internal/storage/raftlog"
)

// ErrCorrupt says that entries which were in the log cannot be read.
var ErrCorrupt = errors.New("raft log is damaged")

// Files that say how a log was written.
const (
	boltFile = "log.db"
	walFile  = "wal-meta.db"
)

// Log is a log that was found in a directory.
type Log struct {
	// Stable is what Raft has noted beside its entries: numbers in big endian.
	Stable map[string][]byte
	// Entries calls fn for each entry, in order, until it fails.
	Entries func(fn func(*raft.Log) error) error

	db *bbolt.DB
}

// Close closes the log's files.
func (l *Log) Close() error { return l.db.Close() }

// ListServers returns the latest configuration of Raft, which is in the log or else in the newest snapshot.
func (l *Log) ListServers(snaps raft.SnapshotStore) (servers []raft.Server, err error) {
	list, err := snaps.List()
	if err != nil {
		return nil, err
	}
	var known uint64
	if len(list) > 0 {
		servers, known = list[0].Configuration.Servers, list[0].Index
	}
	err = l.Entries(func(e *raft.Log) error {
		if e.Type == raft.LogConfiguration && e.Index > known {
			servers = raft.DecodeConfiguration(e.Data).Servers
		}
		return nil
	})
	return servers, err
}

// Open opens the log in a directory. It returns nil if there is none.
func Open(dir string) (*Log, error) {
	for name, open := range map[string]func(string, *bbolt.DB) (*Log, error){boltFile: openBolt, walFile: openWAL} {
		path := filepath.Join(dir, name)
		if _, err := os.Stat(path); err != nil {
			if errors.Is(err, os.ErrNotExist) {
				continue
			}
			return nil, err
		}
		db, err := bbolt.Open(path, 0o600, &bbolt.Options{ReadOnly: true, Timeout: time.Second})
		if err != nil {
			return nil, fmt.Errorf("opening %s: %w", path, err)
		}
		l, err := open(dir, db)
		if err != nil {
			return nil, errors.Join(fmt.Errorf("reading %s: %w", path, err), db.Close())
		}
		l.db = db
		return l, nil
	}
	return nil, nil //nolint:nilnil // documented
}

// readStable copies a bucket; one that is missing is empty.
func readStable(db *bbolt.DB) (map[string][]byte, error) {
	stable := map[string][]byte{}
	err := db.View(func(tx *bbolt.Tx) error {
		b := tx.Bucket([]byte("stable"))
		if b == nil {
			return nil
		}
		return b.ForEach(func(k, v []byte) error {
			stable[string(k)] = slices.Clone(v)
			return nil
		})
	})
	return stable, err
}

// openBolt reads a log whose entries are in a bucket: by their index, big endian.
func openBolt(_ string, db *bbolt.DB) (*Log, error) {
	stable, err := readStable(db)
	return &Log{Stable: stable, Entries: func(fn func(*raft.Log) error) error {
		return db.View(func(tx *bbolt.Tx) error {
			b := tx.Bucket([]byte("entries"))
			if b == nil {
				return nil
			}
			return b.ForEach(func(k, v []byte) error {
				e, err := boltEntry(k, v)
				if err != nil {
					return err
				}
				return fn(e)
			})
		})
	}}, err
}

// boltEntry decodes an entry: its type, term and time, the length of its extensions,
// these and the data.
func boltEntry(k, v []byte) (*raft.Log, error) {
	const header = 1 + 8 + 8 + 4
	if len(k) != 8 || len(v) < header || uint64(len(v)-header) < uint64(binary.BigEndian.Uint32(v[17:])) {
		return nil, fmt.Errorf("entry %x: %w", k, ErrCorrupt)
	}
	e := &raft.Log{Index: binary.BigEndian.Uint64(k), Type: raft.LogType(v[0]), Term: binary.BigEndian.Uint64(v[1:])}
	if at := int64(binary.BigEndian.Uint64(v[9:])); at != 0 {
		e.AppendedAt = time.Unix(0, at)
	}
	n := binary.BigEndian.Uint32(v[17:])
	rest := slices.Clone(v[header:])
	if n > 0 {
		e.Extensions = rest[:n:n]
	}
	e.Data = rest[n:]
	return e, nil
}

// convertBytes is how much of a former log is copied with one write.
const convertBytes = 4 << 20

// Convert copies the former log in the directory old, if there is one, to a new one at whole: it renames the
// complete copy, and then removes the former log. After a crash at any step it can be called again.
// check gets the former log first, and can refuse the conversion before anything has changed.
func Convert(fs vfs.FS, old, whole string, check func(*Log) error, log *slog.Logger) error {
	info, err := fs.Stat(old)
	if errors.Is(err, os.ErrNotExist) {
		return nil
	}
	if err != nil || !info.IsDir() {
		return err
	}
	if !atomicfile.Exists(fs, whole) {
		if err := copyLog(fs, old, whole, check, log); err != nil {
			return err
		}
	}
	return fs.RemoveAll(old)
}

// copyLog makes the log at whole from the former one, if there is one.
func copyLog(fs vfs.FS, old, whole string, check func(*Log) error, log *slog.Logger) (err error) {
	from, err := Open(old)
	if err != nil || from == nil {
		return err
	}
	defer func() { err = errors.Join(err, from.Close()) }()
	if err := check(from); err != nil {
		return err
	}
	part := whole + ".new"
	if err := fs.RemoveAll(part); err != nil {
		return err
	}
	to, err := raftlog.Open(raftlog.Config{FS: fs, Dir: part, Logger: log})
	if err != nil {
		return err
	}
	to.Stop() // with a full disk the start fails instead of waiting for space
	err = copyEntries(from, to)
	if last, _ := to.LastIndex(); err == nil {
		log.Info("converted the metadata log from the format of an earlier release", "last", last)
	}
	if err = errors.Join(err, to.Close()); err != nil {
		return err
	}
	if err := fs.Rename(part, whole); err != nil {
		return err
	}
	return atomicfile.SyncDir(fs, fs.PathDir(whole))
}

func copyEntries(from *Log, to *raftlog.Log) error {
	for k, v := range from.Stable {
		if err := to.Set([]byte(k), v); err != nil {
			return err
		}
	}
	var entries []*raft.Log
	size := 0
	err := from.Entries(func(e *raft.Log) (err error) {
		entries = append(entries, e)
		size += len(e.Data)
		if size >= convertBytes {
			err = to.StoreLogs(entries)
			entries, size = nil, 0
		}
		return err
	})
	if err != nil {
		return err
	}
	return to.StoreLogs(entries)
}

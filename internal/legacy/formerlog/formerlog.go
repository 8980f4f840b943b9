// Package formerlog reads the Raft logs that earlier releases wrote with raft-wal or bbolt. Convert creates a log in
// the current format from them. It does not change the old log until the conversion is complete, so the conversion
// can be repeated after a crash or a full disk. It also accepts an old log whose last write was torn.
package formerlog

import (
	"encoding/binary"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/hashicorp/raft"
	"go.etcd.io/bbolt"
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

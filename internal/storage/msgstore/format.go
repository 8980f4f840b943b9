package msgstore

import (
	"context"

	"github.com/cockroachdb/pebble/v2"

	"github.com/mqadmin/mqadmin/internal/storage/writebuf"
)

// The formats of a store as a whole.
const (
	formatStore = 1
	// formatStoreRedo: the store may have redo records. Versions that would ignore them refuse to open it.
	formatStoreRedo = 2
)

// SetKeepFormat changes Config.KeepFormat. The change is on the disk when the next batch is.
func (s *Store) SetKeepFormat(keep bool) {
	if s.keepsFormat.Swap(keep) != keep && keep {
		s.Commit(s.NewBatch(), nil)
	}
}

// recoverRecords checks the format, and moves the content of the redo records to their own keys. A store that continues
// its log keeps them instead, and so stays equal to its replica.
func (in *instance) recoverRecords() error {
	if err := in.applyTail(); err != nil {
		return err
	}
	key := appendName(nil, keyStore, storeFormat)
	format, err := value(writebuf.Direct{Reader: in.db}, key)
	switch in.format = formatStore; {
	case err != nil:
		return err
	case format != nil && (len(format) != 1 || format[0] > formatStoreRedo):
		return ErrFormat
	case format != nil && format[0] == formatStore:
		return nil
	case format != nil && in.s.c.ContinuesLog:
		in.format = formatStoreRedo
		return in.records.Load()
	}
	pb := in.db.NewBatch()
	defer func() { _ = pb.Close() }()
	if err := firstError(writebuf.Recover(in.db.DB, keyRedo, pb), pb.Set(key, []byte{formatStore}, nil)); err != nil {
		return err
	}
	if err := in.db.Write(pb, pebble.Sync); err != nil || format == nil {
		return err
	}
	return in.db.FlushAndWait(context.Background()) // the estimate of LogSize sees only tables
}

// updateFormat runs before each group, and switches redo records on or off.
func (in *instance) updateFormat() {
	wanted := byte(formatStoreRedo)
	if in.s.keepsFormat.Load() {
		wanted = formatStore
	}
	if in.format != wanted && !in.s.isAwaitingLog() {
		in.format = wanted
		in.records.Set(appendName(nil, keyStore, storeFormat), []byte{wanted})
		in.flushRecords()
	}
}

package msgstore

import (
	"bytes"
	"context"
	"slices"

	"github.com/mqadmin/mqadmin/internal/storage/pebbledb"
)

// A seal is the last commit that a process writes at a planned stop. It reaches the replica through the Log like any other commit. A
// replica whose last commit is a seal is therefore known to be equal to the store, and its holder can use it without any doubt.

// storeSealed is the record with the position of the seal. It applies only while that is the last position.
const storeSealed = "sealed"

// Seal writes a last commit and waits for it. All later batches fail with ErrClosed. The store must have a Log.
func (s *Store) Seal(ctx context.Context) error {
	b := s.NewBatch()
	b.seals = true
	return s.CommitAndWait(ctx, b)
}

// SealedAt returns the position at which the previous process sealed the store, or 0. It requires Config.ContinuesLog. The
// first Changes of this process then follow that position.
func (s *Store) SealedAt() Position { return s.sealedAt }

// sealIfRequested adds the seal to a commit that asks for it. It leaves nothing young, so the next start has little to do.
func (in *instance) sealIfRequested(batches []Batch) {
	if !slices.ContainsFunc(batches, func(b Batch) bool { return b.seals }) {
		return
	}
	in.s.isSealed.Store(true)
	in.purges = nil
	if in.isCollecting {
		in.path.Set(appendName(nil, keyStore, storeSealed), appendNumbers(nil, uint64(in.position)))
	}
	in.path.flush()
}

// unseal deletes the seal of a store that has just been opened, before anything else is written.
func (in *instance) unseal() error {
	position := in.s.Lineage().Position
	if isSealed, err := hasSeal(in.path, position); !isSealed {
		return err
	}
	if !in.s.isOpen.Load() {
		in.s.sealedAt = in.s.openedAt
	}
	in.path.Delete(appendName(nil, keyStore, storeSealed))
	in.path.flush()
	return in.db.Err()
}

// IsSealed reports whether the replica has the last commit that a process of the original has written.
func (r *Replica) IsSealed() (bool, error) {
	return hasSeal(pebbledb.Direct{Reader: r.db}, r.Position())
}

func hasSeal(db pebbledb.Reader, last Position) (bool, error) {
	v, err := value(db, appendName(nil, keyStore, storeSealed))
	return bytes.Equal(v, appendNumbers(nil, uint64(last))), err
}

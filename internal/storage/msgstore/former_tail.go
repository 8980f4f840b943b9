package msgstore

import (
	"errors"

	"github.com/cockroachdb/pebble/v2"

	"github.com/mqadmin/mqadmin/internal/storage/pebbledb"
	"github.com/mqadmin/mqadmin/internal/storage/writebuf"
)

// This file is tail.go for the former write path. Such a Tail fits if the store and its replica have the same writebuf.Base. It has
// that base, and a Pebble batch with the redo records and the lineage.

const (
	// storeChanged is written with the first write after a commit, and has the position of that commit. While this is the last
	// position, the store has writes that no position describes, such as the first half of a commit.
	storeChanged = "changed"
	// storeDeferred has the commitEnd that precedes the last deferred commit. The next commit overwrites that in storeChanged, although
	// the replica may lack both commits.
	storeDeferred = "deferred"
)

// commitEnd is the value of storeChanged: the position of a commit, and the number of the last redo record up to it.
type commitEnd struct {
	position Position
	lastRedo uint64
}

const commitEndSize = 16

func setCommitEnd(pb *pebble.Batch, name string, after commitEnd) error {
	return pb.Set(appendName(nil, keyStore, name), appendNumbers(nil, uint64(after.position), after.lastRedo), nil)
}

// readCommitEnd returns false for a store that only older versions have written.
func readCommitEnd(db pebbledb.Reader, name string) (after commitEnd, exists bool, err error) {
	v, err := value(db, appendName(nil, keyStore, name))
	if len(v) != commitEndSize {
		return commitEnd{}, false, err
	}
	return commitEnd{Position(numberAt(v, 0)), numberAt(v, 1)}, true, err
}

func checkFormerTail(db pebbledb.Reader, t Tail) error {
	base, err := writebuf.ReadBase(db, keyRedo)
	if err == nil && (base == 0 || !t.hasBase(uint64(base))) {
		return ErrOtherBase
	}
	return err
}

// newFormerTail completes a batch that changes the redo records.
func newFormerTail(pb *pebble.Batch, base writebuf.Base, l Lineage) (Tail, error) {
	err := firstError(pb.Set(appendName(nil, keyStore, storeLineage), l.appendBinary(nil), nil), setCommitEnd(pb, storeChanged, commitEnd{}))
	return newTail(uint64(base), pb.Repr()), err
}

func (r *Replica) readFormerTail() (Tail, error) {
	db, lower, upper := pebbledb.Direct{Reader: r.db}, []byte{keyRedo}, []byte{keyRedo + 1}
	var pb pebble.Batch
	base, err := writebuf.ReadBase(db, keyRedo)
	lineage, lineageErr := readLineage(db)
	err = firstError(err, lineageErr, pb.DeleteRange(lower, upper, nil),
		each(db, lower, upper, func(key, v []byte) (bool, error) { return true, pb.Set(key, v, nil) }))
	if err != nil {
		return nil, err
	}
	return newFormerTail(&pb, base, lineage)
}

// makeOwnFormerTail returns nil unless the position is that before the last write of this process or of the previous one, or before
// the last deferred commit.
func (in *instance) makeOwnFormerTail(db pebbledb.Reader, after Position) (Tail, error) {
	end, _, err := readCommitEnd(db, storeChanged)
	if end.position != after && err == nil {
		end, _, err = readCommitEnd(db, storeDeferred)
	}
	if end.position != after {
		end = in.changedAtOpening
	}
	base, baseErr := writebuf.ReadBase(db, keyRedo)
	if err = firstError(err, baseErr); err != nil || end.position != after || end.lastRedo < uint64(base) {
		return nil, err
	}
	var pb pebble.Batch
	if err := pb.DeleteRange(appendNumbers([]byte{keyRedo}, end.lastRedo+1), []byte{keyRedo + 1}, nil); err != nil {
		return nil, err
	}
	return newFormerTail(&pb, base, Lineage{Store: in.s.Lineage().Store, Position: after, Copied: after})
}

func (in *instance) applyFormerTail(t Tail) error {
	if err := checkFormerTail(pebbledb.Direct{Reader: in.db}, t); errors.Is(err, ErrOtherBase) {
		return nil
	} else if err != nil {
		return err
	}
	pb := in.db.NewBatch()
	defer func() { _ = pb.Close() }()
	if err := pb.SetRepr(t[tailHeader:]); err != nil {
		return err
	}
	return in.db.Write(pb, pebble.Sync)
}

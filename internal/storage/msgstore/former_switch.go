package msgstore

import (
	"github.com/cockroachdb/pebble/v2"

	"github.com/mqadmin/mqadmin/internal/storage/pebbledb"
	"github.com/mqadmin/mqadmin/internal/storage/writebuf"
)

// This file changes between the two write paths. That changes no record, so each copy does it by itself: the store between two commits,
// and the replica before the first Changes of a journal.

// pathRequest is the last argument of UseJournal.
type pathRequest int32

const (
	requestNone pathRequest = iota
	requestJournal
	requestFormer
)

// UseJournal chooses between the journal and the write path of the previous release. A store keeps its path until then, and a new one
// has a journal. No commit after a call with false uses the journal, and the replica then needs a snapshot. That is for a node that joins a
// cluster which is not finalized.
func (s *Store) UseJournal(on bool) {
	request := requestFormer
	if on {
		request = requestJournal
	}
	if pathRequest(s.pathRequest.Swap(int32(request))) != request && s.HasJournal() != on {
		s.Submit(s.NewBatch(), func(error) {}) // the store may be idle
	}
}

// HasJournal reports whether the store uses its journal at present.
func (s *Store) HasJournal() bool {
	s.mu.RLock()
	defer s.mu.RUnlock()
	return s.in != nil && s.in.journaled.Load() != nil
}

// convertToJournal gives the redo records their own keys, and begins a journal.
func convertToJournal(db *pebbledb.DB, segmentBytes func() int64) (*journaled, error) {
	pb := db.NewBatch()
	defer func() { _ = pb.Close() }()
	s, err := readFormerSummary(db)
	if err = firstError(err, writebuf.Recover(db.DB, keyRedo, pb), pb.Delete(appendName(nil, keyStore, storeProgress), nil)); err != nil {
		return nil, err
	}
	return createJournal(db, segmentBytes, s, pb)
}

// beginJournalAfter applies the last changes of the former write path to a replica, and gives it a journal.
func (r *Replica) beginJournalAfter(former []Changes) error {
	if err := r.applyFormer(former, r.Progress()); err != nil {
		return err
	}
	d, err := convertToJournal(r.db, r.chooseSegmentBytes)
	if err == nil {
		r.journaled.Store(d)
	}
	return err
}

// beginJournalIfRequested follows a commit that has been answered. It waits for a later one while there are unsent writes, because one
// Changes cannot have both kinds.
func (in *instance) beginJournalIfRequested() {
	isRequested := pathRequest(in.s.pathRequest.Load()) == requestJournal && in.journal == nil
	if !isRequested || in.path.countUnsent() > 0 || in.s.isSealed.Load() || in.s.loadDiskState() >= diskExhausted {
		return
	}
	d, err := convertToJournal(in.db, in.s.chooseSegmentBytes)
	if err != nil {
		in.db.Fail(err)
		return
	}
	in.format, d.summary.progress = formatJournal, Progress{}
	in.setPath(newJournalPath(in, d))
}

// endJournalIfRequested precedes a commit.
func (in *instance) endJournalIfRequested() {
	if pathRequest(in.s.pathRequest.Load()) != requestFormer || in.journal == nil {
		return
	}
	in.stopCollecting()
	in.path.flush()
	if err := in.endJournal(); err != nil {
		in.db.Fail(err)
	}
}

func (in *instance) endJournal() error {
	if err := in.db.ResumeLog(); err != nil {
		return err
	}
	pb, l := in.db.NewBatch(), in.journal.summary.lineage
	defer func() { _ = pb.Close() }()
	err := firstError(pb.Set(appendName(nil, keyStore, storeFormat), []byte{formatTickets}, nil), pb.Delete([]byte(journalMarkKey), nil))
	if l.Store != 0 {
		err = firstError(err, pb.Set(appendName(nil, keyStore, storeLineage), l.appendBinary(nil), nil),
			setCommitEnd(pb, storeChanged, commitEnd{position: l.Position}))
	}
	if err = firstError(err, in.db.Write(pb, pebble.Sync), in.db.SyncLogs(), in.db.RemoveJournal()); err != nil {
		return err
	}
	path, _, err := in.openFormerPath()
	if err == nil {
		in.format = formatTickets
		in.setPath(path)
	}
	return err
}

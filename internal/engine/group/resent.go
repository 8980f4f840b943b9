package group

import (
	"cmp"
	"maps"
	"slices"

	"github.com/mqadmin/mqadmin/internal/base/fields"
	"github.com/mqadmin/mqadmin/internal/engine/disklist"
	"github.com/mqadmin/mqadmin/internal/engine/queue"
	"github.com/mqadmin/mqadmin/internal/engine/txn"
	"github.com/mqadmin/mqadmin/internal/storage/msgstore"
)

// A job is resent if its publisher may have given it to a node that cannot be asked. It is stored and acknowledged, but waits in a segment
// of its own until that node has answered. A note of the segment has the queue.Attempt of each job.

// Resent is such a job.
type Resent struct {
	queue.Attempt
	// IsRepeat is for the caller to set: another node has accepted the job before.
	IsRepeat bool

	segment *segment
	seq     uint64
}

func (m *Manager) mayBeRepeat(a *queue.Attempt) bool {
	return a != nil && m.failover.MayHaveAccepted(a.Session)
}

func (p *partition) addResent(tx *txn.Tx, it *disklist.Item, a queue.Attempt) {
	run := p.m.cfg.Txns.Run()
	var s *segment
	if i := slices.IndexFunc(p.segments, func(s *segment) bool { return s.resent != nil && s.run == run }); i >= 0 {
		s = p.segments[i]
	} else {
		s = p.addSegment(p.m.cfg.Store, nameSegment(p.key, classReturned, tx.NewID()), msgstore.QueueInfo{})
		s.resent, s.run = map[uint64]queue.Attempt{}, run
	}
	it.Entry.To.Cluster = p.m.cfg.Cluster.ClusterID()
	s.Spill(tx, it)
	s.resent[it.Seq], s.isIdle = a, false
	tx.Batch().PutNote(s.Name, it.Seq, a.AppendBinary(nil))
	p.m.hasResent.Store(true)
}

func (s *segment) restoreResent() error {
	if s.class != classReturned || s.Len() == 0 {
		return nil
	}
	return s.p.m.cfg.Store.Notes(s.Name, func(seq uint64, r *fields.Reader) {
		if s.resent == nil {
			s.resent = map[uint64]queue.Attempt{}
		}
		s.resent[seq] = queue.ReadAttempt(r)
		s.p.m.hasResent.Store(true)
	})
}

// HasResent reports whether ListResent may return a job. It does not block.
func (m *Manager) HasResent() bool { return m.hasResent.Load() }

// ListResent returns up to a page of resent jobs, in the order of their arrival in each segment. It omits those that are held.
func (m *Manager) ListResent() (list []Resent) {
	m.cfg.Txns.Do(func(*txn.Tx) {
		hasResent := false
		for s := range m.ownSegments {
			hasResent = hasResent || len(s.resent) > 0
			if s.isHeld {
				continue
			}
			for _, seq := range slices.Sorted(maps.Keys(s.resent)) {
				list = append(list, Resent{Attempt: s.resent[seq], segment: s, seq: seq})
			}
		}
		m.hasResent.Store(hasResent)
	})
	return list[:min(len(list), maxResent)]
}

// maxResent limits the size of a question to the other nodes.
const maxResent = 4 * maxMoves

// SettleResent deletes the repeats among some results of ListResent, and lets the others be dispatched. A job that cannot be read at
// present is listed again.
func (m *Manager) SettleResent(list []Resent) {
	for part := range slices.Chunk(list, disklist.PageSize) {
		m.cfg.Txns.Do(func(tx *txn.Tx) {
			for _, job := range part {
				job.settle(tx)
			}
		})
	}
}

func (r Resent) settle(tx *txn.Tx) {
	s, p := r.segment, r.segment.p
	if s.isHeld || !s.IsReadable() || !s.sweepGone(tx) {
		return
	}
	it, err := s.Find(r.seq)
	s.logRead(err)
	if err != nil {
		return
	}
	delete(s.resent, r.seq)
	switch {
	case it == nil: // it has expired, was purged, or was dispatched from the replica
	case !r.IsRepeat:
		p.addStored(tx, classReturned, &s.take(tx, it).Stored)
	case p.isDelayed():
		s.take(tx, it)
	default: // the other node has counted it
		s.take(tx, it)
		counters := p.count(tx)
		counters.Accepted = cmp.Or(counters.Accepted, 1) - 1
		p.m.cfg.Queues.CountJobOut()
	}
	tx.Sync() // the other node does not keep its answer for long
}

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

// A job is "resent" if its publisher may already have given it to a node that cannot be asked. For example, a client sends a QoS 2
// PUBLISH to node A, which loses power before the client has the PUBREC. The client connects to node B, and sends the PUBLISH again. If A
// has stored the job without B, dispatching it on B would repeat it.
//
// B therefore stores and acknowledges the job, but keeps it in a separate segment. When A has answered or is accounted for, SettleResent
// either deletes the job or moves it to the waiting ones. For each job, a note of the segment has the queue.Attempt about which B has to
// ask.

// mayBeRepeat reports whether a job has to wait as a resent one. a is nil unless its publisher has sent it before.
func (m *Manager) mayBeRepeat(a *queue.Attempt) bool {
	return a != nil && m.cfg.Failover.MayHaveAccepted(a.Session)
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

// HasResent implements queue.ResentKeeper.
func (m *Manager) HasResent() bool { return m.hasResent.Load() }

// ListResent implements queue.ResentKeeper.
func (m *Manager) ListResent() (list []queue.Attempt) {
	for _, job := range m.findResent() {
		list = append(list, job.Attempt)
	}
	return list
}

// resentJob is a resent job with its place in a segment.
type resentJob struct {
	queue.Attempt
	segment *segment
	seq     uint64
}

// findResent returns up to a page of resent jobs, in the order of their arrival in each segment. It omits those that are held.
func (m *Manager) findResent() (list []resentJob) {
	m.cfg.Txns.Do(func(*txn.Tx) {
		hasResent := false
		for s := range m.ownSegments {
			hasResent = hasResent || len(s.resent) > 0
			if s.isHeld {
				continue
			}
			for _, seq := range slices.Sorted(maps.Keys(s.resent)) {
				list = append(list, resentJob{s.resent[seq], s, seq})
			}
		}
		m.hasResent.Store(hasResent)
	})
	return list[:min(len(list), queue.MaxAttempts)]
}

// SettleResent implements queue.ResentKeeper.
func (m *Manager) SettleResent(repeats queue.Repeats) {
	for part := range slices.Chunk(m.findResent(), disklist.PageSize) {
		m.cfg.Txns.Do(func(tx *txn.Tx) {
			for _, job := range part {
				if isRepeat, isKnown := repeats[job.Attempt]; isKnown {
					job.settle(tx, isRepeat)
				}
			}
		})
	}
}

func (r resentJob) settle(tx *txn.Tx, isRepeat bool) {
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
	case !isRepeat:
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

package group

import (
	"cmp"
	"context"
	"maps"
	"slices"

	"github.com/mqadmin/mqadmin/internal/base/fields"
	"github.com/mqadmin/mqadmin/internal/engine/disklist"
	"github.com/mqadmin/mqadmin/internal/engine/queue"
	"github.com/mqadmin/mqadmin/internal/engine/txn"
	"github.com/mqadmin/mqadmin/internal/engine/waits"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/storage/msgstore"
)

// hold is the state of Hold.
type hold struct {
	// edition counts the calls of Hold. A report covers only the hold during which it was requested, so Release has to name the edition.
	edition uint64
	// isLong says that the report is not expected soon, so new jobs no longer wait behind the held ones; see BypassHeld.
	isLong bool
}

// Hold stops dispatching the jobs that are stored now, because another node may have dispatched them from the replica.
func (m *Manager) Hold() {
	m.cfg.Txns.Do(func(tx *txn.Tx) {
		m.hold = hold{edition: m.hold.edition + 1}
		m.peers.beginEpoch(tx)
		for s := range m.ownSegments {
			if s.CountStored() > 0 {
				s.isHeld, s.isOpen = true, false
				s.p.resetIndex()
			}
		}
	})
}

func (m *Manager) ownSegments(yield func(*segment) bool) {
	for _, p := range m.partitions {
		for _, s := range p.segments {
			if s.isOwn() && !yield(s) {
				return
			}
		}
	}
}

// ListSegments returns the names of this node's segments and of its outboxes with jobs, which are the argument for ReportTaken on other
// nodes. edition is the argument for Release. isHeld reports whether any of these lists is held.
func (m *Manager) ListSegments() (segments Segments, edition uint64, isHeld bool) {
	segments = Segments{}
	m.cfg.Txns.Do(func(tx *txn.Tx) {
		outboxes, isOutboxHeld := m.cfg.Outboxes.ListWithJobs(tx)
		for _, t := range outboxes {
			segments[t.Name()] = nil
		}
		edition, isHeld = m.hold.edition, isOutboxHeld
		for s := range m.ownSegments {
			segments[s.Name], isHeld = nil, isHeld || s.isHeld
		}
	})
	return segments, edition, isHeld
}

// DeleteTaken deletes the jobs that another node has reported as taken. A long segment needs several transactions for that, and
// dispatches nothing until they are done; see IsDeletingTaken.
func (m *Manager) DeleteTaken(taken Segments) {
	m.cfg.Txns.Do(func(tx *txn.Tx) {
		taken.DeleteFrom(tx, m.cfg.Outboxes)
		for s := range m.ownSegments {
			for _, span := range taken[s.Name] {
				s.gone.Add(span)
			}
			s.swept = 0
			s.p.schedule(tx)
		}
	})
}

// IsDeletingTaken reports whether a segment may still have a job of DeleteTaken.
func (m *Manager) IsDeletingTaken() (isDeleting bool) {
	m.cfg.Txns.Do(func(tx *txn.Tx) {
		for s := range m.ownSegments {
			isDeleting = isDeleting || !s.sweepGone(tx)
		}
	})
	return isDeleting
}

// ReleaseNewer ends a Hold for the segments whose jobs were all stored after a position. The caller knows that the holder has never had
// those jobs.
func (m *Manager) ReleaseNewer(after msgstore.Position) {
	m.cfg.Txns.Do(func(tx *txn.Tx) {
		for s := range m.ownSegments {
			if !s.isHeld {
				continue
			}
			if head := s.findHead(); head != nil && head.Position > after {
				s.endHold(tx)
			}
		}
	})
}

// ReleaseRepeatable ends a Hold for the segments whose jobs may all repeat.
func (m *Manager) ReleaseRepeatable(ctx context.Context) error {
	var held []cursor
	var edition uint64
	m.cfg.Txns.Do(func(*txn.Tx) {
		edition = m.hold.edition
		for s := range m.ownSegments {
			if s.isHeld && !s.isHistory() {
				held = append(held, cursor{segment: s, last: s.Last()})
			}
		}
	})
	for _, c := range held {
		reading, stop := context.WithCancel(ctx)
		mayRepeat := true
		err := c.visitRest(reading, func(it *disklist.Item) {
			mayRepeat = mayRepeat && MayRepeat(it.Message)
			if !mayRepeat {
				stop()
			}
		})
		stop()
		if err != nil && mayRepeat {
			return err
		}
		m.cfg.Txns.Do(func(tx *txn.Tx) {
			if mayRepeat && edition == m.hold.edition {
				c.segment.endHold(tx)
			}
		})
	}
	return nil
}

func (s *segment) endHold(tx *txn.Tx) {
	s.isHeld = false
	s.p.resetIndex()
	s.p.schedule(tx)
}

// Release ends a Hold, unless another has begun since ListSegments.
func (m *Manager) Release(edition uint64) {
	m.cfg.Txns.Do(func(tx *txn.Tx) {
		for s := range m.ownSegments {
			if s.isHeld && edition == m.hold.edition {
				s.endHold(tx)
			}
			s.p.schedule(tx)
		}
	})
}

// BypassHeld lets new jobs overtake the held ones, because the holder of the replica does not answer. Jobs with the policy by_topic
// keep waiting.
func (m *Manager) BypassHeld() {
	m.cfg.Txns.Do(func(*txn.Tx) { m.hold.isLong = true })
	m.Wake()
}

// A job is "resent" if its publisher may already have given it to a node that cannot be asked. For example, a client sends a QoS 2
// PUBLISH to node A, which loses power before the client has the PUBREC. The client connects to node B, and sends the PUBLISH again. If A
// has stored the job without B, dispatching it on B would repeat it.
//
// B therefore stores and acknowledges the job, but keeps it in a separate segment. When A has answered or is accounted for, SettleResent
// either deletes the job or moves it to the waiting ones. For each job, a note of the segment has the queue.Attempt about which B has to
// ask. A message for a history waits in the same way, and readers of the history do not see it meanwhile.

// mayBeRepeat reports whether a job has to wait as a resent one. a is nil unless its publisher has sent it before.
func (m *Manager) mayBeRepeat(a *queue.Attempt) bool {
	return a != nil && m.cfg.Failover.MayHaveAccepted(a.Session)
}

func (p *partition) addResent(tx *txn.Tx, c class, it *disklist.Item, a queue.Attempt) {
	run := p.m.cfg.Txns.Run()
	var s *segment
	if i := slices.IndexFunc(p.segments, func(s *segment) bool { return s.resent != nil && s.class == c && s.run == run }); i >= 0 {
		s = p.segments[i]
	} else {
		s = p.addSegment(p.m.cfg.Store, nameSegment(p.key, c, tx.NewID()), msgstore.QueueInfo{})
		s.resent, s.run = map[uint64]queue.Attempt{}, run
	}
	it.Entry.To.Cluster = p.m.cfg.Cluster.ClusterID()
	s.Spill(tx, it)
	s.resent[it.Seq], s.isIdle = a, false
	tx.Batch().PutNote(s.Name, it.Seq, a.AppendBinary(nil))
	p.m.hasResent.Store(true)
}

func (s *segment) restoreResent() error {
	if s.class != classReturned && !s.isHistory() || s.Len() == 0 {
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
		p.addStored(tx, s.class, &s.take(tx, it).Stored)
	case p.isDelayed():
		s.take(tx, it)
	default: // the other node has counted it
		s.take(tx, it)
		counters := p.count(tx)
		counters.Accepted = cmp.Or(counters.Accepted, 1) - 1
		if !s.isHistory() {
			p.m.cfg.Queues.CountJobOut()
		}
	}
	tx.Sync() // the other node does not keep its answer for long
}

// The rest of this file reports the jobs that wait for other nodes.

// DescribeHeldJobs returns the jobs that wait for the end of a Hold.
func (m *Manager) DescribeHeldJobs() waits.Wait {
	w := waits.Wait{Kind: waits.HeldWork}
	m.cfg.Txns.Do(func(tx *txn.Tx) {
		for _, p := range m.partitions {
			w.AddGroup(p.key, p.countHeld())
		}
		m.cfg.Outboxes.AddHeldJobs(tx, &w)
	})
	return w
}

// DescribeDoubtful returns the resent and the unchecked jobs, and those that wait in the queues of members because a former node may have delivered them.
func (m *Manager) DescribeDoubtful() waits.Wait {
	w := waits.Wait{Kind: waits.DoubtfulJobs}
	m.cfg.Txns.Do(func(*txn.Tx) {
		for _, p := range m.partitions {
			unchecked := p.measure(func(s *segment) bool { return s.isUnchecked() && s.isOwn() && s.resent == nil }).count
			w.Unchecked += unchecked
			w.AddGroup(p.key, unchecked+p.measure(func(s *segment) bool { return s.resent != nil }).count)
		}
		m.cfg.Queues.CountJobsInDoubt(func(member message.SessionID, name, filter string) {
			w.AddGroup(Key{Mountpoint: member.Mountpoint, Name: name, Filter: filter}, 1)
		})
	})
	return w
}

// CountAdopted returns the jobs of each group that are still in the replica of a node. ok is false unless that replica is adopted.
func (m *Manager) CountAdopted(node message.NodeID) (jobs map[Key]int64, ok bool) {
	jobs = map[Key]int64{}
	m.cfg.Txns.Do(func(*txn.Tx) {
		_, ok = m.peers.adopted[node]
		for _, p := range m.partitions {
			jobs[p.key] = p.measure(func(s *segment) bool {
				isFromNode := !s.isOwn() && s.taken.node == node
				return isFromNode && (s.hasJobs() || s.isDelayed())
			}).count
		}
	})
	return jobs, ok
}

func (p *partition) countHeld() int64 {
	return p.measure(func(s *segment) bool { return s.isHeld && s.hasJobs() }).count
}

// ListOrderWaits returns the jobs that a node without a link stops, as partition.isStopped decides.
func (m *Manager) ListOrderWaits() (list waits.List) {
	m.cfg.Txns.Do(func(*txn.Tx) {
		for _, peer := range m.peers.list {
			if peer.State == Awaited {
				list.Add(m.describeStopped(peer))
			}
		}
	})
	return list
}

func (m *Manager) describeStopped(peer Peer) waits.Wait {
	w := waits.Wait{Kind: waits.TopicOrder, For: peer.Node}
	isCovered := slices.Contains(m.peers.covered, peer.Node)
	for _, p := range m.partitions {
		if isStopped := !isCovered || p.awaitsQueues; isStopped && p.isOrdered {
			w.AddGroup(p.key, p.measure((*segment).waitsInOrder).count)
		}
	}
	return w
}

// waitsInOrder reports whether the segment has waiting jobs with the policy by_topic.
func (s *segment) waitsInOrder() bool {
	if !s.isWaiting() {
		return false
	}
	head := s.findHead()
	return head != nil && s.p.isByTopic(&head.Entry.Job)
}

// requestMarks finds the requests for grants that have waited for long. Requests are numbered in order, so it is enough to remember the
// number of the last one every quietWait. A request needs no time of its own then.
type requestMarks struct {
	// last is the number of the last request at peers.markedAt.
	last uint64
	// late is last as it was quietWait earlier. It is 0 if all requests up to it had their answers at peers.markedAt.
	late uint64
}

func (ps *peers) markRequests(tx *txn.Tx) {
	if tx.Now().Sub(ps.markedAt) < quietWait {
		return
	}
	ps.markedAt = tx.Now()
	for _, p := range ps.m.partitions {
		marks := requestMarks{last: p.topics.LastRequest()}
		if len(p.topics.CountUnanswered(p.marks.last)) > 0 {
			marks.late = p.marks.last
		}
		p.marks = marks
	}
}

// ListGrantWaits returns the topics for which a node with a link has not granted a job for at least quietWait.
func (m *Manager) ListGrantWaits() (list waits.List) {
	m.cfg.Txns.Do(func(*txn.Tx) {
		for _, p := range m.partitions {
			if p.marks.late == 0 {
				continue
			}
			for node, topics := range p.topics.CountUnanswered(p.marks.late) {
				w := waits.Wait{Kind: waits.TopicGrant, For: node}
				w.AddGroup(p.key, topics)
				list.Add(w)
			}
		}
	})
	return list
}

package group

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"strings"

	"github.com/mqadmin/mqadmin/internal/base/fields"
	"github.com/mqadmin/mqadmin/internal/engine/disklist"
	"github.com/mqadmin/mqadmin/internal/engine/txn"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/mqtt/ticket"
	"github.com/mqadmin/mqadmin/internal/storage/msgstore"
)

// While a node is down, the holder of its replica dispatches its jobs. No job may be dispatched by both, so each side follows a rule:
//
//   - The holder never changes the replica. It records in its own store which jobs it has taken, in the batch that dispatches them.
//   - A node that returns holds its stored jobs until it has these records, and has deleted the jobs that they name.
//
// For example, node A fails with the jobs 1 to 100 in a segment, and B holds its replica:
//
//  1. B calls AdoptReplica, and dispatches the jobs 1 to 40. Its takenJobs for the segment now has that span.
//  2. A starts, and New marks the segment as held. A sends the result of ListSegments to B.
//  3. B calls ReportTaken, which ends the adoption and returns the span.
//  4. A calls DeleteTaken with the span, and then Release. It continues with job 41.
//
// Package failover makes the calls on A, and package standin those on B.

// takenJobs records the jobs that this node has taken from one segment or outbox of another node. It is stored as a note.
type takenJobs struct {
	node message.NodeID
	// seqs has the sequence numbers of the jobs, or for an outbox the times of their tickets. It only grows.
	seqs ticket.Spans
}

func nameTaken(segment message.SessionID) message.SessionID {
	segment.ClientID = prefixTaken + segment.ClientID
	return segment
}

func parseTaken(name message.SessionID) (_ message.SessionID, ok bool) {
	name.ClientID, ok = strings.CutPrefix(name.ClientID, prefixTaken)
	return name, ok
}

// recordTaken stores that this node has taken jobs from a list of another node, and returns the record of that list. Without spans, it
// only prepares the record.
func (m *Manager) recordTaken(tx *txn.Tx, node message.NodeID, list message.SessionID, spans ...ticket.Span) *takenJobs {
	t := cmp.Or(m.taken[list], &takenJobs{node: node})
	m.taken[list] = t
	for _, span := range spans {
		t.seqs.Add(span)
	}
	if len(spans) > 0 {
		t.save(tx, list)
	}
	return t
}

// addTaken adds a stored record to that of a segment.
func (m *Manager) addTaken(segment message.SessionID, r *fields.Reader) *takenJobs {
	t := cmp.Or(m.taken[segment], &takenJobs{node: message.NodeID(r.Number())})
	for _, span := range ticket.ReadSpans(r) {
		t.seqs.Add(span)
	}
	m.taken[segment] = t
	return t
}

func (t *takenJobs) save(tx *txn.Tx, segment message.SessionID) {
	tx.Batch().PutNote(nameTaken(segment), 0, t.seqs.AppendBinary(fields.AppendNumbers(nil, uint64(t.node))))
}

// AdoptReplica adds the segments, counters and keys in the replica of a node to the partitions of this node, until DropReplica. A second
// call for the same node replaces the first.
//
// Both functions are called inside the transaction that adopts the segments. If isDown returns false, nothing is adopted, because the
// node may have returned and got its report already. If isTrusted returns false, the node may be dispatching its jobs too, so only those
// that may repeat are dispatched here.
func (m *Manager) AdoptReplica(node message.NodeID, store Store, isTrusted, isDown func() bool) error {
	counters, gaps := map[Key]tallies{}, map[Key]gap{}
	copies, generations := map[message.SessionID][]byte{}, map[Key][]*generation{}
	segments, err := readStore(store, func(name message.SessionID, r *fields.Reader) {
		if k, ok := parseName(prefixCounters, name); ok {
			own, t := readCounters(r), readTallies(r)
			t.set(ownTally, addCounters(t[ownTally], own))
			counters[k] = t
		} else if k, ok := parseName(prefixGap, name); ok {
			gaps[k] = readGap(r)
		} else if strings.HasPrefix(name.ClientID, prefixCopy) {
			copies[name] = slices.Clone(r.Rest)
		} else if k, g := parseGeneration(name, store); g != nil {
			g.node, generations[k] = node, append(generations[k], g)
		}
	})
	maps.DeleteFunc(segments, func(_ message.SessionID, on msgstore.QueueInfo) bool { return on.Messages == 0 })
	if err != nil {
		return err
	}
	m.cfg.Txns.Do(func(tx *txn.Tx) {
		if !isDown() {
			return
		}
		m.dropReplica(tx, node)
		m.peers.recordAdoption(tx, node)
		m.adoptKeys(node, generations, isTrusted())
		for k, c := range counters {
			m.findPartition(k).adopted[node] = c
		}
		for name, record := range copies {
			m.ensureCopy(name).read(&fields.Reader{Rest: record})
		}
		for k, g := range gaps {
			m.findPartition(k).gap.extend(g)
		}
		for name, on := range segments {
			k, _ := ParseSegment(name)
			s := m.findPartition(k).addSegment(store, name, on)
			s.taken = m.recordTaken(tx, node, name)
			s.gone = slices.Clone(s.taken.seqs)
			s.mayBeSplitBrain = !isTrusted()
			s.p.resetIndex()
			s.p.schedule(tx)
		}
	})
	return nil
}

// RescueJob moves a job from the last commit in the replica of a node into this node's store, unless this node has taken it before. The
// store of that node may have lost the commit. It may also have kept it, so the job is recorded as taken, like a dispatched one.
func (m *Manager) RescueJob(tx *txn.Tx, node message.NodeID, segment message.SessionID, job *msgstore.Stored) {
	if t := m.taken[segment]; t != nil && t.seqs.Has(ticket.Time(job.Seq)) {
		return
	}
	p, span := m.findPartition(keyOf(job)), ticket.Span{After: ticket.Time(job.Seq - 1), Until: ticket.Time(job.Seq)}
	t := m.recordTaken(tx, node, segment, span)
	for _, s := range p.segments {
		if s.taken == t { // the replica is still adopted
			s.gone.Add(span)
			s.swept = 0
		}
	}
	p.addStored(tx, classReturned, job)
}

// DropReplica ends AdoptReplica.
func (m *Manager) DropReplica(node message.NodeID) {
	m.cfg.Txns.Do(func(tx *txn.Tx) { m.dropReplica(tx, node) })
}

func (m *Manager) dropReplica(tx *txn.Tx, node message.NodeID) {
	m.peers.endAdoption(tx, node)
	m.keyPeers.setCovered(node, false)
	for _, p := range m.partitions {
		p.forgetGenerations(func(g *generation) bool { return g.node == node })
		p.keys.isStalled = false
		isAdopted := func(s *segment) bool { return !s.isOwn() && s.taken.node == node }
		for _, s := range p.segments {
			if isAdopted(s) {
				s.Abandon()
			}
		}
		before := len(p.segments)
		p.segments = slices.DeleteFunc(p.segments, isAdopted)
		if len(p.segments) < before {
			p.resetIndex()
		}
		delete(p.adopted, node)
		p.schedule(tx)
	}
}

// Segments maps the names of segments and outboxes to sequence numbers. A node that asks for a report lists its names without numbers,
// and the report has the jobs that were taken from each.
type Segments map[message.SessionID]ticket.Spans

// AppendBinary appends the encoding that DecodeSegments reads.
func (s Segments) AppendBinary(b []byte) []byte {
	for name, seqs := range s {
		b = seqs.AppendBinary(fields.AppendStrings(b, name.Mountpoint, name.ClientID))
	}
	return b
}

// DecodeSegments reverses AppendBinary.
func DecodeSegments(b []byte) (Segments, error) {
	s, r := Segments{}, fields.Reader{Rest: b}
	for len(r.Rest) > 0 {
		name := message.SessionID{Mountpoint: r.Text(), ClientID: r.Text()}
		s[name] = ticket.ReadSpans(&r)
	}
	return s, r.Err
}

// ReportTaken answers a node that has returned and has listed its segments. It stops dispatching from that node's replica, and returns
// the jobs that this node has taken from these segments. It keeps those records, because the node may fail again before it has deleted
// the jobs. It forgets the records of the segments that the node no longer has.
func (m *Manager) ReportTaken(ctx context.Context, node message.NodeID, segments Segments) (Segments, error) {
	taken := Segments{}
	m.cfg.Txns.Do(func(tx *txn.Tx) {
		m.dropReplica(tx, node)
		for name, t := range m.taken {
			if segments.includes(name) {
				taken[name] = slices.Clone(t.seqs)
			} else if t.node == node {
				delete(m.taken, name)
				tx.LazyBatch().DeleteSession(nameTaken(name))
			}
		}
	})
	if len(taken) == 0 {
		return taken, nil
	}
	// The node will delete these jobs, so the batches that have taken them must be durable first.
	return taken, m.cfg.Txns.Flush(ctx)
}

// ListTaken returns the jobs that this node has taken from another one, and has not forgotten in ReportTaken.
func (m *Manager) ListTaken(node message.NodeID) Segments {
	segments := Segments{}
	m.cfg.Txns.Do(func(*txn.Tx) {
		for name, t := range m.taken {
			if t.node == node {
				segments[name] = slices.Clone(t.seqs)
			}
		}
	})
	return segments
}

// ReadTaken returns the jobs that another node has taken from this one, according to the replica of that node's store.
func (m *Manager) ReadTaken(replica disklist.Store) (Segments, error) {
	taken := Segments{}
	_, err := readStore(replica, func(name message.SessionID, r *fields.Reader) {
		if segment, ok := parseTaken(name); ok && message.NodeID(r.Number()) == m.cfg.Self {
			taken[segment] = ticket.ReadSpans(r)
		}
	})
	return taken, err
}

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

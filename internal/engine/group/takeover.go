package group

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/mqadmin/mqadmin/internal/base/fields"
	"github.com/mqadmin/mqadmin/internal/engine/disklist"
	"github.com/mqadmin/mqadmin/internal/engine/outbox"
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

// The holder also takes the jobs in the outboxes of a replica, if their members have ended. It records them in a takenJobs, as it does
// for a segment. Unlike a segment, an outbox uses its sequence numbers again, so the record identifies the jobs by their tickets. There
// is one record for each run, and it has the times of that run's tickets.

func nameOutboxRun(t outbox.Target, run ticket.Run) message.SessionID {
	name := t.Name()
	name.ClientID += "\x00" + strconv.FormatUint(uint64(run), 16)
	return name
}

// parseOutboxRun reverses nameOutboxRun. It returns false for a segment.
func parseOutboxRun(name message.SessionID) (_ outbox.Target, _ ticket.Run, ok bool) {
	end := max(strings.LastIndexByte(name.ClientID, 0), 0)
	run, err := strconv.ParseUint(strings.TrimPrefix(name.ClientID[end:], "\x00"), 16, 64)
	name.ClientID = name.ClientID[:end]
	t, ok := outbox.ParseName(name)
	return t, ticket.Run(run), ok && err == nil
}

// includes reports whether a node has asked for a record. It names its outboxes without their runs.
func (s Segments) includes(record message.SessionID) bool {
	_, ok := s[record]
	if t, _, isOutbox := parseOutboxRun(record); isOutbox && !ok {
		_, ok = s[t.Name()]
	}
	return ok
}

// DeleteFrom deletes the recorded jobs from the outboxes of a store or of its replica.
func (s Segments) DeleteFrom(tx *txn.Tx, outboxes *outbox.Manager) {
	for name, times := range s {
		if t, run, ok := parseOutboxRun(name); ok {
			outboxes.DeleteTaken(tx, t, ticket.Set{{Run: run, Spans: times}})
		}
	}
}

// TakeUndelivered is OnUndelivered for a job in an outbox of another node's replica.
func (m *Manager) TakeUndelivered(tx *txn.Tx, node message.NodeID, from outbox.Target, job *msgstore.Stored) {
	t := job.Entry.Ticket
	m.recordTaken(tx, node, nameOutboxRun(from, t.Run), ticket.Span{After: t.Previous, Until: t.Time})
	m.OnUndelivered(tx, from, job, true)
}

// ReadSettled returns the tickets of the jobs that a node has settled, according to its replica.
func ReadSettled(replica disklist.Store) (settled ticket.Set, err error) {
	err = replica.Notes(message.SessionID{ClientID: nameIntake}, func(_ uint64, r *fields.Reader) { settled = ticket.ReadSet(r) })
	return settled, err
}

// countPage is the number of entries that a scan of a list reads at once.
const countPage = 256

// CountInReplica returns the jobs of each group, and all dead letters, that this node has not taken from the replica of another node.
func (m *Manager) CountInReplica(store *msgstore.Store) (jobs map[Key]int64, deadLetters int, err error) {
	segments, err := readStore(store, func(message.SessionID, *fields.Reader) {})
	if err != nil {
		return nil, 0, err
	}
	jobs = map[Key]int64{}
	for name, on := range segments {
		taken, err := m.countTaken(store, name)
		if err != nil {
			return nil, 0, err
		}
		switch k, _ := ParseSegment(name); classOf(name) {
		case classDead:
			deadLetters += on.Messages - taken
		case classHistory: // no member ever gets them
		default:
			jobs[k] += int64(on.Messages - taken)
		}
	}
	return jobs, deadLetters, nil
}

// countTaken reads the segment, because the spans of taken jobs also cover jobs that its node had deleted itself.
func (m *Manager) countTaken(store *msgstore.Store, segment message.SessionID) (count int, err error) {
	var seqs ticket.Spans
	m.cfg.Txns.Do(func(*txn.Tx) {
		if t := m.taken[segment]; t != nil {
			seqs = slices.Clone(t.seqs)
		}
	})
	if len(seqs) == 0 {
		return 0, nil
	}
	err = visitEntries(store, segment, uint64(seqs.Latest()), func(job *msgstore.Stored) bool {
		if seqs.Has(ticket.Time(job.Seq)) {
			count++
		}
		return true
	})
	return count, err
}

// visitEntries calls visit for the stored entries of a list up to a sequence number, until it returns false. Large messages are omitted.
func visitEntries(store disklist.Store, name message.SessionID, last uint64, visit func(*msgstore.Stored) bool) error {
	for from := uint64(1); ; {
		page, err := store.ListQueue(name, from, countPage)
		for i := range page {
			if page[i].Seq > last || !visit(&page[i]) {
				return nil
			}
			from = page[i].Seq + 1
		}
		if len(page) == 0 {
			return err
		}
	}
}

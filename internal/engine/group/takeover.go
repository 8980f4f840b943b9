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

// While a node is down, the holder of its replica lends its jobs. The holder never changes the replica. It records in its own store
// which jobs it has taken, in the batch that lends them. A node that returns asks for these records before it lends its jobs.

// takenJobs are the jobs that this node has taken from one lane of another node.
type takenJobs struct {
	node message.NodeID
	seqs ticket.Spans
}

func nameTaken(lane message.SessionID) message.SessionID {
	lane.ClientID = prefixTaken + lane.ClientID
	return lane
}

func parseTaken(name message.SessionID) (_ message.SessionID, ok bool) {
	name.ClientID, ok = strings.CutPrefix(name.ClientID, prefixTaken)
	return name, ok
}

// addTaken adds a stored record to that of a lane.
func (m *Manager) addTaken(lane message.SessionID, r *fields.Reader) *takenJobs {
	t := cmp.Or(m.taken[lane], &takenJobs{node: message.NodeID(r.Number())})
	for _, span := range ticket.ReadSpans(r) {
		t.seqs.Add(span)
	}
	m.taken[lane] = t
	return t
}

func (t *takenJobs) save(tx *txn.Tx, lane message.SessionID) {
	tx.Batch().PutNote(nameTaken(lane), 0, t.seqs.AppendBinary(fields.AppendNumbers(nil, uint64(t.node))))
}

// AdoptReplica lends the jobs in the replica of a node, until DropReplica. isDown is called inside the transaction, so that no job
// is taken after the node has asked. mayFork says that the node may be lending its jobs too.
func (m *Manager) AdoptReplica(node message.NodeID, store disklist.Store, mayFork bool, isDown func() bool) error {
	counters := map[Key]tallies{}
	lanes, err := readStore(store, func(name message.SessionID, r *fields.Reader) {
		if k, ok := parseName(prefixCounters, name); ok {
			own, t := readCounters(r), readTallies(r)
			t.set(ownTally, addCounters(t[ownTally], own))
			counters[k] = t
		}
	})
	maps.DeleteFunc(lanes, func(_ message.SessionID, on msgstore.QueueInfo) bool { return on.Messages == 0 })
	if err != nil {
		return err
	}
	m.cfg.Txns.Do(func(tx *txn.Tx) {
		if !isDown() {
			return
		}
		m.dropReplica(tx, node)
		for k, c := range counters {
			m.findPartition(k).adopted[node] = c
		}
		for name, on := range lanes {
			k, _ := ParseLane(name)
			l := m.findPartition(k).addLane(store, name, on)
			l.taken = cmp.Or(m.taken[name], &takenJobs{node: node})
			l.gone, m.taken[name], l.mayFork = slices.Clone(l.taken.seqs), l.taken, mayFork
			l.p.resetIndex()
			l.p.schedule(tx)
		}
	})
	return nil
}

// RescueJob takes a job from a lane in a replica that is about to be replaced, unless this node has taken it before.
func (m *Manager) RescueJob(tx *txn.Tx, lane message.SessionID, job *msgstore.Stored) {
	if t := m.taken[lane]; t == nil || !t.seqs.Has(ticket.Time(job.Seq)) {
		m.findPartition(keyOf(job)).addStored(tx, classReturned, job)
	}
}

// DropReplica ends AdoptReplica.
func (m *Manager) DropReplica(node message.NodeID) {
	m.cfg.Txns.Do(func(tx *txn.Tx) { m.dropReplica(tx, node) })
}

func (m *Manager) dropReplica(tx *txn.Tx, node message.NodeID) {
	for _, p := range m.partitions {
		isAdopted := func(l *lane) bool { return !l.isOwn() && l.taken.node == node }
		for _, l := range p.lanes {
			if isAdopted(l) {
				l.Abandon()
			}
		}
		before := len(p.lanes)
		if p.lanes = slices.DeleteFunc(p.lanes, isAdopted); len(p.lanes) < before {
			p.resetIndex()
		}
		delete(p.adopted, node)
		p.schedule(tx)
	}
}

// Lanes has sequence numbers for each of some lanes.
type Lanes map[message.SessionID]ticket.Spans

// AppendBinary appends the encoding that DecodeLanes reads.
func (l Lanes) AppendBinary(b []byte) []byte {
	for name, seqs := range l {
		b = seqs.AppendBinary(fields.AppendStrings(b, name.Mountpoint, name.ClientID))
	}
	return b
}

// DecodeLanes reverses AppendBinary.
func DecodeLanes(b []byte) (Lanes, error) {
	l, r := Lanes{}, fields.Reader{Rest: b}
	for len(r.Rest) > 0 {
		name := message.SessionID{Mountpoint: r.Text(), ClientID: r.Text()}
		l[name] = ticket.ReadSpans(&r)
	}
	return l, r.Err
}

// ReportTaken answers a node that has returned with some lanes. It stops lending from the node's replica, and forgets the lanes that
// the node no longer has.
func (m *Manager) ReportTaken(ctx context.Context, node message.NodeID, lanes Lanes) (Lanes, error) {
	taken := Lanes{}
	m.cfg.Txns.Do(func(tx *txn.Tx) {
		m.dropReplica(tx, node)
		for name, t := range m.taken {
			if _, ok := lanes[name]; ok {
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
	return taken, m.cfg.Txns.Flush(ctx) // the node deletes these jobs
}

// hold is the state of Hold.
type hold struct {
	edition uint64
	// isLong: new jobs no longer wait behind the held ones.
	isLong bool
}

// Hold stops lending the jobs that are stored now, because another node may have lent them from the replica.
func (m *Manager) Hold() {
	m.cfg.Txns.Do(func(*txn.Tx) {
		m.hold = hold{edition: m.hold.edition + 1}
		for l := range m.ownLanes {
			if l.CountStored() > 0 {
				l.isHeld, l.isOpen = true, false
				l.p.resetIndex()
			}
		}
	})
}

func (m *Manager) ownLanes(yield func(*lane) bool) {
	for _, p := range m.partitions {
		for _, l := range p.lanes {
			if l.isOwn() && !yield(l) {
				return
			}
		}
	}
}

// ListLanes returns the argument for ReportTaken on other nodes, and the one for Release.
func (m *Manager) ListLanes() (lanes Lanes, edition uint64, isHeld bool) {
	lanes = Lanes{}
	m.cfg.Txns.Do(func(*txn.Tx) {
		edition = m.hold.edition
		for l := range m.ownLanes {
			lanes[l.Name], isHeld = nil, isHeld || l.isHeld
		}
	})
	return lanes, edition, isHeld
}

// DeleteTaken deletes the jobs that another node has taken.
func (m *Manager) DeleteTaken(taken Lanes) {
	m.cfg.Txns.Do(func(tx *txn.Tx) {
		for l := range m.ownLanes {
			for _, span := range taken[l.Name] {
				l.gone.Add(span)
			}
			l.swept = 0
			l.p.schedule(tx)
		}
	})
}

// Release ends a Hold, unless another has begun since ListLanes.
func (m *Manager) Release(edition uint64) {
	m.cfg.Txns.Do(func(tx *txn.Tx) {
		for l := range m.ownLanes {
			if l.isHeld && edition == m.hold.edition {
				l.isHeld = false
				l.p.resetIndex() // its jobs precede those that have overtaken it
			}
			l.p.schedule(tx)
		}
	})
}

// BypassHeld lets new jobs overtake the held ones, because the holder of the replica does not answer.
func (m *Manager) BypassHeld() {
	m.cfg.Txns.Do(func(*txn.Tx) { m.hold.isLong = true })
	m.Wake()
}

package group

import (
	"cmp"
	"math"

	"github.com/mqadmin/mqadmin/internal/base/fields"
	"github.com/mqadmin/mqadmin/internal/engine/disklist"
	"github.com/mqadmin/mqadmin/internal/engine/group/groupinfo"
	"github.com/mqadmin/mqadmin/internal/engine/queue"
	"github.com/mqadmin/mqadmin/internal/engine/txn"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/storage/msgstore"
)

// Each node counts the events that happen on it, in the batch that changes the job. For example, node A counts a job as accepted, and
// node B counts it as completed. The figures of a group are the sums over all nodes, so they would no longer add up if the counters of a
// node vanished with it. They are therefore adopted while the node is down, and inherited when it leaves or is removed.

// tallies has the counters that have come from other nodes. A key is normally the id of a node or of its store; see also ownTally and
// linkKey.
type tallies map[message.NodeID]groupinfo.Counters

func (t *tallies) set(node message.NodeID, c groupinfo.Counters) {
	if *t == nil {
		*t = tallies{}
	}
	(*t)[node] = c
}

// raise merges a reading of a store's counters. They only rise, so the higher reading is the later one.
func (t *tallies) raise(store message.NodeID, c groupinfo.Counters) {
	t.set(store, combineCounters((*t)[store], c, func(a, b uint64) uint64 { return max(a, b) }))
}

func (t tallies) appendTo(b []byte) []byte {
	for node, c := range t {
		b = appendCounters(fields.AppendNumbers(b, uint64(node)), c)
	}
	return b
}

func (t tallies) addTo(sum groupinfo.Counters) groupinfo.Counters {
	for _, c := range t {
		sum = addCounters(sum, c)
	}
	return sum
}

func addCounters(a, b groupinfo.Counters) groupinfo.Counters {
	return combineCounters(a, b, func(a, b uint64) uint64 { return a + b })
}

func combineCounters(a, b groupinfo.Counters, op func(a, b uint64) uint64) groupinfo.Counters {
	return groupinfo.Counters{
		Accepted: op(a.Accepted, b.Accepted), Completed: op(a.Completed, b.Completed), Dead: op(a.Dead, b.Dead),
		Dropped: op(a.Dropped, b.Dropped), Refused: op(a.Refused, b.Refused), Moved: op(a.Moved, b.Moved),
		Unconfirmed: op(a.Unconfirmed, b.Unconfirmed), Cancelled: op(a.Cancelled, b.Cancelled), Repeated: op(a.Repeated, b.Repeated),
	}
}

// moreCounters announces the counters that records of release 0.4.0 lack. Without them, the next number is the id of a node.
const moreCounters = math.MaxUint64

// finalizedCounters announces those that release 0.9 cannot read, and that are 0 until the cluster is finalized.
const finalizedCounters = moreCounters - 1

func appendCounters(b []byte, c groupinfo.Counters) []byte {
	b = fields.AppendNumbers(b, c.Accepted, c.Completed, c.Dead, c.Dropped, c.Refused)
	if c.Moved > 0 || c.Unconfirmed > 0 {
		b = fields.AppendNumbers(b, moreCounters, c.Moved, c.Unconfirmed)
	}
	if c.Cancelled > 0 || c.Repeated > 0 {
		b = fields.AppendNumbers(b, finalizedCounters, c.Cancelled, c.Repeated)
	}
	return b
}

func readCounters(r *fields.Reader) groupinfo.Counters {
	c := groupinfo.Counters{Accepted: r.Number(), Completed: r.Number(), Dead: r.Number(), Dropped: r.Number(), Refused: r.Number()}
	if next := *r; next.Number() == moreCounters {
		c.Moved, c.Unconfirmed = next.Number(), next.Number()
		*r = next
	}
	if next := *r; next.Number() == finalizedCounters {
		c.Cancelled, c.Repeated = next.Number(), next.Number()
		*r = next
	}
	return c
}

func readTallies(r *fields.Reader) (t tallies) {
	for len(r.Rest) > 0 {
		t.set(message.NodeID(r.Number()), readCounters(r))
	}
	return t
}

// ownTally is the key for the counters that belong to the store itself: those of its own node, and those that leaving nodes have sent to
// it. Unlike the counters of a removed node, they never have to be given back.
const ownTally = 0

// linkKey returns the key of an empty tally that serves as a marker. It records that the store heir had inherited the counters of another
// store before heir itself was removed. If heir returns, deleteStore then gives back both. All ids are random, so their difference equals
// no other key. An older release that does not know such markers just adds their zeros.
func linkKey(store, heir message.NodeID) message.NodeID { return store - heir }

// save adds the counters to the transaction, if they have changed.
func (p *partition) save(tx *txn.Tx) {
	c := p.findLastingCounters()
	unstored := p.counters.Accepted - c.Accepted
	if !p.isUnsaved && unstored == p.unstoredAtSave {
		return
	}
	p.unstoredAtSave = unstored
	p.isUnsaved, p.isStored = false, true
	tx.LazyBatch().PutNote(p.countersName, 0, p.inherited.appendTo(appendCounters(make([]byte, 0, 32), c)))
}

func (p *partition) clearCounters(tx *txn.Tx) {
	if p.isStored {
		tx.LazyBatch().DeleteSession(p.countersName)
	}
	p.counters, p.inherited = groupinfo.Counters{}, nil
	p.downgraded, p.unstoredAtSave = 0, 0
	p.isUnsaved, p.isStored = false, false
	p.gap, p.attempts = gap{}, nil
	p.saveGap(tx)
}

// sumCounters includes the nodes for which this one answers.
func (p *partition) sumCounters() groupinfo.Counters {
	sum := p.inherited.addTo(p.counters)
	for node, t := range p.adopted {
		if _, ok := p.inherited[node]; !ok {
			sum = t.addTo(sum)
		}
	}
	return sum
}

// inheritCounters stores the adopted counters of a removed node. Repeating it changes nothing. Their key is the id of its store,
// which may return under another node id. The entry for the node only hides the adopted counters.
func (p *partition) inheritCounters(tx *txn.Tx, node message.NodeID, store uint64) {
	if t, ok := p.adopted[node]; ok {
		p.inherited.set(node, groupinfo.Counters{})
		for id, c := range t { // those that the node had inherited keep their keys
			p.inherited.raise(cmp.Or(id, message.NodeID(store)), c)
			if id != ownTally && id != message.NodeID(store) && c != (groupinfo.Counters{}) {
				p.inherited.set(linkKey(id, message.NodeID(store)), groupinfo.Counters{})
			}
		}
		p.isUnsaved = true
		p.save(tx)
	}
}

// reasonTally marks the counters of a leaving node. They travel as the payload of a dead letter, and so arrive exactly once.
const reasonTally = "tally"

// isTally reports whether an entry of an outbox carries counters instead of a message.
func isTally(e *msgstore.Entry) bool { return e.Job.Death != nil && e.Job.Death.Reason == reasonTally }

// takeTally moves the counters into an item. It returns nil if they are all 0. The payload begins with their sum, which is all that
// release 0.5 reads. Its parts follow, because the store of a removed node may still return.
func (p *partition) takeTally(tx *txn.Tx) *disklist.Item {
	for _, s := range p.segments { // the tally has the counts of these jobs, so they must not take them along
		s.SecureAll(tx)
	}
	sum := p.inherited.addTo(p.counters)
	if sum == (groupinfo.Counters{}) {
		return nil
	}
	p.inherited.set(ownTally, addCounters(p.inherited[ownTally], p.counters))
	payload := p.inherited.appendTo(appendCounters(nil, sum))
	p.clearCounters(tx)
	return &disklist.Item{Stored: msgstore.Stored{
		Message: &message.Message{Mountpoint: p.key.Mountpoint, Topic: reasonTally, QoS: 1, Payload: payload},
		Entry:   msgstore.Entry{Group: p.key.Name, Filter: p.key.Filter, Job: msgstore.Job{Since: tx.Time(), Death: &msgstore.Death{Reason: reasonTally}}},
	}}
}

func (p *partition) receiveTally(tx *txn.Tx, tally *msgstore.Stored) {
	r := &fields.Reader{Rest: tally.Message.Payload}
	sum, parts := readCounters(r), readTallies(r)
	if parts == nil {
		parts = tallies{ownTally: sum}
	}
	parts[ownTally] = addCounters(p.inherited[ownTally], parts[ownTally])
	for store, c := range parts {
		p.inherited.raise(store, c)
	}
	p.count(tx)
	p.save(tx)
}

// ReturnCounters forgets the counters of removed nodes that have joined again with their own, and with those that they had inherited.
// ids has the node ids and the store ids of the members.
func (m *Manager) ReturnCounters(ids []uint64) {
	m.visit(func(p *partition, _ *txn.Tx) {
		for _, id := range ids {
			if _, ok := p.inherited[message.NodeID(id)]; ok && id != ownTally {
				p.inherited.deleteStore(message.NodeID(id))
				p.isUnsaved = true
			}
		}
	})
}

// deleteStore deletes the counters that a store has.
func (t tallies) deleteStore(store message.NodeID) {
	delete(t, store)
	for id := range t {
		if _, isLinked := t[linkKey(id, store)]; isLinked {
			delete(t, id)
			delete(t, linkKey(id, store))
		}
	}
}

// A crash must not separate a job from its count in Counters.Accepted, so both have to reach a disk in the same batch. A job that goes to
// a durable member without having been stored is first written by the member's node. The dispatcher therefore takes its own count back
// and marks the job with Job.IsUncounted, and the node that stores the job counts it. See "Counting accepted jobs" in DESIGN.md.

// tieCountToJob prepares an item for the outbox of a member that will store it. offered is the job in the outbox.
func (p *partition) tieCountToJob(tx *txn.Tx, it *disklist.Item, offered *msgstore.Job) {
	if it.IsStored {
		it.IsStored = true
		return
	}
	p.count(tx).Accepted-- // findLastingCounters has never included it
	offered.IsUncounted = true
}

// enqueueAndCount adds a job to the queue of a member. If a former owner of the session may have counted the job, it stays uncounted
// until the merge, or until it leaves the queue.
func (m *Manager) enqueueAndCount(tx *txn.Tx, a *account, d *queue.Delivery) error {
	mustCount := d.Job.IsUncounted && !m.cfg.Queues.MayBeWithFormerOwner(&a.place, a.id, d)
	if mustCount {
		d.Job.IsUncounted = false
	}
	err := m.cfg.Queues.Enqueue(tx, &a.place, a.id, d)
	if mustCount && err == nil {
		m.findPartition(a.key).count(tx).Accepted++
	}
	return err
}

// countIfUncounted is called for a job that ends on this node, or enters its partition.
func (p *partition) countIfUncounted(tx *txn.Tx, j *msgstore.Job) {
	if j.IsUncounted {
		j.IsUncounted = false
		p.count(tx).Accepted++
	}
}

// countUnstored returns the number of jobs that wait only in memory. Their publishers have no acknowledgement yet.
func (p *partition) countUnstored() (n uint64) {
	for _, s := range p.segments {
		n += uint64(s.Len() - s.CountStored())
	}
	return n
}

// findLastingCounters returns the counters without the jobs that wait only in memory. A crash would forget those jobs, and another node
// may yet count them. Unlike p.counters, the result never falls.
func (p *partition) findLastingCounters() groupinfo.Counters {
	c := p.counters
	c.Accepted -= min(p.countUnstored(), c.Accepted)
	return c
}

// isBacklog reports whether an entry of a segment is a job, and not a dead letter, a delayed message or a message of a history.
func isBacklog(s *msgstore.Stored) bool {
	return s.Entry.Job.Death == nil && !s.Entry.Job.IsHistory && !groupinfo.IsDelayedGroup(s.Entry.Group, s.Entry.Filter)
}

// countArrival adds an entry from another node or from a backup to the metrics of the queues.
func (m *Manager) countArrival(s *msgstore.Stored) {
	if isBacklog(s) {
		m.cfg.Queues.CountJobIn()
	}
}

package group

import (
	"context"
	"maps"
	"slices"
	"time"

	"github.com/mqadmin/mqadmin/internal/base/backoff"
	"github.com/mqadmin/mqadmin/internal/base/cadence"
	"github.com/mqadmin/mqadmin/internal/base/latch"
	"github.com/mqadmin/mqadmin/internal/engine/txn"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/mqtt/ticket"
	"github.com/mqadmin/mqadmin/internal/observe/metrics"
)

// With by_topic, a partition may dispatch a job only when every other node has confirmed that it has no older job of the topic. That
// answer is a "grant". A node that is down cannot give grants, so the group stops until the holder of its replica "covers" it. The holder
// has then adopted its segments, and its own grants take those jobs into account.

// Peer is another node that may have jobs.
type Peer struct {
	Node  message.NodeID
	State PeerState
	// Name and MayBeServing describe a node without a link.
	Name         string
	MayBeServing bool
	// IsReleased: an operator accepts that the work of that node may repeat.
	IsReleased bool
}

// PeerState says whether jobs wait for a Peer.
type PeerState byte

// The states.
const (
	// Linked nodes are asked.
	Linked PeerState = iota
	// Awaited nodes stop all jobs until a holder covers them.
	Awaited
	// GivenUp nodes stop nothing, so their jobs may arrive late.
	GivenUp
)

// peers knows which other nodes have to give grants. All partitions of a node with the policy by_topic share it. The transaction lock
// guards all fields.
type peers struct {
	m     *Manager
	woken chan struct{}
	// isUsed says that some partition has seen the policy by_topic; see partition.useOrder.
	isUsed bool
	// list is the last result of Failover.ListPeers, and linkEdition is Manager.linkEdition at that time.
	list        []Peer
	linkEdition uint64
	// statuses has the last status that each other node has sent.
	statuses map[message.NodeID]*status
	// heard is the result of listHeard, or nil after a change.
	heard []ticket.Time

	// epoch changes whenever the requests and grants of this node may no longer be valid.
	epoch ticket.ID
	// hasLostNotes says that a frame with requests or grants may not have arrived. The next call of readList then begins a new epoch.
	hasLostNotes bool
	clock        sharedClock

	// adopted has the time of AdoptReplica for each node.
	adopted map[message.NodeID]ticket.Time
	own     inventory
	// isInventoryDue: a link or a replica has changed since own was taken.
	isInventoryDue bool

	// conclude sorts the nodes in list into these fields. asked have a link, and have to give grants. givenUp are not waited for. covered are
	// down, and a holder answers for them. If a node is in none of the three, awaited is its name, and all dispatch with by_topic stops.
	asked, givenUp, covered []message.NodeID
	awaited                 string
	// warnAt is the time for a warning about that node, or zero.
	warnAt time.Time
	// The metric order_yielded counts each absence of a node once, when the first job is dispatched in spite of it. uncounted has the nodes
	// for which that is still to come, and counted those for which it has happened.
	uncounted []Peer
	counted   map[message.NodeID]bool

	// markedAt is the time of the requestMarks of all partitions.
	markedAt time.Time
}

// inventory describes the jobs that were dispatched before this process began, or by a node for which this one stands in. They are in
// queues and outboxes, where the topic indexes have not seen them arrive. No grant is safe until they are known.
type inventory struct {
	// takenAt is 0 until the topic indexes have those in the queues.
	takenAt ticket.Time
	// inOutboxes has the groups with such jobs in an outbox. They leave soon, so the whole group waits for them.
	inOutboxes map[Key]bool
}

func newPeers(m *Manager) *peers {
	return &peers{
		m: m, woken: make(chan struct{}, 1), isInventoryDue: true,
		statuses: map[message.NodeID]*status{}, adopted: map[message.NodeID]ticket.Time{}, counted: map[message.NodeID]bool{},
	}
}

func (ps *peers) start() {
	if !ps.isUsed {
		ps.isUsed = true
		latch.Signal(ps.woken)
	}
}

// knowsOwnJobs reports whether the topic index of a group has all dispatched jobs on this node.
func (ps *peers) knowsOwnJobs(k Key) bool { return ps.own.takenAt != 0 && !ps.own.inOutboxes[k] }

// firstPeerPoll is the time after a change at which a node looks for its consequences. It then slows down to tickInterval.
const firstPeerPoll = 10 * time.Millisecond

func (ps *peers) run(ctx context.Context) {
	for pause := time.Duration(0); ctx.Err() == nil; {
		var poll <-chan time.Time
		if isUsed := ps.update(); isUsed {
			pause = backoff.Next(pause, firstPeerPoll, tickInterval)
			poll = cadence.After(ctx, pause)
		}
		select {
		case <-ps.woken:
			pause = 0
		case <-poll:
		case <-ctx.Done():
		}
	}
}

func (ps *peers) update() (isUsed bool) {
	var takeInventory func()
	ps.m.cfg.Txns.Do(func(tx *txn.Tx) {
		isUsed = ps.isUsed
		if !isUsed {
			return
		}
		ps.readList(tx)
		ps.releaseFetched(tx)
		ps.markRequests(tx)
		isDue := ps.isInventoryDue || ps.own.takenAt == 0 || len(ps.own.inOutboxes) > 0
		if isDue && ps.m.cfg.Failover.AcceptsOffers() {
			ps.isInventoryDue = false
			now, isFirst, givenUp := tx.NewID().Time, ps.own.takenAt == 0, ps.givenUp
			takeInventory = func() { ps.takeInventory(now, isFirst, givenUp) }
		}
	})
	if takeInventory != nil {
		takeInventory()
	}
	return isUsed
}

// takeInventory runs outside of a transaction.
func (ps *peers) takeInventory(now ticket.Time, isFirst bool, givenUp []message.NodeID) {
	m := ps.m
	if isFirst {
		if err := m.cfg.Queues.VisitStoredJobs(m.mayBeByTopic, m.recordStoredJob); err != nil {
			m.cfg.Logger.Warn("could not read the jobs of durable workers; groups with the policy by_topic wait for the next attempt", "error", err)
			return
		}
	}
	found := inventory{takenAt: now, inOutboxes: map[Key]bool{}}
	add := func(k Key) { found.inOutboxes[k] = true }
	m.cfg.StandIns.FindInheritedJobs(givenUp, add)
	m.cfg.Outboxes.FindInheritedJobs(givenUp, add)
	m.cfg.Txns.Do(func(tx *txn.Tx) {
		before, coveredBefore := ps.own, ps.listCoveredHere()
		ps.own = found
		if isFirst || !maps.Equal(before.inOutboxes, found.inOutboxes) || !slices.Equal(coveredBefore, ps.listCoveredHere()) {
			ps.beginEpoch(tx)
		}
	})
}

// followLinks precedes each decision, because a node may accept jobs as soon as it has a link.
func (ps *peers) followLinks(tx *txn.Tx) {
	if ps.linkEdition != ps.m.linkEdition.Load() || ps.epoch.Time == 0 {
		ps.readList(tx)
	}
}

func (ps *peers) readList(tx *txn.Tx) {
	edition, list := ps.m.linkEdition.Load(), ps.m.cfg.Failover.ListPeers()
	hasChanged := edition != ps.linkEdition || !slices.Equal(list, ps.list)
	if hasChanged || ps.hasLostNotes || ps.epoch.Time == 0 {
		ps.linkEdition, ps.list = edition, list
		ps.isInventoryDue = ps.isInventoryDue || hasChanged
		ps.beginEpoch(tx)
	}
}

func (ps *peers) recordAdoption(tx *txn.Tx, node message.NodeID) {
	ps.adopted[node], ps.isInventoryDue = tx.NewID().Time, true
	latch.Signal(ps.woken)
}

func (ps *peers) endAdoption(tx *txn.Tx, node message.NodeID) {
	if _, ok := ps.adopted[node]; ok {
		delete(ps.adopted, node)
		ps.beginEpoch(tx)
	}
}

// listCoveredHere returns the nodes that this one covers.
func (ps *peers) listCoveredHere() (nodes []message.NodeID) {
	for _, p := range ps.list {
		if at, ok := ps.adopted[p.Node]; ok && at < ps.own.takenAt && p.State != Linked {
			nodes = append(nodes, p.Node)
		}
	}
	return nodes
}

// beginEpoch invalidates all grants to and from this node. This node requests its grants again. The other nodes see the new epoch in its
// status, and repeat their requests to it.
func (ps *peers) beginEpoch(tx *txn.Tx) {
	if !ps.isUsed {
		return
	}
	ps.epoch, ps.hasLostNotes = tx.NewID(), false
	ps.conclude(tx)
	ps.forgetGrants(tx)
	for _, node := range ps.asked {
		ps.appendStatus(tx, ps.m.notesFor(tx, node))
	}
}

// conclude derives the nodes for which the partitions wait. If it reports a change, the caller has to call forgetGrants.
func (ps *peers) conclude(tx *txn.Tx) (hasChanged bool) {
	covered, awaitedBefore := ps.listCoveredHere(), ps.awaited
	before := [][]message.NodeID{ps.asked, ps.givenUp, ps.covered}
	for _, p := range ps.list {
		if s := ps.statuses[p.Node]; s != nil && p.State == Linked {
			covered = append(covered, s.covered...)
		}
	}
	ps.asked, ps.heard = nil, nil
	ps.givenUp, ps.covered = nil, nil
	ps.awaited, ps.uncounted = "", nil
	for _, p := range ps.list {
		ps.classify(p, slices.Contains(covered, p.Node))
	}
	if ps.awaited != awaitedBefore {
		ps.warnAt = tx.Now().Add(quietWait)
	}
	return ps.awaited != awaitedBefore || !slices.EqualFunc(before, [][]message.NodeID{ps.asked, ps.givenUp, ps.covered}, slices.Equal)
}

func (ps *peers) forgetGrants(tx *txn.Tx) {
	for _, p := range ps.m.partitions {
		if p.isOrdered {
			p.awaitsQueues = ps.awaitsQueues(p.key)
			p.topics.ForgetGrants()
			p.schedule(tx)
		}
	}
}

// askAgain follows a new epoch of another node.
func (ps *peers) askAgain(tx *txn.Tx, node message.NodeID) {
	for _, p := range ps.m.partitions {
		if !p.isOrdered {
			continue
		}
		if awaitsQueues := ps.awaitsQueues(p.key); awaitsQueues != p.awaitsQueues {
			p.awaitsQueues = awaitsQueues
			p.topics.ForgetGrants()
		} else if slices.Contains(ps.asked, node) {
			p.topics.AskAgain(node)
		}
		p.schedule(tx)
	}
}

func (ps *peers) classify(p Peer, isCovered bool) {
	switch {
	case p.State == Linked:
		ps.asked = append(ps.asked, p.Node)
		delete(ps.counted, p.Node)
		return
	case p.State == GivenUp:
		ps.givenUp = append(ps.givenUp, p.Node)
	case isCovered:
		ps.covered = append(ps.covered, p.Node)
	default:
		ps.awaited = p.Name
	}
	if mayMissJobs := !isCovered || p.MayBeServing; mayMissJobs && !ps.counted[p.Node] {
		ps.uncounted = append(ps.uncounted, p)
	}
}

// awaitsQueues reports whether a group has to stop because the queue of a durable member is still in the replica of a covered node. No
// topic index has the jobs in such a queue, so younger jobs could overtake them. The same applies while a queue that has been fetched has
// jobs in doubt.
func (ps *peers) awaitsQueues(k Key) bool {
	if len(ps.covered) == 0 {
		return false
	}
	r := ps.m.cfg.Cluster.FindRoster(k)
	if r == nil {
		return false
	}
	for _, member := range r.Members() {
		id := message.SessionID{Mountpoint: k.Mountpoint, ClientID: member.ClientID}
		isAwaited := func(node message.NodeID) bool { return ps.m.cfg.Failover.AwaitsQueue(id, node) }
		if member.IsDurable && (slices.ContainsFunc(ps.covered, isAwaited) || ps.m.cfg.Queues.HasJobsInDoubt(id, k.Name, k.Filter)) {
			return true
		}
	}
	return false
}

// releaseFetched lets the partitions continue whose members have their queues again.
func (ps *peers) releaseFetched(tx *txn.Tx) {
	for _, p := range ps.m.partitions {
		if p.awaitsQueues && !ps.awaitsQueues(p.key) {
			p.awaitsQueues = false
			p.topics.ForgetGrants()
			p.schedule(tx)
		}
	}
}

// countYields is called for each dispatch. It counts each absence of a node once.
func (ps *peers) countYields() {
	for _, p := range ps.uncounted {
		why := metrics.DisorderNodeMissing
		if p.MayBeServing {
			why = metrics.DisorderSplitBrain
		}
		ps.counted[p.Node] = true
		ps.m.yields.Count(why)
		ps.m.cfg.Logger.Warn("groups with the policy by_topic continue without a node; its jobs may arrive after newer ones",
			"node", p.Name, "reason", string(why))
	}
	ps.uncounted = nil
}

// quietWait is longer than a usual takeover.
const quietWait = 15 * time.Second

func (ps *peers) logWait(tx *txn.Tx) {
	if ps.awaited != "" && !ps.warnAt.IsZero() && tx.Now().After(ps.warnAt) {
		ps.warnAt = time.Time{}
		ps.m.cfg.Logger.Warn("groups with the policy by_topic wait for an unreachable node, which may have older jobs; "+
			"start or reconnect it, or run mqadmin node release-held", "node", ps.awaited)
	}
}

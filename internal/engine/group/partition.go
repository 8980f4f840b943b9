package group

import (
	"slices"
	"time"

	"github.com/mqadmin/mqadmin/internal/engine/disklist"
	"github.com/mqadmin/mqadmin/internal/engine/group/dispatch"
	"github.com/mqadmin/mqadmin/internal/engine/group/groupinfo"
	"github.com/mqadmin/mqadmin/internal/engine/group/order"
	"github.com/mqadmin/mqadmin/internal/engine/txn"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/mqtt/ticket"
	"github.com/mqadmin/mqadmin/internal/storage/msgstore"
)

// partition has the jobs of one group that wait on this node, and dispatches them to the members on all nodes. It also has this node's
// dead letters and counters for the group. While this node stands in for another one, the partition includes the segments in that node's
// replica.
//
// The transaction lock guards all fields. Any code may change a partition and call schedule. advance then runs at the end of the
// transaction, and moves the jobs on.
type partition struct {
	m   *Manager
	key Key
	// segments are sorted by their names, which means by class and then by age. addSegment replaces the slice instead of changing it, so a
	// loop over it may add segments.
	segments []*segment

	// pool has the members of the group on all nodes, and the credit that each has given to this partition.
	pool dispatch.Pool
	// roster is the source of pool. It is nil if the group has neither members nor a declaration.
	roster Roster
	// version and linkEdition are Roster.Version and Manager.linkEdition as of the last update of pool.
	version, linkEdition uint64
	// hasFreshRoster says that a job of this transaction has brought the roster along, so advance need not look it up.
	hasFreshRoster bool
	// declared is the declaration as of the last call of updateMembers. It is nil for a group that is not declared.
	declared *groupinfo.Declaration
	promise  promise
	// isDeleted says that the group has ended because an operator has deleted its declaration. Its jobs are then dropped. If a group ends
	// with its last member instead, they become dead letters.
	isDeleted bool
	// endedAt is the time since which the group has had neither members nor a declaration, or zero.
	endedAt time.Time
	// displaced is the room that the oldest jobs have to make for newer ones; see makeRoom.
	displaced amount
	surplus   surplus
	// topics is the topic index. It is empty unless isOrdered is set.
	topics   order.Index[*segment]
	lockstep lockstep
	keys     keyCheck
	// indexBytes is the part of Manager.indexShare that topics uses.
	indexBytes int
	// isOrdered says that the partition has seen the policy by_topic, and never becomes false again; see useOrder. awaitsQueues stops the
	// dispatch with that policy until the members of a failed node have their queues back; see peers.awaitsQueues.
	isOrdered, awaitsQueues bool
	// lastSince is the latest known Job.Since with the policy by_topic, and requestedSince the latest for which another node has asked.
	lastSince, requestedSince ticket.Time
	marks                     requestMarks
	// wakeUp schedules the partition when the next retry is due. recheck does so while jobs wait only in memory, or wait for a local member.
	wakeUp  txn.Alarm
	recheck txn.Alarm // see startTimer
	// downgraded counts the jobs that this process has sent at QoS 0.
	downgraded uint64
	// attempts has the durations and failures of the attempts on this node. It is nil until the first one has ended.
	attempts *groupinfo.Attempts
	// gap is zero unless the group is a history. savedGap is its version in the store.
	gap, savedGap gap
	// These keep the log short; see logWarnings.
	unlogged        unlogged
	hasLoggedNoRoom bool

	// counters has the events that have happened to the group's jobs on this node. Change it only through count, which has it saved. A job is
	// often accepted on one node and completed on another, so only the sum over all nodes is meaningful.
	counters     groupinfo.Counters
	countersName message.SessionID // in the store
	// inherited has the counters of nodes that have left or were removed, and is stored with counters. adopted has those in the replicas of
	// nodes that are down, and is forgotten when the takeover ends.
	inherited tallies
	adopted   map[message.NodeID]tallies
	// isUnsaved says that the counters have changed since save. isStored says that the store has a record of them.
	isUnsaved, isStored bool
	// unstoredAtSave is the number of jobs that the saved counters leave out, because these jobs were only in memory.
	unstoredAtSave uint64
	// isDue is true from schedule until the end of the following advance.
	isDue bool
}

const (
	// memoryTime is how long a job may wait in memory before it is stored. Its publisher gets no acknowledgement meanwhile. If the members
	// are nearly as fast as the publishers, the jobs leave within that time, and the partition never writes them.
	memoryTime = 20 * time.Millisecond
	// cleanMemoryTime replaces memoryTime in an undeclared group with only clean members. Such a group normally needs no disk, and is many
	// times slower with stored jobs. With the shorter time, one brief delay would send it to the disk, and it would never catch up.
	cleanMemoryTime = time.Second
	// localTime is how long a job waits for a member on this node with the policy prefer_local.
	localTime = 100 * time.Millisecond
	// lookAhead is the number of jobs that may wait for members that have not refused them, while later ones are dispatched.
	lookAhead = 1000
)

// findPartition returns the partition of a group, and creates it if there is none.
func (m *Manager) findPartition(k Key) *partition {
	if p := m.recent; p != nil && p.key == k {
		return p
	}
	p := m.partitions[k]
	if p == nil {
		p = &partition{m: m, key: k, adopted: map[message.NodeID]tallies{}, countersName: nameOf(prefixCounters, k), pool: dispatch.Pool{Self: m.cfg.Self}}
		m.partitions[k] = p
		m.orderedKeys.Set(k)
	}
	m.recent = p
	return p
}

func keyOf(job *msgstore.Stored) Key {
	if isDelayed(&job.Entry) {
		return delayedKey()
	}
	return Key{Mountpoint: job.Message.Mountpoint, Name: job.Entry.Group, Filter: job.Entry.Filter}
}

// count returns the counters so that the caller can change them, and arranges for them to be saved.
func (p *partition) count(tx *txn.Tx) *groupinfo.Counters {
	p.isUnsaved = true
	p.schedule(tx)
	return &p.counters
}

// amount is a number of jobs and their size.
type amount struct{ count, bytes int64 }

// measure returns the jobs in the selected segments. It reads nothing from the disk.
func (p *partition) measure(isSelected func(*segment) bool) (sum amount) {
	for _, s := range p.segments {
		if isSelected(s) {
			sum.count += int64(s.Len())
			sum.bytes += s.Bytes()
		}
	}
	return sum
}

func (p *partition) hasStoredJobs() bool {
	return slices.ContainsFunc(p.segments, func(s *segment) bool { return s.isWaiting() && s.CountStored() > 0 })
}

// isDueForDisk reports whether a job has waited for as long as it may in memory.
func (p *partition) isDueForDisk(tx *txn.Tx, it *disklist.Item) bool {
	if p.declared == nil && p.pool.Durable == 0 && p.pool.Online > 0 {
		return hasWaited(tx, it, cleanMemoryTime)
	}
	return hasWaited(tx, it, memoryTime)
}

// hasBacklog reports whether a new job would probably wait for longer than it may in memory. Stored jobs alone do not show that: after
// one short delay, a group that is never quite empty would keep using the disk.
func (p *partition) hasBacklog(tx *txn.Tx) bool {
	return slices.ContainsFunc(p.segments, func(s *segment) bool {
		hasStoredJobs := s.isWaiting() && s.CountStored() > 0
		return hasStoredJobs && (len(s.Front()) == 0 || p.isDueForDisk(tx, s.Front()[0]))
	})
}

// schedule has advance called at the end of the transaction.
func (p *partition) schedule(tx *txn.Tx) {
	if !p.isDue {
		p.isDue, p.m.duePartitions = true, append(p.m.duePartitions, p)
		p.m.deferWork(tx)
	}
}

// startTimer makes the partition look at its jobs again after memoryTime. It then stores those that have waited in memory for too long.
func (p *partition) startTimer() {
	if p.recheck.IsSet() { // this saves an allocation for each job
		return
	}
	p.recheck.Set(p.m.cfg.Txns, memoryTime, func(tx *txn.Tx) {
		for _, s := range p.segments {
			s.secureIfOverdue(tx)
		}
		p.schedule(tx)
	})
}

// updateMembers brings the pool up to date with a roster, which may be nil.
func (p *partition) updateMembers(tx *txn.Tx, r Roster) {
	var version uint64
	if r != nil {
		version, p.isDeleted, p.endedAt = r.Version(), false, time.Time{}
		p.setDeclaration(r.Declaration())
	} else if p.declared != nil {
		p.isDeleted = true
		p.setDeclaration(nil)
	}
	edition := p.m.linkEdition.Load()
	isSameView := r == p.roster && edition == p.linkEdition
	if isSameView && version == p.version {
		return
	}
	if !isSameView || !p.applyChanges(tx, r) {
		p.roster, p.version = r, version
		p.linkEdition = edition
		p.replaceMembers(tx, r)
	}
	p.updatePromise()
	p.topics.Reassign()
}

func (p *partition) setDeclaration(d *groupinfo.Declaration) {
	if d != p.declared { // the policy or the retries may have changed
		p.declared, p.keys.field = d, d.ParseKeyField()
		p.updatePromise()
		p.resetIndex()
		if p.isByTopic(&msgstore.Job{}) {
			p.useOrder()
		}
	}
}

// applyChanges applies the changes of the roster since p.version to the pool. It returns false if the roster no longer has all of them.
func (p *partition) applyChanges(tx *txn.Tx, r Roster) (isUpToDate bool) {
	changes, ok := r.ChangesSince(p.version)
	for _, c := range changes {
		c.IsOnline = p.isReachable(&c.Member)
		if w := p.pool.Apply(c); w != nil {
			p.m.askForRoom(tx, p.key, w)
		}
	}
	p.version += uint64(len(changes))
	return ok
}

func (p *partition) replaceMembers(tx *txn.Tx, r Roster) {
	var members []dispatch.Member
	if r != nil {
		members = r.Members()
	}
	for i := range members {
		members[i].IsOnline = p.isReachable(&members[i])
	}
	for _, w := range p.pool.Replace(members) {
		p.m.askForRoom(tx, p.key, w)
	}
}

func (p *partition) isReachable(m *dispatch.Member) bool {
	return m.IsOnline && (m.Node == p.m.cfg.Self || p.m.cfg.Cluster.CanDispatchTo(m.Node))
}

// tick runs once a second. It asks again for the credit of members that seem to have no room, because a question or its answer may have
// been lost. It also saves the counters, and deletes the segments and the partition when they are no longer used.
func (p *partition) tick(tx *txn.Tx) {
	p.updateMembers(tx, p.m.cfg.Cluster.FindRoster(p.key))
	p.logWarnings(tx)
	p.segments = slices.DeleteFunc(p.segments, func(s *segment) bool { return s.dropIfUnused(tx) })
	p.tickKeys(tx)
	if p.forgetIfEnded(tx) && len(p.segments)+len(p.keys.generations) == 0 && p.topics.IsEmpty() {
		delete(p.m.partitions, p.key)
		p.m.orderedKeys.Delete(p.key)
		p.m.recent = nil
		return
	}
	for w := range p.pool.Members() {
		if w.IsOnline && !w.HasRoom() {
			if !p.m.cfg.Outboxes.HasUnanswered(tx, p.targetOf(w, w.IsDurable)) {
				w.ForgetUnderway()
			}
			p.m.askForRoom(tx, p.key, w)
		}
	}
	p.topics.Trim()
	p.unloadIdleSegments()
	p.save(tx)
	p.saveGap(tx)
	p.schedule(tx)
}

// logWarnings logs what has happened since the last tick and needs an operator.
func (p *partition) logWarnings(tx *txn.Tx) {
	p.logUnconfirmed(tx.Now())
	if p.isOrdered && p.measure((*segment).isWaiting).count > 0 {
		p.m.peers.logWait(tx)
	}
	hasNoRoom := p.hasNoRoomForDead()
	if hasNoRoom && !p.hasLoggedNoRoom {
		p.m.cfg.Logger.Warn("the dead letters of a group have reached max_dead_letters or max_dead_letter_bytes; "+
			"its members on this node get no jobs until you replay or delete some", "group", p.key.String())
	}
	p.hasLoggedNoRoom = hasNoRoom
}

// findDeclaration returns nil unless the group is declared. It needs no transaction.
func (m *Manager) findDeclaration(k Key) *groupinfo.Declaration {
	if r := m.cfg.Cluster.FindRoster(k); r != nil {
		return r.Declaration()
	}
	return nil
}

// FindDeclaration implements queue.Groups.
func (m *Manager) FindDeclaration(job *msgstore.Stored) *groupinfo.Declaration {
	d := m.findDeclaration(keyOf(job))
	if d != nil && d.BuriesUnconfirmed && m.cfg.Settings.GroupSettings().MaxDeadLetters == 0 {
		// The dead letter of an interrupted job would be deleted at once, so the queue has to send the job again.
		d = new(*d)
		d.BuriesUnconfirmed = false
	}
	return d
}

func (p *partition) isPaused() bool { return p.declared != nil && p.declared.Paused }

func (p *partition) policyOf(j *msgstore.Job) dispatch.Policy { return findPolicy(p.declared, j) }

func findPolicy(declared *groupinfo.Declaration, j *msgstore.Job) dispatch.Policy {
	return dispatch.Policy(declared.ChoosePolicy(j.Policy))
}

// isOverdue applies the message expiry of the group. A job may come from a node whose clock is ahead.
func (p *partition) isOverdue(tx *txn.Tx, it *disklist.Item) bool {
	return p.declared != nil && p.declared.MessageExpiry > 0 && tx.Time() > it.Entry.Job.Since && hasWaited(tx, it, p.declared.MessageExpiry)
}

// hasEnded reports whether the group has neither members nor a declaration, and no member is expected to return. After an operator has
// deleted the group, it does not wait for the members that a failed node may have had.
func (p *partition) hasEnded() bool {
	if p.roster != nil {
		return false
	}
	return p.m.cfg.Cluster.KnowsAllMembers() || p.isDeleted && p.m.cfg.Cluster.HasCurrentView()
}

// isUnused reports whether a group without members can be forgotten although some may still return: the partition is empty, and the
// counters of the group add up without it. Otherwise such groups would pile up while another node is silent or keeps restarting.
func (p *partition) isUnused() bool {
	if p.roster != nil || len(p.segments) > 0 {
		return false
	}
	c := p.sumCounters()
	isBalanced := c.Accepted == c.Completed+c.Dead+c.Dropped+c.Moved+c.Cancelled+c.Repeated
	return isBalanced && (p.m.cfg.Cluster.HasCurrentView() || p.m.cfg.Failover.IsLastNode())
}

// onGroupsChanged forgets a deleted group at once, because it may be declared again before the next tick.
func (p *partition) onGroupsChanged(tx *txn.Tx) {
	if p.declared != nil && p.m.cfg.Cluster.FindRoster(p.key) == nil {
		p.updateMembers(tx, nil)
		p.forgetIfEnded(tx) // sets endedAt, which advance needs
		p.advance(tx)
		p.forgetIfEnded(tx)
		p.expireKeys(tx)
	}
	p.keys.isStalled = false
	p.schedule(tx)
}

// afterlife is how long the counters and the expired dead letters of an undeclared group outlive its last member. The nodes notice the
// end of a group at slightly different times. If one of them reset its counters at once and a member then returned, the sums would no
// longer add up.
const afterlife = 10 * time.Minute

// isForgettable reports whether the group has ended for long enough that its counters may be deleted.
func (p *partition) isForgettable(tx *txn.Tx) bool {
	if p.endedAt.IsZero() {
		return false
	}
	return p.isDeleted || tx.Now().Sub(p.endedAt) >= afterlife || p.sumCounters() == groupinfo.Counters{}
}

// forgetIfEnded deletes the counters of a group that has ended, and reports whether it did.
func (p *partition) forgetIfEnded(tx *txn.Tx) (isForgotten bool) {
	if !p.hasEnded() && !p.isUnused() {
		return false
	}
	if p.endedAt.IsZero() {
		p.endedAt = tx.Now()
	}
	if p.measure((*segment).isCounted).count > 0 || !p.isForgettable(tx) {
		return false
	}
	p.clearCounters(tx)
	return true
}

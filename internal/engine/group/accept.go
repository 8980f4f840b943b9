package group

import (
	"cmp"

	"github.com/mqadmin/mqadmin/internal/engine/disklist"
	"github.com/mqadmin/mqadmin/internal/engine/group/dispatch"
	"github.com/mqadmin/mqadmin/internal/engine/group/groupinfo"
	"github.com/mqadmin/mqadmin/internal/engine/queue"
	"github.com/mqadmin/mqadmin/internal/engine/txn"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/mqtt/ticket"
	"github.com/mqadmin/mqadmin/internal/observe/loss"
	"github.com/mqadmin/mqadmin/internal/storage/msgstore"
)

// Arrival is a message for a group, from a publisher on this node. The router fills it in, and passes it to Check and then to Accept.
type Arrival struct {
	Key     Key
	Roster  Roster
	Message *message.Message
	Policy  dispatch.Policy
	// MustStore says that the job has to be on disk when this transaction is. The transaction records the packet identifier of a QoS 2
	// PUBLISH, so the broker would ignore that message if the publisher sent it again after a crash.
	MustStore bool
	// MayRefuse says that the publisher can be told that the group is full. WillRetry says that the caller will instead wait and try again,
	// so a full group does not count a refusal yet.
	MayRefuse, WillRetry bool
	// MayOverdraw lets a publisher that is a member of this group exceed the limits by the jobs that it holds. Otherwise a worker that
	// publishes to its own full group could never finish the job that would make room.
	MayOverdraw bool
	// IsImported: another broker has accepted the job, so the limits do not apply.
	IsImported bool
	// IsOwned: the group is the only destination; see queue.Delivery.Owned.
	IsOwned bool
	// ReceivedAt is 0 unless the message also goes to a history. All its groups then get the same result of IssueReceipt, so that a copy
	// has the ID of each original job.
	ReceivedAt ticket.Time
	// Resent is set if the publisher has sent the message before, and this node has no record of that.
	Resent *queue.Attempt
	// KeyResult is nil unless the publisher can be told about a repeat. It is complete when Done is called.
	KeyResult *message.KeyResult
	// Done is called when the job is on disk or with a member.
	Done txn.Done
}

// Check returns the reason why a message has to be refused, or nil.
func (m *Manager) Check(tx *txn.Tx, a *Arrival) error {
	p := m.findPartition(a.Key)
	p.updateMembers(tx, a.Roster)
	isRefused := a.MayRefuse && p.overflow() == groupinfo.Refuse && p.checkFull(tx, a)
	if isRefused || a.MayRefuse && p.lacksDiskRoom(tx, a) {
		if !a.WillRetry {
			p.count(tx).Refused++
		}
		return groupinfo.ErrFull
	}
	if a.Message.QoS > 0 && p.needsDisk() {
		return m.cfg.Txns.Admit()
	}
	return nil
}

// needsDisk reports whether the jobs of this group are expected to reach the store. If so, the group takes no jobs while the store takes
// no messages.
func (p *partition) needsDisk() bool {
	return p.declared != nil || p.pool.Durable > 0 || p.hasStoredJobs()
}

// Admission says what Accept has done with a new job. It says nothing about the older jobs that were dropped to make room.
type Admission int

const (
	// Taken means that the job is in the partition, or on its way to a member.
	Taken Admission = iota
	// Dropped means that the group has no room for the job, and has counted its loss. The message has still matched a subscription.
	Dropped
	// Unmatched means that the group is not declared and has no member for the job, so the message counts as matching no subscription.
	Unmatched
)

// Accept adds a job to a group. It must follow a successful Check in the same transaction. Arrival.Done is called whatever the result is.
func (m *Manager) Accept(tx *txn.Tx, a *Arrival) Admission {
	p := m.findPartition(a.Key)
	p.count(tx).Accepted++
	p.hasFreshRoster = p.pool.All > 0 // an empty roster may have been replaced since the match
	var it disklist.Item
	it.Done, it.IsStored = a.Done, a.MustStore || p.declared != nil
	it.Message = a.Message
	it.Entry.Group, it.Entry.Filter = a.Key.Name, a.Key.Filter
	p.beginJob(tx, &it.Entry.Job, string(a.Policy))
	if a.ReceivedAt != 0 {
		setReceived(&it.Entry.Job, a.ReceivedAt)
	}
	if a.Message.QoS == 0 && p.needsDisk() && m.cfg.Txns.Admit() != nil { // a refusal would reach nobody, and fail all other subscribers
		p.drop(tx, &it, loss.PublishFailed)
		return Dropped
	}
	if a.Message.QoS == 0 && p.lacksDiskRoom(tx, a) {
		p.drop(tx, &it, loss.QueueFull)
		return Dropped
	}
	if p.declared == nil && p.lacksMember(a) {
		p.drop(tx, &it, loss.NoMember)
		return Unmatched
	}
	m.cfg.Queues.CountJobIn()
	it.Entry.Job.IsUnchecked = p.needsKeyCheck(a.Message)
	if a.KeyResult != nil && !it.Entry.Job.IsUnchecked && a.Message.Properties.FindJobKey() != "" {
		a.KeyResult.IsIgnored = true
	}
	switch isUnchecked := it.Entry.Job.IsUnchecked; {
	case m.mayBeRepeat(a.Resent):
		p.addResent(tx, classReturned, new(it), *a.Resent)
		if isUnchecked && a.KeyResult != nil {
			a.KeyResult.IsUnchecked = true
		}
	case !isUnchecked && p.dispatchAtOnce(tx, &it, a.IsOwned):
	case isUnchecked && p.overflow() == groupinfo.DropOld: // a repeat must not displace a job, so addAdmitted makes the room
		p.addUnchecked(tx, new(it), a.KeyResult)
	case !p.makeRoom(tx, a):
		p.drop(tx, &it, loss.QueueFull)
		return Dropped
	case isUnchecked:
		p.addUnchecked(tx, new(it), a.KeyResult)
	default:
		it.IsStored = it.IsStored || p.pool.Online == 0 || p.hasBacklog(tx)
		p.add(tx, classNew, new(it))
	}
	return Taken
}

// dispatchAtOnce is the fast path for a new job, which then never enters a segment. It applies only if no other job waits and a member
// has room. It reports whether it has dispatched the job.
func (p *partition) dispatchAtOnce(tx *txn.Tx, it *disklist.Item, isOwned bool) (isDispatched bool) {
	if p.measure((*segment).isWaiting).count > 0 || !p.m.isRunning || p.isPaused() {
		return false
	}
	w := p.choose(tx, it)
	if w != nil {
		p.dispatch(tx, w, it, isOwned)
	}
	return w != nil
}

func (p *partition) newJob(tx *txn.Tx, policy string) (j msgstore.Job) {
	p.beginJob(tx, &j, policy)
	return j
}

// beginJob is newJob in place, because a job is large. j is empty.
func (p *partition) beginJob(tx *txn.Tx, j *msgstore.Job, policy string) {
	j.Since, j.Policy = tx.Time(), policy
	if p.isByTopic(j) {
		j.Since = p.issueSince(tx)
	}
	if p.m.cfg.Txns.Clock().WallAhead() != 0 {
		setReceived(j, ticket.Time(p.m.toWall(j.Since).UnixMicro()))
	}
}

// setReceived sets the result of j.FirstReceived. Most jobs need no field for it.
func setReceived(j *msgstore.Job, at ticket.Time) {
	j.ReceivedAt = 0
	if at != j.Since {
		j.ReceivedAt = at
	}
}

// lacksMember reports whether a group that is not declared has no member for which it could keep a job.
func (p *partition) lacksMember(a *Arrival) bool {
	lacksLocalMember := a.Policy == dispatch.LocalOnly && p.pool.Local == 0
	if p.pool.All == 0 || lacksLocalMember {
		return true
	}
	return p.pool.Online == 0 && p.m.cfg.Settings.IsOnlineOnly(a.Message.Topic)
}

// overflow returns what the group does when it is full. A declaration takes precedence over the settings of the node.
func (p *partition) overflow() groupinfo.Overflow {
	switch {
	case p.declared != nil:
		return p.declared.Overflow
	case p.m.cfg.Settings.GroupSettings().Refuses:
		return groupinfo.Refuse
	case p.m.cfg.Settings.QueueOptions().LIFO:
		return groupinfo.DropOld
	}
	return groupinfo.DropNew
}

// makeRoom reports whether the limits admit one more job. With DropOld the answer is always yes, but the oldest job may be only on the
// disk, where this transaction cannot take it yet. makeRoom therefore only records the debt in p.displaced, and advance drops the job
// later.
func (p *partition) makeRoom(tx *txn.Tx, a *Arrival) (hasRoom bool) {
	if a.IsImported || !p.checkFull(tx, a) {
		return true
	}
	overflow := p.overflow()
	if overflow == groupinfo.DropOld {
		p.displaceFor(a.Message)
		return true
	}
	return overflow == groupinfo.Refuse && a.MayRefuse // Check has admitted it
}

func (p *partition) displaceFor(m *message.Message) {
	p.displaced.count++
	p.displaced.bytes += int64(m.Size())
}

// findLimits returns the limits for the waiting and retrying jobs; -1 is no limit. Without a declaration, they are what the queues of all members
// could hold together.
func (p *partition) findLimits() (count, bytes int64) {
	if d := p.declared; d != nil {
		return cmp.Or(d.MaxMessages, -1), cmp.Or(d.MaxBytes, -1)
	}
	o, c := p.m.findMemberLimits(), p.pool.Census
	offline := c.All - c.Online
	count, bytes = -1, -1
	limitsOnlineBytes := c.OnlineDurable == 0 && (c.Online == 0 || o.MaxOnlineBytes > 0)
	limitsOfflineBytes := offline == 0 || o.MaxOfflineBytes > 0
	if limitsOnlineBytes && limitsOfflineBytes {
		bytes = int64(c.Online)*o.MaxOnlineBytes + int64(offline)*o.MaxOfflineBytes
	}
	limitsOnlineCount := c.Online == 0 || o.MaxOnline >= 0
	limitsOfflineCount := offline == 0 || o.MaxOffline >= 0
	if limitsOnlineCount && limitsOfflineCount {
		count = int64(c.Online)*int64(o.MaxOnline) + int64(offline)*int64(o.MaxOffline)
	}
	return count, bytes
}

// findMemberLimits returns what each member adds to the limits of a group that is not declared. Only the limits that the user has
// set apply, because the jobs of clean members wait on disk too.
func (m *Manager) findMemberLimits() queue.Options {
	o := m.cfg.Settings.QueueOptions()
	if o.HasAutoOffline {
		o.MaxOffline = -1
	}
	if o.HasAutoOnline {
		o.MaxOnline = -1
	}
	if o.HasAutoOnlineBytes {
		o.MaxOnlineBytes = 0
	}
	return o
}

// measureFor returns the jobs that count against the limits when a arrives.
func (p *partition) measureFor(a *Arrival) (count, bytes int64) {
	load := p.measure((*segment).isLimited)
	count, bytes = load.count, load.bytes
	if a.MayOverdraw {
		if own := p.m.accounts[message.SessionID{Mountpoint: p.key.Mountpoint, ClientID: a.Message.Publisher}][p.key]; own != nil {
			count, bytes = count-int64(own.Len()), bytes-own.Bytes()
		}
	}
	return count, bytes
}

// isFull reports whether a backlog of some size leaves no room for another job. The limit of a group that is not declared also includes
// the free places in the queues of its members.
func (p *partition) isFull(count, bytes int64) bool {
	limit, maxBytes := p.findLimits()
	switch {
	case maxBytes >= 0 && count > 0 && bytes >= maxBytes:
		return true
	case limit < 0 || count < limit:
		return false
	case p.declared != nil:
		return true
	}
	for w := range p.pool.Members() {
		mayHaveRoom := p.mayHaveUnknownRoom(w, bytes)
		limit += int64(w.Spare + max(w.Room, 0))
		if count < limit || mayHaveRoom {
			return false
		}
	}
	return true
}

// mayHaveUnknownRoom reports whether a member may have room that it could not report. For a member on an unreachable node, that
// applies only while the waiting bytes would fit into the spool.
func (p *partition) mayHaveUnknownRoom(w *dispatch.Worker, bytes int64) bool {
	awaitsFirstCredit := w.IsOnline && w.Run == 0
	if awaitsFirstCredit {
		return true
	}
	isUnreachable := w.Node != p.m.cfg.Self && !p.m.cfg.Cluster.CanDispatchTo(w.Node)
	return isUnreachable && p.m.cfg.Outboxes.HasRoomFor(bytes)
}

// displace reports whether the oldest job has to be dropped for a newer one, and subtracts it from p.displaced if so.
//
// Each new job displaces only one old job, or its own size. For example, a partition with a limit of 100 can have 150 jobs after many
// have returned from their members. A new job then displaces one of them and not 51, so the partition stays at 150.
func (p *partition) displace(oldest *disklist.Item) (mustDrop bool) {
	if p.displaced == (amount{}) {
		return false
	}
	size, load := int64(oldest.Message.Size()), p.measure((*segment).isLimited)
	_, maxBytes := p.findLimits()
	owesBytes := p.displaced.bytes > 0 && maxBytes >= 0 && load.bytes-size >= maxBytes
	isOwed := p.displaced.count > 0 || owesBytes
	if !isOwed || !p.isFull(load.count-1, load.bytes-size) {
		p.displaced = amount{}
		return false
	}
	p.displaced = amount{count: max(p.displaced.count-1, 0), bytes: max(p.displaced.bytes-size, 0)}
	return true
}

// drop counts the loss of a job that is in no segment.
func (p *partition) drop(tx *txn.Tx, it *disklist.Item, why loss.Reason) {
	p.count(tx).Dropped++
	p.m.RecordDrop(it.Message, why)
	tx.Answer(it.TakeDone())
}

// RecordDrop counts a message of a group that no member gets. It may be called inside a transaction.
func (m *Manager) RecordDrop(msg *message.Message, why loss.Reason) {
	if why == loss.NoMember || why == loss.QueueFull {
		m.noMember.Inc()
	}
	m.cfg.Queues.CountGroupDrop(why)
	m.cfg.Losses.Add(loss.Loss{Reason: why, Client: message.SessionID{Mountpoint: msg.Mountpoint}, Topic: msg.Topic, Message: msg})
}

// CountRefusal counts a member that has refused a QoS 0 message.
func (m *Manager) CountRefusal(by dispatch.Member, msg *message.Message) {
	m.returned.Inc()
	if m.cfg.Tracer != nil {
		m.cfg.Tracer.OnRefused(by, msg)
	}
}

// ImportJob stores a job that another broker has queued for a member. The job stays in flight if that member may have received it,
// and otherwise waits for any member.
func (m *Manager) ImportJob(tx *txn.Tx, im *queue.Import, packet queue.ImportedPacket, a *Arrival) (queue.Placement, error) {
	if err := m.Check(tx, a); err != nil {
		return 0, err
	}
	p := m.findPartition(a.Key)
	job := p.newJob(tx, string(a.Policy))
	job.DispatchID = tx.NewID()
	job.ShowsAttempt = p.declared != nil
	placement, err := im.Publish(tx, packet, &queue.ImportedJob{Group: a.Key.Name, Filter: a.Key.Filter, Job: job})
	if err != nil {
		return 0, err
	}
	switch placement {
	case queue.PlaceInGroup:
		m.Accept(tx, a)
	case queue.PlacedInQueue:
		p.count(tx).Accepted++
	case queue.PlacedEarlier:
	}
	return placement, nil
}

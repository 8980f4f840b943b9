package dispatch

import (
	"cmp"
	"iter"
	"math/bits"
	"slices"

	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/mqtt/ticket"
)

// activeTime is how long a partition keeps its share of a window after it has dispatched a job.
const activeTime ticket.Time = 1_000_000

// Job describes a dispatched job that a member holds.
type Job struct {
	Dispatcher message.NodeID
	Since      ticket.Time
	Bytes      int
	// Topic is the hash of the topic if the policy is ByTopic, and otherwise 0.
	Topic uint64
	// LeavesRoom: the partition could have dispatched another job to the member.
	LeavesRoom bool
	// IsFresh: the job has not waited in its partition.
	IsFresh bool
	// IsFromBacklog: it has waited there for at least BacklogAge.
	IsFromBacklog bool
	// IsAlone: the window was 1 at its arrival, so the job is sent only when the client has no other.
	IsAlone bool
	// number counts the jobs of the Account. overtaken is set by Close: at least so many older jobs were still unfinished.
	number, overtaken int32
}

// Completion describes the time that a job has spent on its member's node.
type Completion struct {
	At ticket.Time
	// DiskWait and TurnWait are the times for which the node has delayed its packets: for disks, and for a place in the window.
	DiskWait, TurnWait ticket.Time
	// IsUnanswered: the job was sent with QoS 0, and At is the time of that.
	IsUnanswered bool
	// IsBound: the job was sent with QoS 2. Only such a job shows the RoundTrip to the client.
	IsBound   bool
	RoundTrip ticket.Time
	// ReceiptWait is the time from its PUBLISH to its PUBREC, and ReceivedAt the time of that PUBREC. ReceivedAt may have another
	// origin than At.
	ReceiptWait, ReceivedAt ticket.Time
	// AllowsBatches: the operator accepts that a slow member holds several bound jobs; see batching.
	AllowsBatches bool
}

// Account divides the window of a member among the partitions.
type Account struct {
	window      window
	batching    batching
	drainer     drainer
	jobs        jobTable
	lastNumber  int32 // may overflow, because only differences are used
	bytes       int64
	dispatchers []dispatcher
}

type dispatcher struct {
	node     message.NodeID
	inFlight int
	last     ticket.ID
	lastAt   ticket.Time
	// credit is the unused part of the partition's last Credit.
	credit   places
	hasAsked bool
	supply   supply
}

// places are the numbers of a Credit that change with each job.
type places struct{ room, slow, trial int }

func (p places) takeOne() places {
	left := max(p.room-1, 0)
	return places{room: p.room - 1, slow: min(p.slow, left), trial: min(p.trial, left)}
}

func (a *Account) findDispatcher(node message.NodeID) *dispatcher {
	for i := range a.dispatchers {
		if a.dispatchers[i].node == node {
			return &a.dispatchers[i]
		}
	}
	a.dispatchers = append(a.dispatchers, dispatcher{node: node})
	return &a.dispatchers[len(a.dispatchers)-1]
}

// RecordQuestion makes the next Divide send credit to a partition.
func (a *Account) RecordQuestion(node message.NodeID) { a.findDispatcher(node).hasAsked = true }

// Open records a job that has arrived. It returns false if the member holds it already.
func (a *Account) Open(id ticket.ID, job Job) bool {
	if a.Has(id) {
		return false
	}
	d := a.findDispatcher(job.Dispatcher)
	d.credit = d.credit.takeOne()
	d.last, d.lastAt = id, job.Since
	d.supply.recordArrival(job)
	a.drainer.recordArrival(job)
	a.window.recordArrival(job, a.jobs.count)
	a.add(id, job, d)
	return true
}

// Adopt records a job that has come with the member's session. It takes a place in the window, but has used no credit.
func (a *Account) Adopt(id ticket.ID, job Job) {
	if !a.Has(id) {
		a.add(id, job, a.findDispatcher(job.Dispatcher))
	}
}

func (a *Account) add(id ticket.ID, job Job, d *dispatcher) {
	d.inFlight++
	a.lastNumber++
	job.number = a.lastNumber
	a.jobs.add(id, job)
	a.bytes += int64(job.Bytes)
}

// Close records that the member no longer holds a job. It returns false if the account does not have the job.
func (a *Account) Close(id ticket.ID) (Job, bool) {
	job, ok := a.jobs.remove(id)
	if ok {
		job.overtaken = max(int32(a.jobs.count)-(a.lastNumber-job.number), 0)
		a.bytes -= int64(job.Bytes)
		a.findDispatcher(job.Dispatcher).inFlight--
	}
	return job, ok
}

// RecordCompletion follows Close for a job that the member has completed.
func (a *Account) RecordCompletion(job Job, c Completion) {
	if c.IsUnanswered && a.window.skipUnanswered(job) {
		return
	}
	if a.batching.recordCompletion(job, c, a.jobs.count+1, a.window.progressAt) {
		a.window.progressAt = c.At
		return
	}
	supplyDelay := a.findDispatcher(job.Dispatcher).supply.delay
	a.window.recordCompletion(job, c, supplyDelay)
	a.drainer.recordCompletion(c, supplyDelay, a.window.jobTime)
}

// Review shrinks the window of a member that hangs or is idle. measureUnanswered returns the age of the oldest packet that the client
// has not answered. It is called only if no job has been completed for long.
func (a *Account) Review(now ticket.Time, measureUnanswered func() ticket.Time) {
	a.window.review(a.jobs.count, now, measureUnanswered)
	if a.batching.earned > 0 && a.jobs.count > 0 && elapsed(a.window.progressAt, now) > a.window.patience() {
		a.batching.isOverdue = true
	}
}

// Has reports whether the member holds a job.
func (a *Account) Has(id ticket.ID) bool { return a.jobs.has(id) }

// Len returns the number of jobs that the member holds.
func (a *Account) Len() int { return a.jobs.count }

// Bytes returns their size.
func (a *Account) Bytes() int64 { return a.bytes }

// JobTime returns the time that the member needs for a job, or 0 if it has completed none.
func (a *Account) JobTime() ticket.Time { return a.window.findJobTime() }

// IsSlow reports whether a job that waits behind another one may wait for long. It is true until the first completion.
func (a *Account) IsSlow() bool { return a.window.isSlow() }

// Jobs lists the jobs that the member holds. The caller may close them meanwhile.
func (a *Account) Jobs() iter.Seq2[ticket.ID, Job] { return a.jobs.visit }

// Limits are those of the client.
type Limits struct {
	Jobs int
	// Fixed replaces the adapted window, unless it is 0.
	Fixed int
	// Drain limits the credit for an adapted window, unless it is 0.
	Drain int
	// Bytes is 0 for no limit.
	Bytes int64
	// IsStalled: the member takes no further job at present.
	IsStalled bool
}

// Window returns the number of jobs that the member may be sent at a time.
func (a *Account) Window(limits Limits) int {
	return min(cmp.Or(limits.Fixed, a.countAdapted()), limits.Jobs)
}

// countAdapted returns the window of a member without limits.
func (a *Account) countAdapted() int { return max(a.window.size(), a.batching.size()) }

func (a *Account) needsStandby() bool { return a.batching.size() == 0 && a.window.needsStandby() }

// countCapacity returns the window plus the standby place, in which the next job of a slow member waits unsent on its node.
func (a *Account) countCapacity(limits Limits) int {
	if limits.Fixed == 0 && a.needsStandby() {
		return min(a.window.size()+1, limits.Jobs)
	}
	return a.Window(limits)
}

// Divide calls send for each partition whose room has changed. Each partition that is dispatching gets an equal share of the window,
// at least 1, as far as the window is free. The partitions may use the same free place at once; the surplus then waits in the
// member's queue.
func (a *Account) Divide(limits Limits, now ticket.Time, send func(message.NodeID, Credit)) {
	size := a.countCapacity(limits)
	if limits.Drain > 0 && limits.Fixed == 0 {
		size = min(size, limits.Drain)
	}
	free := size - a.jobs.count
	if limits.IsStalled || limits.Bytes > 0 && a.bytes >= limits.Bytes {
		free = 0
	}
	for i := range a.dispatchers {
		d, sharers := &a.dispatchers[i], 1
		for k, other := range a.dispatchers {
			if k != i && (other.inFlight > 0 || other.lastAt+activeTime > now) {
				sharers++
			}
		}
		room := max(min(max(size/sharers, 1)-d.inFlight, free), 0)
		if room == 0 && d.inFlight == 0 && d.credit.room > 0 && size > 0 && !limits.IsStalled {
			room = 1 // otherwise the nearest partition would take each free place first, and the others would starve
		}
		if c := a.ratePlaces(room, limits); c != d.credit || d.hasAsked {
			d.supply.recordCredit(d.credit.room, c.room, now)
			d.credit, d.hasAsked = c, false
			send(d.node, Credit{Room: c.room, Slow: c.slow, Trial: c.trial, Last: d.last, Spare: limits.Jobs - size})
		}
	}
}

// ratePlaces finds the places in which a job would wait behind a slow one.
func (a *Account) ratePlaces(room int, limits Limits) places {
	p := places{room: room}
	if room == 0 || !a.window.isSlow() {
		return p
	}
	p.slow = room
	if a.jobs.count == 0 {
		p.slow--
	}
	trial := max(a.window.trial, a.batching.countTrial())
	if limits.Fixed == 0 && (trial > 0 || a.needsStandby()) {
		proven := a.countAdapted() - trial
		p.trial = min(max(a.jobs.count+room-proven, 0), p.slow)
	}
	return p
}

// jobTable has the jobs of an Account. It is a hash table with linear probing, because every job is added and removed once, and a
// map takes five times as long for that. The zero value is ready to use.
type jobTable struct {
	slots []jobSlot // their number is a power of two; at most half of them are used
	count int
}

type jobSlot struct {
	id     ticket.ID
	job    Job
	isUsed bool
}

const minJobSlots = 4

// findFirstSlot returns the slot at which the search for a job begins. The multiplication spreads times with any step over the table.
func (t *jobTable) findFirstSlot(id ticket.ID) int {
	const goldenRatio = 0x9e3779b97f4a7c15
	slot, _ := bits.Mul64((uint64(id.Time)^uint64(id.Run))*goldenRatio, uint64(len(t.slots)))
	return int(slot)
}

// findSlot returns the slot of a job, which is unused if the table lacks the job. The table must have slots.
func (t *jobTable) findSlot(id ticket.ID) int {
	i := t.findFirstSlot(id)
	for t.slots[i].isUsed && t.slots[i].id != id {
		i = (i + 1) & (len(t.slots) - 1)
	}
	return i
}

func (t *jobTable) has(id ticket.ID) bool { return t.count > 0 && t.slots[t.findSlot(id)].isUsed }

// add adds a job that the table lacks.
func (t *jobTable) add(id ticket.ID, job Job) {
	if 2*t.count >= len(t.slots) {
		t.grow()
	}
	s := &t.slots[t.findSlot(id)]
	s.id, s.job = id, job
	s.isUsed = true
	t.count++
}

func (t *jobTable) grow() {
	old := t.slots
	t.slots = make([]jobSlot, max(minJobSlots, 2*len(old)))
	for _, s := range old {
		if s.isUsed {
			t.slots[t.findSlot(s.id)] = s
		}
	}
}

// remove returns false if the table lacks the job.
func (t *jobTable) remove(id ticket.ID) (job Job, ok bool) {
	if t.count == 0 {
		return job, false
	}
	gap := t.findSlot(id)
	if !t.slots[gap].isUsed {
		return job, false
	}
	job = t.slots[gap].job
	t.count--
	// A search ends at an unused slot, so each later job whose search passes the gap moves into it.
	mask := len(t.slots) - 1
	for i := (gap + 1) & mask; t.slots[i].isUsed; i = (i + 1) & mask {
		if first := t.findFirstSlot(t.slots[i].id); (i-first)&mask >= (i-gap)&mask {
			t.slots[gap] = t.slots[i]
			gap = i
		}
	}
	t.slots[gap].isUsed = false
	return job, true
}

// visit yields a copy of the jobs, because a removal moves others.
func (t *jobTable) visit(yield func(ticket.ID, Job) bool) {
	if t.count == 0 {
		return
	}
	for _, s := range slices.Clone(t.slots) {
		if s.isUsed && !yield(s.id, s.job) {
			return
		}
	}
}

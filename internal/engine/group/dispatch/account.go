package dispatch

import (
	"cmp"
	"iter"
	"maps"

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
}

// Account divides the window of a member among the partitions.
type Account struct {
	window      window
	jobs        map[ticket.ID]Job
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
	if _, ok := a.jobs[id]; ok {
		return false
	}
	if a.jobs == nil {
		a.jobs = map[ticket.ID]Job{}
	}
	d := a.findDispatcher(job.Dispatcher)
	d.inFlight++
	d.credit = d.credit.takeOne()
	d.last, d.lastAt = id, job.Since
	a.window.recordArrival(job, len(a.jobs))
	a.jobs[id] = job
	a.bytes += int64(job.Bytes)
	return true
}

// Close records that the member no longer holds a job. It returns false if the account does not have the job.
func (a *Account) Close(id ticket.ID) (Job, bool) {
	job, ok := a.jobs[id]
	if ok {
		delete(a.jobs, id)
		a.bytes -= int64(job.Bytes)
		a.findDispatcher(job.Dispatcher).inFlight--
	}
	return job, ok
}

// RecordCompletion follows Close for a job that the member has completed. boundWork is the time that the member has worked on a
// QoS 2 job, without the network's. It is 0 for any other job.
func (a *Account) RecordCompletion(job Job, now, boundWork ticket.Time) {
	a.window.recordCompletion(job, len(a.jobs), now, boundWork)
}

// Has reports whether the member holds a job.
func (a *Account) Has(id ticket.ID) bool {
	_, ok := a.jobs[id]
	return ok
}

// Len returns the number of jobs that the member holds.
func (a *Account) Len() int { return len(a.jobs) }

// Bytes returns their size.
func (a *Account) Bytes() int64 { return a.bytes }

// JobTime returns the time that the member needs for a job, or 0 if it has completed none.
func (a *Account) JobTime() ticket.Time { return a.window.jobTime }

// IsSlow reports whether a job that waits behind another one may wait for long. It is true until the first completion.
func (a *Account) IsSlow() bool { return a.window.isSlow() }

// Jobs lists the jobs that the member holds. The caller may close them meanwhile.
func (a *Account) Jobs() iter.Seq2[ticket.ID, Job] { return maps.All(a.jobs) }

// Limits are those of the client.
type Limits struct {
	Jobs int
	// Fixed replaces the adapted window, unless it is 0.
	Fixed int
	// Bytes is 0 for no limit.
	Bytes int64
	// IsStalled: the member takes no further job at present.
	IsStalled bool
}

// Window returns the number of jobs that the member may hold.
func (a *Account) Window(limits Limits) int {
	return min(cmp.Or(limits.Fixed, a.window.size()), limits.Jobs)
}

// Divide calls send for each partition whose room has changed. Each partition that is dispatching gets an equal share of the window,
// at least 1, as far as the window is free. The partitions may use the same free place at once; the surplus then waits in the
// member's queue.
func (a *Account) Divide(limits Limits, now ticket.Time, send func(message.NodeID, Credit)) {
	a.window.review(len(a.jobs), now)
	size := a.Window(limits)
	free := size - len(a.jobs)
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
	if len(a.jobs) == 0 {
		p.slow--
	}
	if limits.Fixed == 0 && a.window.trial > 0 {
		proven := a.window.size() - a.window.trial
		p.trial = min(max(len(a.jobs)+room-proven, 0), p.slow)
	}
	return p
}

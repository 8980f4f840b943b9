package queue

import (
	"cmp"
	"errors"
	"time"

	"github.com/mqadmin/mqadmin/internal/base/monotonic"
	"github.com/mqadmin/mqadmin/internal/engine/group/dispatch"
	"github.com/mqadmin/mqadmin/internal/engine/group/fate"
	"github.com/mqadmin/mqadmin/internal/engine/txn"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/storage/msgstore"
)

// JobEnd describes how a job has left the queue of a member.
type JobEnd struct {
	Event fate.Event
	Job   fate.Job
	// Code is the reason code with which the client has rejected the job, or 0.
	Code byte
	// Timing is valid for a completed job, and its BegunAt for a failed one too.
	Timing JobTiming
	// Error is the error text that the member has reported for the attempt.
	Error string
	// Deferral applies if the job returns to its group.
	Deferral Deferral
}

// Deferral is the request of a member to let other jobs pass one that returns. The zero value asks for nothing.
type Deferral struct {
	// Pause is the shortest time for which no member gets the job.
	Pause time.Duration
	// GoesLast puts a job without a pause behind the waiting jobs, instead of before them.
	GoesLast bool
	// IsChosen: the worker has chosen Pause, which therefore replaces the retry delay of the group.
	IsChosen bool
}

// maxChosenDelay keeps a mistake in a worker from hiding a job for ever.
const maxChosenDelay = 365 * 24 * time.Hour

// ChooseDelay returns the Deferral of a worker that wants its job again after a given time.
func ChooseDelay(d time.Duration) Deferral {
	return Deferral{Pause: min(max(d, 0), maxChosenDelay), IsChosen: true}
}

// Failure is what a client says about an attempt that has failed.
type Failure struct {
	Text     string
	Deferral Deferral
}

// IsConfirmed reports whether the job is done, whatever the settings of its group are.
func (end *JobEnd) IsConfirmed() bool {
	return fate.Decide(end.Event, end.Job, nil) == fate.Fate{Action: fate.Complete}
}

// attempt is what the node knows about the delivery of a job. It is not stored.
type attempt struct {
	stopwatch
	// failure has come with the client's request, or is nil. It is a pointer because few jobs have one.
	failure *Failure
	// extensions counts the client's requests for more time.
	extensions uint32
	turn       turn
	code       byte // see JobEnd
	// isReceivedHere: the PUBREC has arrived on the present connection.
	isReceivedHere bool
	// isRequestedHere: the job's request comes from the client, and not from a store.
	isRequestedHere bool
}

func (e *entry) request() fate.Request { return fate.Request(e.job.Request) }

// isRequestInDoubt reports whether another owner of the session may have acted on the client's request for a job. If both nodes retried
// the job, it would be done twice, so the request is then ignored. The caller has locked q.mu.
func (q *Queue) isRequestInDoubt(e *entry) bool {
	if e.isRequestedHere {
		return e.qos == 2 && q.att == nil && q.isBeingDrained()
	}
	// Only the client's connection shows that the store is still in use. Without one, it may be that of a node that was removed.
	return q.att == nil || q.move.isInDoubt(e)
}

// findEventAtQoS0 returns the event for a job that has been sent at QoS 0.
func (e *entry) findEventAtQoS0() fate.Event {
	if e.msg.QoS > 0 {
		return fate.Downgraded
	}
	return fate.Acknowledged
}

// describeEnd collects the facts from which the group decides the fate of the job.
func (e *entry) describeEnd(event fate.Event) JobEnd {
	job := fate.Job{Request: e.request(), Failures: e.job.Failures}
	isConfirmed := event == fate.Acknowledged && e.isReceivedHere
	if e.state == entryReceived && !isConfirmed {
		job.Stage = fate.Received
	} else if e.job.IsBound {
		job.Stage = fate.Bound
	}
	end := JobEnd{Event: event, Job: job, Code: e.code, Timing: e.timing}
	if e.failure != nil && job.Request != fate.NoRequest {
		end.Error, end.Deferral = e.failure.Text, e.failure.Deferral
	}
	return end
}

// JobRequest is a wish of a client about a job that it holds.
type JobRequest byte

// The requests. The first two take effect when the client acknowledges the job or loses it, because most libraries always acknowledge.
const (
	RequestRetry JobRequest = iota + 1
	RequestDeadLetter
	// RequestMoreTime starts the ack timeout again.
	RequestMoreTime
)

// ErrNoSuchJob reports that a client has named a job that it does not hold.
var ErrNoSuchJob = errors.New("the client holds no job of a shared group with this packet identifier")

// RecordRequest applies a request to the job with a packet identifier. It accepts every job that the client could acknowledge, including
// one from a former connection that has not been sent again. Otherwise that acknowledgement would complete a job that has failed.
func (a *Attachment) RecordRequest(pid uint16, r JobRequest, f Failure) error {
	q := a.q
	defer a.wake() // the next Pull commits the change
	q.lock()
	defer q.mu.Unlock()
	e := q.inflight.byID.find(pid)
	if q.att != a || e == nil || !e.isJob() || e.state < entrySent {
		return ErrNoSuchJob
	}
	switch r {
	case RequestRetry:
		q.setRequest(e, fate.WantsRetry)
		e.failure = new(f)
	case RequestDeadLetter:
		q.setRequest(e, fate.WantsDeadLetter)
		e.failure = new(f)
	case RequestMoreTime:
		e.extensions++
	}
	return nil
}

// FindPacketID returns the packet identifier of a job that the client has been sent, or 0.
func (a *Attachment) FindPacketID(id message.JobID) uint16 {
	q := a.q
	q.lock()
	defer q.mu.Unlock()
	for _, e := range q.inflight.entries() {
		if e.isJob() && e.state >= entrySent && e.job.FindID(e.msg) == id {
			return e.pid
		}
	}
	return 0
}

// setRequest stores the request for a QoS 2 job. Its exchange may end on another node or after a restart, and the application does not
// see the job again then. The caller has locked q.mu.
func (c *contents) setRequest(e *entry, r fate.Request) {
	isNew := e.request() != r
	e.job.Request, e.isRequestedHere = msgstore.Request(r), true
	if isNew && e.qos == 2 && e.seq != 0 {
		c.writes.add(write{Stored: e.asStored()}) // no packet waits for it
	}
}

// JobTiming has the parts of a job's time in a queue that were not the client's work, and the times of its PUBLISH and PUBREC.
type JobTiming struct {
	// BegunAt is the time at which the present attempt began, or 0 if this process has not sent the job.
	BegunAt monotonic.Instant
	// DiskWait is the time for which the packets of the job have waited until their state was durable, on all copies.
	DiskWait time.Duration
	// TurnWait is the time for which they were parked; see turns.
	TurnWait time.Duration
	// RoundTrip is the shorter half of a QoS 2 exchange. Each half takes one round trip, and a client works during only one of them.
	RoundTrip time.Duration
	// ReceiptWait is the first half, and ReceivedAt its end.
	ReceiptWait time.Duration
	ReceivedAt  monotonic.Instant
}

// stopwatch measures the JobTiming of one job. Its waits do not overlap, because only a packet that is ready can be parked.
type stopwatch struct {
	timing       JobTiming
	waitingSince monotonic.Instant
}

func (s *stopwatch) beginWait()   { s.waitingSince = monotonic.Now() }
func (s *stopwatch) endDiskWait() { s.timing.DiskWait += monotonic.Now().Sub(s.waitingSince) }
func (s *stopwatch) endTurnWait() { s.timing.TurnWait += monotonic.Now().Sub(s.waitingSince) }

// MeasureUnanswered returns the age of the oldest packet that a client has been sent and has not answered, or 0.
func (m *Manager) MeasureUnanswered(id message.SessionID) (age time.Duration) {
	for _, q := range m.queuesOf(id) {
		age = max(age, q.measureUnanswered())
	}
	return age
}

func (q *Queue) measureUnanswered() (age time.Duration) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.att == nil {
		return 0
	}
	now := monotonic.Now()
	for _, e := range q.inflight.byID.all() {
		if e.sentAt != 0 && !e.isRetired() {
			age = max(age, now.Sub(e.sentAt))
		}
	}
	return age
}

// JobResult is the answer of a built-in member to a job.
type JobResult struct {
	Event   fate.Event
	Request fate.Request
	// Error is shown with the job while it is retrying, or a dead letter.
	Error    string
	Deferral Deferral
	// BegunAt is the time at which the member began the attempt, which may be long after it got the job. It may be 0.
	BegunAt monotonic.Instant
}

// EndJobs acknowledges jobs for a built-in member, which has them at QoS 1 and can say more than a PUBACK does. It ignores the
// packet identifiers that the connection does not hold any more. Like Puback, it does not wait for the disk.
func (a *Attachment) EndJobs(pids []uint16, result JobResult) {
	q := a.q
	q.lock()
	for i := 0; i < len(pids) && q.att == a; i++ {
		q.applyResult(pids[i], result)
	}
	q.mu.Unlock()
	a.wake()
}

// applyResult requires that the caller has locked q.mu.
func (q *Queue) applyResult(pid uint16, result JobResult) {
	e := q.inflight.byID.find(pid)
	if e == nil || e.state < entrySent {
		return
	}
	if e.isJob() {
		q.setRequest(e, result.Request)
		q.finishJob(e, result.Event)
		end := &q.jobs.finished[len(q.jobs.finished)-1].end
		end.Error, end.Deferral = result.Error, result.Deferral
		end.Timing.BegunAt = cmp.Or(result.BegunAt, end.Timing.BegunAt)
	}
	q.completeEntry(e)
}

// RecallTopic is EndJobs for a job that returns to its group, and that the later jobs of its topic must not overtake. Those return in
// the same transaction, even if they have been sent. topic is from dispatch.HashTopic.
//
// The member may still be about to receive some of them. It recognizes these by an Out.Recalls below the result.
func (a *Attachment) RecallTopic(pid uint16, result JobResult, topic uint64) (recalls uint32) {
	q := a.q
	defer a.wake()
	q.commit(func(*txn.Tx) {
		a.recalls++
		recalls = a.recalls
		if q.att != a {
			return
		}
		q.applyResult(pid, result)
		q.m.logCommit(q.takeJobs(func(groupKey) bool { return true }, func(e *entry) fate.Event {
			if dispatch.HashTopic(e.msg.Topic) == topic {
				return fate.Unavailable
			}
			return fate.None
		}))
	})
	return recalls
}

// DisableAckTimeout is for a built-in member that applies the timeout itself, because only it knows which of its jobs are running.
func (a *Attachment) DisableAckTimeout() {
	a.q.mu.Lock()
	defer a.q.mu.Unlock()
	a.timesOwnJobs = true
}

// AllowPrefetch says that a built-in member works on only this many jobs at once. The rest of its window is for jobs in advance.
func (a *Attachment) AllowPrefetch(parallel int) {
	a.q.mu.Lock()
	defer a.q.mu.Unlock()
	a.parallel = parallel
}

// Drain returns the jobs that a built-in member has not been sent, and all that arrive later.
func (a *Attachment) Drain() {
	q := a.q
	defer q.reportCapacity()
	q.commit(func(*txn.Tx) {
		if q.att != a {
			return
		}
		a.isDrained = true
		q.m.logCommit(q.takeJobs(func(groupKey) bool { return true }, func(e *entry) fate.Event {
			if e.state < entrySent {
				return fate.Unavailable
			}
			return fate.None
		}))
	})
}

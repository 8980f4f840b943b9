package queue

import (
	"errors"
	"time"

	"github.com/mqadmin/mqadmin/internal/engine/group/fate"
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

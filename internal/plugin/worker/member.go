package worker

import (
	"context"
	"errors"
	"maps"
	"slices"
	"strings"
	"sync"

	"github.com/mqadmin/mqadmin/internal/base/latch"
	"github.com/mqadmin/mqadmin/internal/engine/group/fate"
	"github.com/mqadmin/mqadmin/internal/engine/queue"
)

// Errors of Member.Receive.
var (
	ErrDrained = errors.New("the member takes no further jobs")
	ErrLeft    = errors.New("the member has left its group")
)

// maxReason limits the bytes of an error text in a dead letter.
const maxReason = 1024

// Deferral lets other jobs pass one that returns to its group.
type Deferral = queue.Deferral

// Member holds jobs of one group. Its methods may be called from any goroutine, and its jobs may end in any order. A second result
// for a job is ignored, and so is any result after the end of the membership, because the job has then returned to the group.
type Member struct {
	clientID, filter string
	parallel         int  // see queue.Attachment.AllowPrefetch
	keepsOrder       bool // see Options.KeepsOrder
	conn             connection
	closed           latch.Latch // the node has deleted the session
	done             latch.Latch

	mu         sync.Mutex // guards the fields below
	attachment *queue.Attachment
	inFlight   map[*Job]uint16 // packet identifiers
	ready      []*Job          // the jobs in flight that Receive has not returned yet
	changed    *latch.Latch    // closed and replaced when Receive has a result
	recalled   recalledTopics
	isDrained  bool
	err        error // nil until the membership ends
}

func newMember(clientID, filter string) *Member {
	return &Member{clientID: clientID, filter: filter, inFlight: map[*Job]uint16{}, changed: new(latch.Latch)}
}

// ClientID returns the name under which the member appears in its group.
func (m *Member) ClientID() string { return m.clientID }

// Receive waits for a job, and returns all that are ready, up to limit. It returns those even if ctx has ended, so such a context
// makes a call that does not wait. The error is that of ctx, ErrDrained, or Err.
func (m *Member) Receive(ctx context.Context, limit int) ([]*Job, error) {
	for {
		jobs, changed, err := m.takeReady(limit)
		if len(jobs) > 0 || err != nil {
			return jobs, err
		}
		select {
		case <-changed.Done():
		case <-ctx.Done():
			return nil, ctx.Err()
		}
	}
}

func (m *Member) takeReady(limit int) (jobs []*Job, changed *latch.Latch, err error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	switch {
	case m.err != nil:
		return nil, nil, m.err
	case m.isDrained:
		return nil, nil, ErrDrained
	}
	n := min(max(limit, 1), len(m.ready))
	jobs = slices.Clone(m.ready[:n])
	clear(m.ready[:n])
	m.ready = m.ready[n:]
	return jobs, m.changed, nil
}

// wakeReceivers requires that the caller has locked m.mu.
func (m *Member) wakeReceivers() {
	m.changed.Close()
	m.changed = new(latch.Latch)
}

// Complete reports that jobs are done.
func (m *Member) Complete(jobs ...*Job) {
	m.endJobs(jobs, queue.JobResult{Event: fate.Acknowledged})
}

// Retry reports a failed attempt. If it was the last one that the group allows, the dead letter shows the reason.
func (m *Member) Retry(job *Job, reason string, d Deferral) {
	m.returnJob(job, queue.JobResult{Event: fate.Acknowledged, Request: fate.WantsRetry, Error: shortenReason(reason), Deferral: d})
}

// Reject makes a dead letter that shows the reason.
func (m *Member) Reject(job *Job, reason string) {
	m.endJobs([]*Job{job}, queue.JobResult{Event: fate.Acknowledged, Request: fate.WantsDeadLetter, Error: shortenReason(reason)})
}

// TimeOut makes a dead letter of a job that was overdue, and whose work may have been done.
func (m *Member) TimeOut(job *Job, reason string) {
	m.endJobs([]*Job{job}, queue.JobResult{Event: fate.TimedOut, Error: shortenReason(reason)})
}

// Return gives a job back without a failed attempt.
func (m *Member) Return(job *Job, d Deferral) {
	m.returnJob(job, queue.JobResult{Event: fate.Unavailable, Deferral: d})
}

// ReportFailure shows operators an attempt that has failed, but is not charged to its jobs. The member keeps the job.
func (m *Member) ReportFailure(job *Job, reason string) {
	m.mu.Lock()
	pid, isHeld := m.inFlight[job]
	attachment := m.attachment
	m.mu.Unlock()
	if isHeld {
		attachment.ReportFailure(pid, shortenReason(reason), job.begunAt)
	}
}

// DisableAckTimeout is for a caller that applies the group's ack timeout itself.
func (m *Member) DisableAckTimeout() {
	m.mu.Lock()
	attachment := m.attachment
	m.mu.Unlock()
	attachment.DisableAckTimeout()
}

func (m *Member) endJobs(jobs []*Job, result queue.JobResult) {
	if pids, attachment := m.removeJobs(jobs...); len(pids) > 0 {
		result.BegunAt = jobs[0].begunAt
		attachment.EndJobs(pids, result)
	}
}

// removeJobs returns the packet identifiers of those jobs that the member was still holding.
func (m *Member) removeJobs(jobs ...*Job) ([]uint16, *queue.Attachment) {
	pids := make([]uint16, 0, len(jobs))
	m.mu.Lock()
	defer m.mu.Unlock()
	for _, job := range jobs {
		if pid, ok := m.inFlight[job]; ok {
			pids = append(pids, pid)
			delete(m.inFlight, job)
		}
	}
	return pids, m.attachment
}

func shortenReason(reason string) string {
	if len(reason) > maxReason {
		reason = reason[:maxReason] + "…"
	}
	return strings.ToValidUTF8(reason, "\uFFFD")
}

// Drain stops the arrival of jobs. Those that Receive has returned stay with the member, and all others return to the group.
func (m *Member) Drain() {
	m.mu.Lock()
	unwanted, wasDrained := m.ready, m.isDrained
	m.ready, m.isDrained = nil, true
	m.wakeReceivers()
	attachment := m.attachment
	m.mu.Unlock()
	if !wasDrained {
		attachment.Drain() // first, so that the jobs do not come back
		m.endJobs(unwanted, queue.JobResult{Event: fate.Unavailable})
		m.conn.unsubscribe(m.filter) // the policy by_topic would otherwise keep topics for this member
	}
}

// Leave ends the membership, and waits for that. The earlier results apply, and all other jobs return without a failed attempt.
// The caller of Join has to call Leave or Abort, and may do so more than once.
func (m *Member) Leave() {
	m.recordEnd(ErrLeft)
	m.conn.disconnect()
	<-m.done.Done()
}

// Abort is Leave for a worker that has crashed. The oldest job is charged a failed attempt, because it may be the cause.
func (m *Member) Abort() {
	m.recordEnd(ErrLeft)
	m.conn.Close()
	<-m.done.Done()
}

// Done is closed when the membership has ended, and its jobs have returned.
func (m *Member) Done() <-chan struct{} { return m.done.Done() }

// Err returns the reason why the membership has ended, or nil.
func (m *Member) Err() error {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.err
}

func (m *Member) recordEnd(reason error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.err == nil {
		m.err, m.ready = reason, nil
		clear(m.inFlight)
		m.wakeReceivers()
	}
}

// awaitEnd reads the connection until it ends.
func (m *Member) awaitEnd() {
	var err error
	for err == nil {
		_, err = m.conn.receive()
	}
	m.recordEnd(err)
	m.conn.disconnect()
	<-m.closed.Done()
	m.done.Close()
}

// receiver implements session.JobReceiver.
type receiver struct{ m *Member }

// OnAttached implements session.JobReceiver.
func (r receiver) OnAttached(a *queue.Attachment) {
	a.AllowPrefetch(r.m.parallel)
	r.m.mu.Lock()
	defer r.m.mu.Unlock()
	r.m.attachment = a
}

// OnJob implements session.JobReceiver.
func (r receiver) OnJob(o *queue.Out) {
	m, job := r.m, newJob(o)
	m.mu.Lock()
	if m.recalled.recordArrival(job) {
		m.mu.Unlock()
		return
	}
	isDrained := m.isDrained
	if m.err == nil { // otherwise the job returns with the end of the session
		m.inFlight[job] = o.PacketID
	}
	if m.err == nil && !isDrained {
		m.ready = append(m.ready, job)
		if len(m.ready) == 1 {
			m.wakeReceivers()
		}
	}
	m.mu.Unlock()
	if isDrained {
		m.endJobs([]*Job{job}, queue.JobResult{Event: fate.Unavailable})
	}
}

// The following code takes the later jobs of a topic from a member that keeps their order, when an earlier one returns to the group.

// recalledTopics recognizes the jobs that the queue had sent before it recalled their topic.
type recalledTopics struct {
	// byTopic has the result of queue.Attachment.RecallTopic by the hash of the topic, and latest the last of those.
	byTopic map[uint64]uint32
	latest  uint32
}

func (r *recalledTopics) add(topic uint64, recalls uint32) {
	if r.byTopic == nil {
		r.byTopic = map[uint64]uint32{}
	}
	r.byTopic[topic], r.latest = recalls, recalls
}

func (r *recalledTopics) has(job *Job) bool {
	recalls, ok := r.byTopic[job.HashTopic()]
	return ok && int32(job.recalls-recalls) < 0 // the counter may wrap around
}

// recordArrival reports whether a job has returned to the group while it was on its way to the member.
func (r *recalledTopics) recordArrival(job *Job) (isRecalled bool) {
	if job.recalls == r.latest { // jobs arrive in order, so no recalled one can follow
		r.byTopic = nil
	}
	return r.byTopic != nil && r.has(job)
}

// returnJob ends a job that will have another attempt.
func (m *Member) returnJob(job *Job, result queue.JobResult) {
	if !m.keepsOrder {
		m.endJobs([]*Job{job}, result)
		return
	}
	pids, attachment := m.removeJobs(job)
	if len(pids) == 0 {
		return
	}
	result.BegunAt = job.begunAt
	recalls := attachment.RecallTopic(pids[0], result, job.HashTopic())
	m.mu.Lock()
	defer m.mu.Unlock()
	m.recalled.add(job.HashTopic(), recalls)
	maps.DeleteFunc(m.inFlight, func(other *Job, _ uint16) bool { return m.recalled.has(other) })
	m.ready = slices.DeleteFunc(m.ready, m.recalled.has)
}

// DeleteEnded removes those jobs from a list that have ended, or have been recalled.
func (m *Member) DeleteEnded(jobs []*Job) []*Job {
	m.mu.Lock()
	defer m.mu.Unlock()
	return slices.DeleteFunc(jobs, func(job *Job) bool {
		_, isHeld := m.inFlight[job]
		return !isHeld
	})
}

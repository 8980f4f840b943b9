package dispatch

import "github.com/mqadmin/mqadmin/internal/mqtt/ticket"

// A slow QoS 2 member is sent one job at a time, because every further job would be bound to it. A member that acknowledges in
// batches then gets one job for each batch, and looks like a slow one until it holds two. It may therefore get a trial, but only if
// it has worked before its PUBREC. A client that works after PUBREC has its jobs only in memory, and a new process would complete
// them all without doing them.

const (
	// trialPlaces is the window of a trial. Every full batch earns a larger one.
	trialPlaces = 2
	// batchSpread: the gaps between the PUBRECs of a batch are shorter than the silence before it, divided by this number.
	batchSpread = 8
	// largeBatch is the number of jobs from which a batch cannot be a coincidence, so that the window may grow faster.
	largeBatch = 8
)

// batching is the window of a QoS 2 member that acknowledges in batches. Each batch earns the places for the next one, so a member
// that turns out to work on one job after another is back at one place after its first answer.
type batching struct {
	// earned is the window for the next batch, or 0. It is trialPlaces during a trial.
	earned int
	// isOverdue: the next batch should have arrived, so the member gets no further jobs until it does.
	isOverdue bool
	batch     batch
	// lastReceipt is the latest Completion.ReceivedAt.
	lastReceipt ticket.Time
	// rest is the number of single jobs until the next trial, and lastRest what it was after the last failure.
	rest, lastRest int
}

// batch has the jobs that a member acknowledges together. It is zero if the last job has not begun one.
type batch struct {
	// maxGap is the longest time between two of its PUBRECs, and until the latest time for the next one.
	maxGap, until ticket.Time
	// window and unfinished are the member's places and jobs when the batch began.
	window, unfinished int
	completed          int
}

// isFull allows for the jobs that arrive while the member is writing its batch.
func (b batch) isFull() bool { return float64(b.completed) >= fullUse*float64(b.unfinished) }

// add does not extend a complete batch, which would never end if the member has become fast.
func (b *batch) add(receivedAt ticket.Time) {
	if b.completed < b.unfinished {
		b.completed++
		b.until = max(b.until, receivedAt+b.maxGap)
	}
}

// countEarned leaves room for twice the batch, or for four times as much while a backlog fills the window.
func (b batch) countEarned() int {
	if b.completed >= largeBatch && float64(b.completed) >= fullUse*float64(b.window) {
		return min(4*b.completed, maxWindow)
	}
	return min(2*b.completed, maxWindow)
}

// size returns 0 unless the member may hold several jobs.
func (b *batching) size() int {
	if b.isOverdue {
		return 0
	}
	return b.earned
}

// countTrial returns the number of places that are being tried.
func (b *batching) countTrial() int {
	if b.size() == trialPlaces {
		return 1
	}
	return 0
}

// recordCompletion reports whether the job continues a batch, in which case its time says nothing about the member's speed.
// unfinished includes the job, and busySince is window.progressAt.
func (b *batching) recordCompletion(job Job, c Completion, unfinished int, busySince ticket.Time) (continuesBatch bool) {
	if !c.IsBound || !c.AllowsBatches {
		b.earned, b.batch = 0, batch{}
		return false
	}
	// The member may answer its newest job first, so the time for which it has had the others counts too.
	silence := min(elapsed(busySince, job.Since)+c.ReceiptWait, elapsed(b.lastReceipt, c.ReceivedAt))
	b.lastReceipt = max(b.lastReceipt, c.ReceivedAt)
	if b.batch.unfinished > 0 && c.ReceivedAt <= b.batch.until {
		b.batch.add(c.ReceivedAt)
		if b.batch.isFull() {
			b.earned = b.batch.countEarned()
		}
		return true
	}
	b.closeBatch()
	window := b.earned
	b.earned, b.isOverdue = 0, false
	unfinished = min(unfinished, window) // the others have not been sent
	switch hasWorkedBeforeReceipt := silence > c.RoundTrip+reserve; {
	case unfinished > 1 && hasWorkedBeforeReceipt:
		b.batch = batch{maxGap: silence / batchSpread, window: window, unfinished: unfinished}
		b.batch.add(c.ReceivedAt)
	case unfinished > 1:
		b.postponeTrial()
	case hasWorkedBeforeReceipt && (job.IsAlone || unfinished == 1): // otherwise the member may have worked on another job
		b.considerTrial(job)
	}
	return false
}

// closeBatch lets a failure outweigh a success, because jobs of very different lengths can look like a small batch.
func (b *batching) closeBatch() {
	switch {
	case b.batch.unfinished == 0:
	case b.batch.isFull():
		b.lastRest /= 2
	default:
		b.postponeTrial()
	}
	b.batch = batch{}
}

func (b *batching) postponeTrial() {
	b.lastRest = extendRest(b.lastRest)
	b.rest = b.lastRest
}

// considerTrial needs a job that has waited for the member. Without a backlog, one place is enough.
func (b *batching) considerTrial(job Job) {
	b.rest = max(b.rest-1, 0)
	if b.rest == 0 && job.IsFromBacklog {
		b.earned = trialPlaces
	}
}

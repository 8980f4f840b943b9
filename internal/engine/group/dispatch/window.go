package dispatch

import "github.com/mqadmin/mqadmin/internal/mqtt/ticket"

const (
	maxWindow = 256
	// reserve is the work that a member may hold beyond the jobs that it works on. It covers the time that a partition needs to send
	// the next job. A member that needs longer than this for one job is slow.
	reserve ticket.Time = 100_000
	// fullUse is the share of its window that a member must work on at once for a larger one to be worth a trial.
	fullUse = 0.75
	// The number of rounds between two failed trials.
	firstRest, maxRest = 2, 512
)

// window is the number of jobs that a member may hold. It is measured in rounds of one window of completed jobs.
//
// By Little's law, the member works on rate × jobTime jobs at once, and all others only wait in its memory. The window is that number
// plus the reserve, so that of a fast member grows by itself. A slow member may be distant, or work in parallel or in batches. Only a
// trial with twice the window shows that.
type window struct {
	// extra is the size minus 1, so that the zero value is the first window.
	extra int
	// trial is the number of further places that are being tried.
	trial int
	// rest is the number of rounds until the next trial, and lastRest what it was after the last failed one.
	rest, lastRest int
	// jobTime is the time of a job that waits behind no other, or 0 before the first one.
	jobTime ticket.Time
	// progressAt is the time of the last completion, or of the arrival that has ended an idle period.
	progressAt ticket.Time
	round      round
}

type round struct {
	completed int
	// busyTime is the time for which the member has held any job, and totalTime the sum of the times of its jobs.
	busyTime, totalTime ticket.Time
	// wasFull: a partition has used up its room. wasShared: a job has arrived while the member held another.
	wasFull, wasShared bool
}

func (w *window) size() int { return 1 + w.extra + w.trial }

// isSlow is also true while the speed is not known.
func (w *window) isSlow() bool { return w.jobTime == 0 || w.jobTime > reserve }

// patience is twice the time in which the member should complete a full window.
func (w *window) patience() ticket.Time { return 2 * (w.jobTime + reserve) }

func elapsed(since, now ticket.Time) ticket.Time { return now - min(since, now) }

func (w *window) recordArrival(job Job, inFlight int) {
	if inFlight == 0 {
		w.progressAt = job.Since
	}
	w.round.wasShared = w.round.wasShared || inFlight > 0
	w.round.wasFull = w.round.wasFull || !job.LeavesRoom
}

// review shrinks the window without waiting for a completion: at once if a job takes far too long, and step by step if a fast member
// is idle, because its next jobs may be slow ones.
func (w *window) review(inFlight int, now ticket.Time) {
	switch silence := elapsed(w.progressAt, now); {
	case inFlight > 0 && silence > w.patience():
		w.extra, w.trial = 0, 0
	case inFlight == 0 && silence >= activeTime && !w.isSlow():
		w.extra, w.progressAt = w.extra/2, now
	}
}

// recordCompletion ends the round after a full window, or as soon as the jobs have become slow. inFlight excludes the completed job.
func (w *window) recordCompletion(job Job, inFlight int, now, boundWork ticket.Time) {
	r := &w.round
	if elapsed(w.progressAt, now) > w.patience() { // the earlier jobs would hide that this one was slow
		r.completed = 0
		r.busyTime, r.totalTime = 0, 0
	}
	r.completed++
	r.busyTime += elapsed(w.progressAt, now)
	r.totalTime += elapsed(job.Since, now)
	w.progressAt = now
	if r.completed < w.size() && r.busyTime <= w.patience() {
		return
	}
	w.measureJobTime()
	// A trial would bind a second job to a member that may need as long for it, and may lose both.
	w.resize(boundWork <= reserve)
	w.round = round{wasShared: inFlight > 0}
}

// measureJobTime lets the time rise only in a round in which no job has waited for another. One quick job lowers it by half at most.
func (w *window) measureJobTime() {
	mean := max(w.round.totalTime/ticket.Time(w.round.completed), 1)
	if w.round.wasShared && w.jobTime != 0 {
		w.jobTime = min(w.jobTime, mean)
	} else {
		w.jobTime = max(mean, w.jobTime/2)
	}
}

func (w *window) resize(mayTry bool) {
	r, size := w.round, w.size()
	atOnce := 1.0
	if r.wasShared {
		atOnce = float64(r.completed) * float64(w.jobTime) / float64(max(r.busyTime, 1))
	}
	const tolerance = 0.25 // for the rounding of measured times
	wanted := int(min(atOnce*float64(w.jobTime+reserve)/float64(w.jobTime)+tolerance, maxWindow))
	isUsed := atOnce >= fullUse*float64(size)
	w.rest = max(w.rest-1, 0)
	switch {
	case !r.wasFull: // the window was no limit, so a trial has shown nothing yet
		size = min(wanted, size-w.trial)
		isUsed = w.trial > 0
	case isUsed:
		size = min(max(wanted, size), 2*size)
		if w.trial > 0 {
			w.lastRest = 0
		}
	default:
		size = min(wanted, 2*size)
		if w.trial > 0 {
			w.lastRest = min(max(4*w.lastRest, firstRest), maxRest)
			w.rest = w.lastRest
		}
	}
	size = max(size, 1)
	w.extra, w.trial = size-1, 0
	if isUsed && mayTry && w.isSlow() && w.rest == 0 {
		w.trial = min(size, maxWindow-size)
	}
}

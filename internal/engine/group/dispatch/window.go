package dispatch

import "github.com/mqadmin/mqadmin/internal/mqtt/ticket"

const (
	maxWindow = 1024
	// reserve is the work that a member may hold beyond the jobs that it works on. It covers the variation of all measured times.
	// A member that needs longer than this for one job is slow.
	reserve ticket.Time = 100_000
	// maxDelay limits the delay that a window covers. A longer one is a stall, against which more jobs do not help.
	maxDelay ticket.Time = 1_000_000
	// standbyRatio: a delay is worth a standby place if the job time is less than this multiple of it.
	standbyRatio = 4
	// fullUse is the share of its window that a member must need for a larger one to be worth a trial.
	fullUse = 0.75
	// The number of rounds between two failed trials.
	firstRest, maxRest = 2, 512
	// earlyTrials shortens these rests unless the jobs are slow and bound, because uneven jobs can fail a small trial by chance.
	earlyTrials = 8
	// unansweredRun is the number of QoS 0 jobs in a row after which a slow member counts as one that gets no others.
	unansweredRun = 64
)

// window is the number of jobs that a member may be sent. It is measured in rounds of one window of completed jobs.
//
// A job occupies its place for the member's time and for the cluster's delay. By Little's law, the member needs
// rate × (jobTime + delay) places, and further jobs only wait in its memory. The window is that number plus the reserve, so that of
// a fast member grows by itself. The rate counts only the member's own time; otherwise a member that waits for the cluster would
// seem slow, and would get even fewer jobs.
//
// A slow member may be distant, or work in parallel or in batches. Only a trial with twice the window shows that. With QoS 2,
// type batching makes that trial. With QoS 1, a job too many costs only a delay, so the window never falls below the places that
// type overtaking asks for.
type window struct {
	// extra is the size minus 1, so that the zero value is the first window.
	extra int
	// trial is the number of further places that are being tried.
	trial int
	// rest is the number of rounds until the next trial, and lastRest what it was after the last failed one.
	rest, lastRest int
	// jobTime is the member's time for a job that waits behind no other, or 0 before the first one.
	jobTime ticket.Time
	// parallelTime is that time according to overtaking, or 0. If the jobs differ in length, jobTime follows the quick ones.
	parallelTime ticket.Time
	// networkTime is the part of jobTime that the two round trips of a QoS 2 exchange take.
	networkTime ticket.Time
	// delay is the cluster's time for a job: the supply from its partition, and the waits for disks on the member's node.
	delay ticket.Time
	// progressAt is the time of the last completion, or of the arrival that has ended an idle period.
	progressAt ticket.Time
	// hasAnswered: the member has acknowledged a job. toSkip is the rest of the unansweredRun since the last one.
	hasAnswered bool
	toSkip      int
	round       round
	overtaking  overtaking
}

type round struct {
	completed int
	// busyTime is the time for which the client has had any job. totalTime and totalDelay are sums over the jobs.
	busyTime, totalTime, totalDelay ticket.Time
	// wasFull: a partition has used up its room, or a job has waited for a place in the member's queue.
	wasFull bool
}

// average returns the share of one job in a sum. It is never 0.
func (r round) average(sum ticket.Time) ticket.Time { return max(sum/ticket.Time(r.completed), 1) }

func (w *window) size() int { return max(1+w.extra+w.trial, w.overtaking.countPlaces()) }

// isSlow is also true while the speed is not known.
func (w *window) isSlow() bool { return w.jobTime == 0 || w.findJobTime() > reserve }

func (w *window) findJobTime() ticket.Time { return max(w.jobTime, w.parallelTime) }

// needsStandby reports whether the member gets one job at a time, and would wait noticeably for the next one.
func (w *window) needsStandby() bool {
	return w.size() == 1 && w.isSlow() && w.jobTime < standbyRatio*w.delay
}

// patience is twice the time in which the member should complete a full window.
func (w *window) patience() ticket.Time { return 2 * (w.findJobTime() + reserve + w.delay) }

func elapsed(since, now ticket.Time) ticket.Time { return now - min(since, now) }

func (w *window) recordArrival(job Job, inFlight int) {
	if inFlight == 0 {
		w.progressAt = job.Since
	}
	w.round.wasFull = w.round.wasFull || !job.LeavesRoom
}

// review shrinks the window without waiting for a completion: at once if a job takes far too long, and to a quarter for each second
// in which a fast member is idle, because its next jobs may be slow ones.
func (w *window) review(inFlight int, now ticket.Time, measureUnanswered func() ticket.Time) {
	switch silence := elapsed(w.progressAt, now); {
	case inFlight > 0 && silence > w.patience():
		if w.size() > 1 && measureUnanswered() > w.patience() { // otherwise the jobs have waited for the cluster
			w.extra, w.trial = 0, 0
		}
	case inFlight == 0 && silence >= activeTime && !w.isSlow():
		steps := silence / activeTime
		w.extra >>= 2 * steps
		w.overtaking.shown >>= 2 * steps
		w.progressAt += steps * activeTime // the rest counts for the next step, so a review that is a little early loses none
	}
}

// skipUnanswered reports whether the end of a QoS 0 job must not be measured. Such a job ends when it is sent, so any member seems
// fast. That lets the window grow for a stream of them. But among slow jobs, it would fill the member with minutes of work, which
// a planned stop cannot wait for.
func (w *window) skipUnanswered(job Job) (isSkipped bool) {
	switch {
	case w.hasAnswered && !w.isSlow():
		return false
	case job.overtaken > 0: // the member still owes an acknowledgement
		return true
	case w.toSkip > 0:
		w.toSkip--
		return true
	}
	return false
}

// recordCompletion ends the round after a full window, or as soon as the jobs have become slow.
func (w *window) recordCompletion(job Job, c Completion, supplyDelay ticket.Time) {
	r := &w.round
	ownTime := elapsed(job.Since+c.DiskWait+c.TurnWait, c.At)
	// If the last completion is longer ago than this job took, the client was waiting for the cluster in between.
	busyTime := min(elapsed(w.progressAt, c.At), ownTime)
	if busyTime > w.patience() { // the earlier jobs would hide that this one was slow
		*r = round{wasFull: r.wasFull}
	}
	r.completed++
	r.busyTime += busyTime
	r.totalTime += ownTime
	r.totalDelay += supplyDelay + c.DiskWait
	r.wasFull = r.wasFull || c.TurnWait > 0
	w.progressAt = c.At
	if !c.IsUnanswered {
		w.hasAnswered, w.toSkip = true, unansweredRun
		w.overtaking.recordCompletion(job, c)
	}
	if c.IsBound && job.IsAlone && w.size() == 1 { // otherwise both halves of the exchange may include the work on another job
		w.networkTime = 2 * c.RoundTrip
	}
	if r.completed < w.size() && r.busyTime <= w.patience() {
		return
	}
	w.measureTimes()
	if c.IsBound && w.jobTime > w.networkTime+reserve { // a second job would be bound to the member for long, and could be lost too
		w.extra, w.trial = 0, 0
	} else {
		w.resize()
	}
	w.round = round{}
}

// measureTimes keeps the job time between the two limits that a round shows. It is at least the busy time for each job, and at most
// the mean time of the jobs, which includes their waits for each other. One quick job lowers it by half at most.
func (w *window) measureTimes() {
	r := w.round
	least, most := r.average(r.busyTime), r.average(r.totalTime)
	w.parallelTime = min(least*ticket.Time(w.overtaking.shown), most)
	if r.completed == 1 {
		least = max(least, w.jobTime/2)
	}
	w.jobTime = max(min(w.jobTime, most), least)
	w.delay = min(r.average(r.totalDelay), maxDelay)
}

// countPlaces returns the number of places that the rate of the last round needs, without and with the reserve.
func (w *window) countPlaces() (needed float64, wanted int) {
	const tolerance = 0.25 // for the rounding of measured times
	r := w.round
	atOnce := float64(min(w.jobTime, r.average(r.totalTime))) / float64(r.average(r.busyTime))
	rate := atOnce / float64(w.jobTime)
	needed = atOnce + rate*float64(w.delay)
	return needed, int(min(needed+rate*float64(reserve)+tolerance, maxWindow))
}

func (w *window) resize() {
	size := w.size()
	needed, wanted := w.countPlaces()
	isUsed := needed >= fullUse*float64(size)
	w.rest = max(w.rest-1, 0)
	switch {
	case !w.round.wasFull: // the window was no limit, so a trial has shown nothing yet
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
			w.lastRest = extendRest(w.lastRest)
			w.rest = w.lastRest / earlyTrials
		}
	}
	size = max(size, 1)
	w.extra, w.trial = size-1, 0
	if isUsed && w.isSlow() && w.rest == 0 {
		w.trial = min(size, maxWindow-size)
	}
}

// extendRest returns the number of rounds after a failed trial.
func extendRest(last int) int { return min(max(4*last, firstRest), maxRest) }

// If jobs differ in length, the times of a few of them do not show whether a member works in parallel. Their order does. A member
// begins its jobs in the order of their arrival, so it was working on all older ones when it finished a job before them.

const (
	// maxShown limits the jobs at once that the order can show. The order cannot tell whether a member that begins every job
	// only becomes slower.
	maxShown = 64
	// forgetAfter is the number of completions after which one of these jobs no longer counts.
	forgetAfter = 8
	// runTime is the time within which the acknowledgements arrive that a client has held back for an older job.
	runTime ticket.Time = 10_000
)

// overtaking finds how many jobs a QoS 1 member works on at once.
type overtaking struct {
	// shown is the largest such number lately, or 0. age counts the completions since it has changed.
	shown, age int
	// pause is the number of completions that show nothing, because they follow a QoS 2 job. A client that works on such jobs only
	// at their PUBREL finishes later QoS 1 jobs first, although it does one job at a time.
	pause int
	// run is the number of jobs that were acknowledged together at runAt. formerRunAt is the time of the run before.
	run                int
	runAt, formerRunAt ticket.Time
}

// countPlaces leaves room to find further threads.
func (o *overtaking) countPlaces() int { return 2 * o.shown }

func (o *overtaking) recordCompletion(job Job, c Completion) {
	if c.IsBound {
		o.shown, o.pause = 0, forgetAfter
		return
	}
	if o.pause > 0 {
		o.pause--
		return
	}
	atOnce := max(int(job.overtaken)+1, o.endRun(job, c.At))
	o.age++
	switch {
	case atOnce > 1 && atOnce >= o.shown:
		o.shown, o.age = min(atOnce, maxShown), 0
	case o.age >= forgetAfter:
		o.shown, o.age = max(o.shown-1, 0), 0
	}
}

// endRun is for clients that acknowledge in order, and thus together with the job that was overtaken. It returns the length of the
// run that a job follows, or 0. A member that does all its jobs in turn and then acknowledges them has runs too, but none of
// its jobs outlasts two of them.
func (o *overtaking) endRun(job Job, at ticket.Time) (atOnce int) {
	if elapsed(o.runAt, at) < runTime {
		o.run++
		return 0
	}
	wasHeldBack := o.run > 1 && elapsed(o.formerRunAt, o.runAt) > reserve
	if wasHeldBack && job.Since < o.formerRunAt {
		atOnce = o.run + 1
	}
	o.run = 1
	o.runAt, o.formerRunAt = at, o.runAt
	return atOnce
}

// supply measures the time from a credit to the arrival of the job that uses it. That includes the link in both directions, and the
// disks of the partition. It times one place at once, and needs only the clock of the member's node.
type supply struct {
	// delay is the result. It is 0 until two samples exist.
	delay      ticket.Time
	lastSample ticket.Time
	// remaining is the number of arrivals until the timed place is used, or 0 if no place is being timed.
	remaining int
	issuedAt  ticket.Time
}

// recordCredit is called when the unused room of the partition changes for another reason than an arrival.
func (s *supply) recordCredit(oldRoom, room int, now ticket.Time) {
	switch {
	case room < s.remaining: // the timed place is revoked
		s.remaining = 0
	case s.remaining == 0 && room > oldRoom:
		s.remaining, s.issuedAt = room, now
	}
}

// recordArrival takes a sample if the job uses the timed place. A sample is never too short, but it is too long if the partition had
// no job for the place, or was paused. Any sample can therefore lower the delay, while it takes two from a backlog to raise it.
func (s *supply) recordArrival(job Job) {
	if s.remaining == 0 {
		return
	}
	s.remaining--
	if s.remaining > 0 {
		return
	}
	sample := elapsed(s.issuedAt, job.Since)
	if job.LeavesRoom || job.IsFresh {
		s.delay = min(s.delay, sample)
		return
	}
	s.delay, s.lastSample = min(sample, s.lastSample), sample
}

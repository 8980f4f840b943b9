package admin

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/engine/group/dispatch"
	"github.com/mqadmin/mqadmin/internal/engine/group/groupinfo"
	"github.com/mqadmin/mqadmin/internal/plugin/worker"
	"github.com/mqadmin/mqadmin/internal/plugin/worker/blame"
)

// This file follows the time that each job spends with a caller of TakeJobs.

const (
	// overdueInterval is the time between two checks of the ack timeout.
	overdueInterval = 500 * time.Millisecond
	// stopTime is the time in which a caller has to stop an overdue job. It covers the grace period of "mqadmin group work".
	stopTime = 15 * time.Second
	// recallAge is the time after which a job in advance is recalled. A caller gets about a tenth of that in advance.
	recallAge = time.Second
)

var errUnstopped = errors.New(groupinfo.UnstoppedText)

// jobStage is the state of a job at the caller.
type jobStage uint8

const (
	jobInAdvance jobStage = iota
	jobRunning
	// jobOverdue: the caller has been asked to stop the job.
	jobOverdue
)

type heldJob struct {
	attempt *worker.Attempt
	stage   jobStage
	// since is the beginning of the stage, or the last extension.
	since time.Time
}

// heldJobs are the jobs at the caller. It begins them in the order of their numbers, so a job runs as soon as there is a place for it.
type heldJobs struct {
	parallel int
	byNumber map[uint64]*heldJob
	// inAdvance has the numbers of the jobs with that stage, in ascending order.
	inAdvance []uint64
}

func (h *heldJobs) add(number uint64, a *worker.Attempt) {
	h.byNumber[number] = &heldJob{attempt: a, since: time.Now()}
	h.inAdvance = append(h.inAdvance, number)
	h.fillPlaces()
}

func (h *heldJobs) remove(number uint64) *worker.Attempt {
	job := h.byNumber[number]
	delete(h.byNumber, number)
	if i, isInAdvance := slices.BinarySearch(h.inAdvance, number); isInAdvance {
		h.inAdvance = slices.Delete(h.inAdvance, i, i+1)
	}
	h.fillPlaces()
	return job.attempt
}

func (h *heldJobs) fillPlaces() {
	for len(h.inAdvance) > 0 && len(h.byNumber)-len(h.inAdvance) < h.parallel {
		job := h.byNumber[h.inAdvance[0]]
		job.stage, job.since = jobRunning, time.Now()
		h.inAdvance = h.inAdvance[1:]
	}
}

// extend ignores a job that is overdue, because the request to stop it is on its way.
func (h *heldJobs) extend(number uint64) {
	if job := h.byNumber[number]; job != nil && job.stage == jobRunning {
		job.since = time.Now()
	}
}

// recallJobs lets the jobs that wait behind slow ones go to other workers, or expire. With the policy by_topic, no other worker could
// take them, and later jobs would overtake them.
func (c *workCall) recallJobs(now time.Time) {
	if len(c.jobs.inAdvance) == 0 || !c.first.GetReturnsJobs() || c.unsent.Len() > 0 {
		return
	}
	oldest, policy := c.jobs.byNumber[c.jobs.inAdvance[0]], ""
	if oldest.attempt.Jobs[0].IsByTopic {
		policy = string(dispatch.ByTopic)
	}
	if now.Sub(oldest.since) >= recallAge && c.s.cfg.Declarations.Find(c.group).ChoosePolicy(policy) != string(dispatch.ByTopic) {
		c.unsent.Push(&pb.TakeJobsResponse{Recall: true})
	}
}

// applyAckTimeout asks the caller to stop the jobs that are overdue. They stay with the caller until it has done so, and thus never run
// twice at once.
func (c *workCall) applyAckTimeout(now time.Time) error {
	d := c.s.cfg.Declarations.Find(c.group)
	for _, number := range slices.Sorted(maps.Keys(c.jobs.byNumber)) {
		job := c.jobs.byNumber[number]
		switch age := now.Sub(job.since); {
		case job.stage == jobOverdue && age >= stopTime:
			return c.takeJobsBack(number)
		case job.stage != jobRunning || d == nil || d.AckTimeout == 0 || age < d.AckTimeout:
			continue
		}
		c.s.cfg.Workers.CountTimeout()
		if !c.first.GetStopsOverdueJobs() {
			return c.takeJobsBack(number)
		}
		job.stage, job.since = jobOverdue, now
		c.unsent.Push(&pb.TakeJobsResponse{OverdueNumber: number})
	}
	return nil
}

// takeJobsBack ends the membership of a caller that does not stop an overdue job. Only that job is charged an attempt.
func (c *workCall) takeJobsBack(overdue uint64) error {
	c.member.Drain()
	c.finishAttempt(c.jobs.remove(overdue), blame.Outcome{Verdict: blame.Failed, Err: errUnstopped})
	c.member.Leave()
	return fmt.Errorf("%w: %w", worker.ErrTakenBack, errUnstopped)
}

package group

import (
	"context"
	"slices"

	"github.com/mqadmin/mqadmin/internal/engine/disklist"
	"github.com/mqadmin/mqadmin/internal/engine/group/fate"
	"github.com/mqadmin/mqadmin/internal/engine/group/groupinfo"
	"github.com/mqadmin/mqadmin/internal/engine/queue"
	"github.com/mqadmin/mqadmin/internal/engine/txn"
)

// This file cancels and retries selected jobs. A cancellation visits the states in the order in which a job passes through them, so that
// it finds a job that moves on within this node meanwhile.

// jobCommand is one call of CancelJobs or RetryJobs.
type jobCommand struct {
	m *Manager
	jobFilter
	isDryRun bool
	tally    groupinfo.JobTally
}

// itemChange changes a job in a segment.
type itemChange func(*txn.Tx, *segment, *disklist.Item)

// CheckCancel implements groupinfo.SingleJobs.
func (m *Manager) CheckCancel() error {
	if !m.isFinalized() {
		return groupinfo.ErrNotFinalized
	}
	return nil
}

// CancelJobs implements groupinfo.SingleJobs.
func (m *Manager) CancelJobs(ctx context.Context, k Key, s groupinfo.JobSelection, isDryRun bool) (groupinfo.JobTally, error) {
	if err := m.CheckCancel(); err != nil {
		return groupinfo.JobTally{}, err
	}
	c := &jobCommand{m: m, jobFilter: m.newJobFilter(k, s), isDryRun: isDryRun}
	err := c.cancelDelayed(ctx)
	for _, state := range []groupinfo.JobState{groupinfo.JobRetrying, groupinfo.JobWaiting} {
		if err == nil {
			err = c.changeStored(ctx, state, cancelStored)
		}
	}
	if err == nil {
		err = c.changeHeld(ctx, queue.CancelJob, func(held queue.HeldJob) bool { return !held.MayHaveBegun })
	}
	if err == nil {
		err = c.countDead(ctx)
	}
	return c.tally, err
}

// RetryJobs implements groupinfo.SingleJobs.
func (m *Manager) RetryJobs(ctx context.Context, k Key, s groupinfo.JobSelection, isDryRun bool) (groupinfo.JobTally, error) {
	c := &jobCommand{m: m, jobFilter: m.newJobFilter(k, s), isDryRun: isDryRun}
	// The members come first, because a job that this command releases may reach one at once.
	err := c.changeHeld(ctx, queue.RetryJobNow, func(held queue.HeldJob) bool { return !held.MayBeOutdated && m.isPausing(held.Job) })
	if err == nil {
		err = c.changeStored(ctx, groupinfo.JobRetrying, func(tx *txn.Tx, s *segment, it *disklist.Item) { s.p.endPause(tx, s, it) })
	}
	if err == nil {
		err = c.countDead(ctx)
	}
	return c.tally, err
}

func cancelStored(tx *txn.Tx, s *segment, it *disklist.Item) {
	if s.isUnchecked() {
		s.p.keepKey(tx, &it.Stored)
	}
	s.take(tx, it)
	s.p.m.cfg.Queues.CountJobOut()
	s.p.applyFate(tx, fate.Fate{Action: fate.Cancel}, "", &it.Stored, queue.JobEnd{})
	tx.Answer(it.TakeDone())
}

// cancelDelayed counts a delayed message as a job that the group has accepted and cancelled, so that its counters still add up.
func (c *jobCommand) cancelDelayed(ctx context.Context) error {
	if !c.HasState(groupinfo.JobDelayed) {
		return nil
	}
	if c.isDryRun {
		return c.countListed(ctx, groupinfo.JobDelayed, func(j groupinfo.ListedJob) { c.countDone(j.Attempts) })
	}
	stages := slices.Insert(listStages(), 0, (*segment).isWaiting) // resent messages enter the wheel from there
	return c.m.wheel.takeEach(ctx, stages, groupinfo.DelayedSelection{}, c.mayChange, func(tx *txn.Tx, _ *disklist.Item) {
		counters := c.m.findPartition(c.group).count(tx)
		counters.Accepted++
		counters.Cancelled++
		c.tally.Done++
	})
}

func (c *jobCommand) countDone(failures int) {
	c.tally.Done++
	if failures > 0 {
		c.tally.Attempted++
	}
}

func (c *jobCommand) countListed(ctx context.Context, state groupinfo.JobState, count func(groupinfo.ListedJob)) error {
	return c.m.listStored(ctx, c.jobFilter, groupinfo.JobPosition{State: state}, func(j groupinfo.ListedJob) bool {
		count(j)
		return true
	})
}

// mayChange leaves out the jobs that a silent node may be delivering.
func (c *jobCommand) mayChange(s *segment, it *disklist.Item) bool {
	isInDoubt := s.mayBeSplitBrain && !MayRepeat(it.Message)
	return !isInDoubt && c.matchesItem(s, it)
}

// changeStored changes the selected jobs in the segments of one state.
func (c *jobCommand) changeStored(ctx context.Context, state groupinfo.JobState, change itemChange) error {
	if !c.HasState(state) {
		return nil
	}
	if c.isDryRun {
		return c.countListed(ctx, state, func(j groupinfo.ListedJob) { c.countDone(j.Attempts) })
	}
	visit := func(tx *txn.Tx, s *segment, it *disklist.Item) error {
		if c.mayChange(s, it) {
			c.countDone(int(it.Entry.Job.Failures))
			change(tx, s, it)
		}
		return ctx.Err()
	}
	if state == groupinfo.JobWaiting { // an unchecked job may move to a segment that was visited before its own
		if err := c.m.changeSegments(ctx, c.group, (*segment).isUnchecked, visit); err != nil {
			return err
		}
	}
	return c.m.changeSegments(ctx, c.group, isInState(state), visit)
}

// changeHeld changes the selected jobs of members for which canChange is true, and counts the others as begun.
func (c *jobCommand) changeHeld(ctx context.Context, change queue.JobChange, canChange func(queue.HeldJob) bool) error {
	if !c.HasState(groupinfo.JobAssigned) {
		return nil
	}
	return c.m.cfg.Queues.ChangeHeldJobs(ctx, c.group, func(held queue.HeldJob) queue.JobChange {
		job := c.m.describeJob(held.Message, held.Job)
		switch {
		case !c.Matches(&job):
			return queue.KeepJob
		case !canChange(held):
			c.tally.Begun++
			return queue.KeepJob
		}
		c.countDone(job.Attempts)
		if c.isDryRun {
			return queue.KeepJob
		}
		return change
	})
}

// countDead lets the answer say what has become of a job that the caller has named.
func (c *jobCommand) countDead(ctx context.Context) error {
	if !c.NamesJob() || !c.HasState(groupinfo.JobDead) {
		return nil
	}
	return c.countListed(ctx, groupinfo.JobDead, func(groupinfo.ListedJob) { c.tally.Dead++ })
}

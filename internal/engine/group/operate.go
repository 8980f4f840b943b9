package group

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	"github.com/mqadmin/mqadmin/internal/base/cadence"
	"github.com/mqadmin/mqadmin/internal/engine/disklist"
	"github.com/mqadmin/mqadmin/internal/engine/group/fate"
	"github.com/mqadmin/mqadmin/internal/engine/group/groupinfo"
	"github.com/mqadmin/mqadmin/internal/engine/queue"
	"github.com/mqadmin/mqadmin/internal/engine/txn"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/mqtt/topic"
	"github.com/mqadmin/mqadmin/internal/observe/loss"
	"github.com/mqadmin/mqadmin/internal/observe/metrics"
)

// This file has the commands of operators.

// errNoRoomYet makes changeEach try the same job again.
var errNoRoomYet = errors.New("the group is full, but has workers")

// heldPatience is how long a command waits for held segments. A node that answers releases them much sooner.
const heldPatience = 5 * time.Second

// selectReadable is selectSegments, and waits until the jobs can be read.
func (m *Manager) selectReadable(ctx context.Context, k Key, isSelected func(*segment) bool, id string) ([]cursor, error) {
	var cursors []cursor
	err := m.cfg.Txns.DoAndWait(ctx, func(*txn.Tx) error {
		cursors = m.selectSegments(k, isSelected, id)
		return nil
	})
	return cursors, err
}

// changeEach calls change for some jobs, one page in each transaction. After an error it returns the jobs that are left.
func (m *Manager) changeEach(ctx context.Context, cursors []cursor, change func(*txn.Tx, *segment, *disklist.Item) error) (left []cursor, err error) {
	heldUntil := time.Now().Add(heldPatience)
	for pages := 1; err == nil && len(cursors) > 0; pages++ {
		c := &cursors[0]
		c.withPage(func(tx *txn.Tx) {
			if c.segment.isHeld {
				err = groupinfo.ErrHeld
				return
			}
			c.segment.p.updateMembers(tx, m.cfg.Cluster.FindRoster(c.segment.p.key))
			err = c.visitPage(func(it *disklist.Item) error { return change(tx, c.segment, it) })
		})
		switch {
		case errors.Is(err, errNoRoomYet), errors.Is(err, groupinfo.ErrHeld) && time.Now().Before(heldUntil):
			cadence.Pause(ctx, movePoll)
			err = ctx.Err()
		case err != nil:
		case c.after >= c.last:
			cursors = cursors[1:]
		case pages%(4*maxPages) == 0:
			err = m.cfg.Txns.Flush(ctx)
		}
	}
	return cursors, cmp.Or(m.cfg.Txns.Flush(ctx), err)
}

// Purge implements groupinfo.Engine.
func (m *Manager) Purge(ctx context.Context, k Key, selection groupinfo.JobSelection) (n int, err error) {
	err = m.changeJobs(ctx, k, func(tx *txn.Tx, s *segment, it *disklist.Item) error {
		if m.isSelected(selection, it) {
			s.p.drop(tx, s.take(tx, it), loss.Purged)
			n++
		}
		return nil
	})
	if err != nil {
		return n, err
	}
	inHistory, err := m.purgeHistory(ctx, k, selection)
	return n + inHistory, err
}

// changeJobs calls change for the retrying and the unchecked jobs, and then for the waiting ones, which those may have joined meanwhile.
func (m *Manager) changeJobs(ctx context.Context, k Key, change func(*txn.Tx, *segment, *disklist.Item) error) error {
	for _, isSelected := range []func(*segment) bool{(*segment).isRetrying, (*segment).isUnchecked, (*segment).isWaiting} {
		if err := m.changeSegments(ctx, k, isSelected, change); err != nil {
			return err
		}
	}
	return nil
}

func (m *Manager) changeSegments(ctx context.Context, k Key, isSelected func(*segment) bool, change func(*txn.Tx, *segment, *disklist.Item) error) error {
	cursors, err := m.selectReadable(ctx, k, isSelected, "")
	if err == nil {
		_, err = m.changeEach(ctx, cursors, change)
	}
	return err
}

// Move implements groupinfo.Engine.
func (m *Manager) Move(ctx context.Context, from, to Key, until time.Time) (n groupinfo.Transfer, err error) {
	if from == to || from.Mountpoint != to.Mountpoint {
		return n, errors.New("jobs can move only to another group in the same mountpoint")
	}
	if m.findDeclaration(to).IsHistory() {
		return m.moveHistory(ctx, from, to, until)
	}
	countYield := sync.OnceFunc(func() { m.yields.Count(metrics.DisorderOperator) })
	later := 0
	err = m.changeJobs(ctx, from, func(tx *txn.Tx, s *segment, it *disklist.Item) error {
		if !m.isSelected(groupinfo.JobSelection{Until: until}, it) {
			later++
			return nil
		}
		if !topic.Match(to.Filter, it.Message.Topic) { // a client library would acknowledge it without calling a handler
			n.Skipped++
			return nil
		}
		target := m.findPartition(to)
		if err := target.checkTransfer(tx, false); err != nil {
			return err
		}
		job := s.take(tx, it).Stored
		tx.Answer(it.TakeDone())
		job.Entry.Group, job.Entry.Filter = to.Name, to.Filter
		job.Entry.Job.Refusers, job.Entry.Job.IsTooLarge = nil, false
		s.p.count(tx).Moved++
		target.count(tx).Accepted++
		if target.isByTopic(&job.Entry.Job) {
			countYield()
		}
		target.addStored(tx, classNew, &job)
		n.Done++
		return nil
	})
	if err != nil {
		m.cfg.Txns.Do(func(*txn.Tx) {
			n.Left = max(int(m.findPartition(from).measure((*segment).hasJobs).count)-n.Skipped-later, 0)
		})
	}
	return n, err
}

// checkTransfer returns the reason why a command cannot add a job to the partition, or nil.
func (p *partition) checkTransfer(tx *txn.Tx, mayExceed bool) error {
	p.updateMembers(tx, p.m.cfg.Cluster.FindRoster(p.key))
	switch load := p.measure((*segment).isLimited); {
	case p.roster == nil:
		return groupinfo.ErrEnded
	case mayExceed || !p.isFull(load.count, load.bytes):
		return p.m.cfg.Txns.Admit()
	case p.pool.Online > 0 && !p.isPaused():
		return errNoRoomYet
	}
	return groupinfo.ErrFull
}

// DeleteDeadLetters implements groupinfo.Engine.
func (m *Manager) DeleteDeadLetters(ctx context.Context, k Key, s groupinfo.Selection) (n int, err error) {
	cursors, err := m.selectReadable(ctx, k, (*segment).isDead, s.ID)
	if err != nil {
		return 0, err
	}
	_, err = m.changeEach(ctx, cursors, func(tx *txn.Tx, seg *segment, it *disklist.Item) error {
		if s.Matches(new(seg.describeDead(it))) {
			seg.take(tx, it)
			n++
		}
		return nil
	})
	return n, err
}

// ReplayDeadLetters implements groupinfo.Engine.
func (m *Manager) ReplayDeadLetters(ctx context.Context, k Key, s groupinfo.Selection) (n groupinfo.Transfer, err error) {
	cursors, err := m.selectReadable(ctx, k, (*segment).isDead, s.ID)
	if err != nil {
		return n, err
	}
	countYield := sync.OnceFunc(func() { m.yields.Count(metrics.DisorderOperator) })
	left, err := m.changeEach(ctx, cursors, func(tx *txn.Tx, seg *segment, it *disklist.Item) error {
		if !s.Matches(new(seg.describeDead(it))) {
			return nil
		}
		if it.Message.Expired(tx.Millis()) {
			n.Skipped++
			return nil
		}
		// Members that wait for fewer dead letters would never make room.
		if err := seg.p.checkTransfer(tx, seg.p.hasNoRoomForDead()); err != nil {
			return err
		}
		job := seg.take(tx, it).Stored
		dead := job.Entry.Job
		job.Entry.Job = seg.p.newJob(tx, dead.Policy)
		job.Entry.Job.IsCopy, job.Entry.Job.CopiedAt = dead.IsCopy, dead.CopiedAt
		setReceived(&job.Entry.Job, dead.FirstReceived())
		seg.p.count(tx).Accepted++
		m.cfg.Queues.CountJobIn()
		if seg.p.isByTopic(&job.Entry.Job) {
			countYield()
		}
		seg.p.addStored(tx, classNew, &job)
		n.Done++
		return nil
	})
	countErr := visitSegments(left, (*segment).describeDead, func(d groupinfo.DeadLetter) bool {
		if s.Matches(&d) {
			n.Left++
		}
		return true
	})
	return n, cmp.Or(err, countErr)
}

// ReleaseJobs implements groupinfo.Engine.
func (m *Manager) ReleaseJobs(ctx context.Context, k Key, clientID string, until time.Time, isDryRun bool) (returned, dead int, err error) {
	member := message.SessionID{Mountpoint: k.Mountpoint, ClientID: clientID}
	n, err := m.cfg.Queues.ReleaseJobs(ctx, member, queue.Release{Group: k.Name, Filter: k.Filter, IsDryRun: isDryRun, Until: until})
	return n.Returned, n.Dead, err
}

// GiveUp implements groupinfo.Engine.
func (m *Manager) GiveUp(ctx context.Context, session message.SessionID, position uint64) (int, error) {
	return m.cfg.Queues.GiveUp(ctx, session, position)
}

// Operators can cancel and retry single jobs. A cancellation visits the states in the order in which a job passes through them, so that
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

package group

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/mqadmin/mqadmin/internal/engine/disklist"
	"github.com/mqadmin/mqadmin/internal/engine/group/dispatch"
	"github.com/mqadmin/mqadmin/internal/engine/group/groupinfo"
	"github.com/mqadmin/mqadmin/internal/engine/queue"
	"github.com/mqadmin/mqadmin/internal/engine/txn"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/mqtt/topic"
	"github.com/mqadmin/mqadmin/internal/storage/msgstore"
)

// This file lists the jobs of a group in all states. A list follows the order of the segments, so a page without conditions reads only its
// own jobs.

// findJobState returns the state of the jobs in a segment. Those that wait for the answer of another node count as waiting.
func (s *segment) findJobState() groupinfo.JobState {
	switch {
	case s.p.isDelayed():
		return groupinfo.JobDelayed
	case s.isRetrying():
		return groupinfo.JobRetrying
	case s.isDead():
		return groupinfo.JobDead
	case s.isHistory():
		return groupinfo.JobKept
	}
	return groupinfo.JobWaiting
}

func isInState(state groupinfo.JobState) func(*segment) bool {
	return func(s *segment) bool { return s.findJobState() == state }
}

// describeJob returns the fields that do not depend on where a job is.
func (m *Manager) describeJob(msg *message.Message, j *msgstore.Job) groupinfo.Job {
	job := groupinfo.Job{JobID: j.FindID(msg), Message: msg, Accepted: m.toWall(j.Since), Attempts: int(j.Failures), IsUnchecked: j.IsUnchecked}
	if f := j.LastFailure; f != nil {
		job.Member, job.Error = f.Member, f.Error
		job.Code = f.Code
	}
	return job
}

func (s *segment) describeListed(it *disklist.Item) groupinfo.ListedJob {
	listed := groupinfo.ListedJob{State: s.findJobState()}
	if s.isDead() {
		listed.DeadLetter = s.describeDead(it)
	} else {
		listed.Job = s.describe(it)
	}
	if listed.State == groupinfo.JobDelayed {
		listed.Due = s.p.m.toWall(it.Entry.Job.Due)
	}
	return listed
}

// describeHeld gives the job an ID that stays while its member has it.
func (m *Manager) describeHeld(held queue.HeldJob) groupinfo.ListedJob {
	listed := groupinfo.ListedJob{State: groupinfo.JobAssigned}
	listed.Job = m.describeJob(held.Message, held.Job)
	listed.FailedMember = listed.Member
	listed.ID, listed.Member = fmt.Sprintf("%s-%x", listed.JobID, dispatch.Hash(held.Member.ClientID)), held.Member.ClientID
	if m.isPausing(held.Job) {
		listed.Due = m.toWall(held.Job.Due)
	}
	return listed
}

// isPausing reports whether a job waits for its next attempt in the queue of its member, to which it is bound.
func (m *Manager) isPausing(j *msgstore.Job) bool {
	return timeOf(j.Due).After(m.cfg.Txns.Clock().Now())
}

// jobFilter is a selection within one group. It is comparable, so that it can identify a search.
type jobFilter struct {
	groupinfo.JobSelection
	group Key
}

func (m *Manager) newJobFilter(k Key, s groupinfo.JobSelection) jobFilter {
	if d := m.findDeclaration(k); d != nil {
		s.KeyField = d.KeyField
	}
	return jobFilter{s, k}
}

// matchesItem checks all conditions but the state.
func (f jobFilter) matchesItem(s *segment, it *disklist.Item) bool {
	msg, j := it.Message, &it.Entry.Job
	if s.p.isDelayed() {
		isForGroup := msg.Mountpoint == f.group.Mountpoint && topic.Match(f.group.Filter, msg.Topic)
		if !isForGroup || j.Due == wasRouted {
			return false
		}
	}
	return s.p.m.isSelected(f.JobSelection, it)
}

// isSelected checks all conditions but the state.
func (m *Manager) isSelected(s groupinfo.JobSelection, it *disklist.Item) bool {
	job := m.describeJob(it.Message, &it.Entry.Job)
	return s.Matches(&job)
}

// ListJobs implements groupinfo.SingleJobs.
func (m *Manager) ListJobs(ctx context.Context, k Key, s groupinfo.JobSelection, from groupinfo.JobPosition, visit func(groupinfo.ListedJob) bool) (err error) {
	f, wantsMore := m.newJobFilter(k, s), true
	for _, state := range groupinfo.ListedStates() {
		if !s.HasState(state) || from.Compare(groupinfo.JobPosition{State: state, ID: from.ID}) > 0 {
			continue
		}
		firstID := ""
		if state == from.State {
			firstID = from.ID
		}
		list := m.listStored
		if state == groupinfo.JobAssigned {
			list = m.listHeld
		}
		err = list(ctx, f, groupinfo.JobPosition{State: state, ID: firstID}, func(j groupinfo.ListedJob) bool {
			j.KeyField = f.KeyField
			wantsMore = visit(j)
			return wantsMore
		})
		if err != nil || !wantsMore {
			break
		}
	}
	return err
}

// listHeld sorts all jobs of the members on this node, whose windows limit their number.
func (m *Manager) listHeld(_ context.Context, f jobFilter, from groupinfo.JobPosition, visit func(groupinfo.ListedJob) bool) error {
	var jobs []groupinfo.ListedJob
	err := m.cfg.Queues.VisitHeldJobs(func(k Key) bool { return k == f.group }, func(held queue.HeldJob) {
		if j := m.describeHeld(held); j.ID >= from.ID && f.Matches(&j.Job) {
			jobs = append(jobs, j)
		}
	})
	slices.SortFunc(jobs, func(a, b groupinfo.ListedJob) int { return strings.Compare(a.ID, b.ID) })
	for _, j := range jobs {
		if !visit(j) {
			break
		}
	}
	return err
}

// listStored lists the jobs in the segments of one state.
func (m *Manager) listStored(ctx context.Context, f jobFilter, from groupinfo.JobPosition, visit func(groupinfo.ListedJob) bool) error {
	k := f.group
	if from.State == groupinfo.JobDelayed {
		k = delayedKey()
	}
	f.State = "" // each segment has only one state, so all lists with the same other conditions share a search
	needsSearch := k != f.group || f.JobSelection != groupinfo.JobSelection{KeyField: f.KeyField}
	var cursors []cursor
	m.cfg.Txns.Do(func(*txn.Tx) {
		cursors = m.selectFrom(k, isInState(from.State), from.ID)
		for i := 0; needsSearch && i < len(cursors); i++ {
			cursors[i].beginSearch(f, f.matchesItem)
		}
	})
	describe := func(s *segment, it *disklist.Item) groupinfo.ListedJob {
		if !f.matchesItem(s, it) {
			return groupinfo.ListedJob{}
		}
		return s.describeListed(it)
	}
	err := visitSegments(cursors, describe, func(j groupinfo.ListedJob) bool {
		isSelected := j.State != ""
		return ctx.Err() == nil && (!isSelected || visit(j))
	})
	return cmp.Or(err, ctx.Err())
}

// FindJob reads all jobs to find one by its ID. No index exists for that, because every job would pay for it.

// A message enters a history at about the time in its ID, or later if its producer had to wait for the cluster.
const searchBefore, searchAfter = time.Minute, 24 * time.Hour

// jobSearch is one call of FindJob.
type jobSearch struct {
	m     *Manager
	id    message.JobID
	name  string
	found []groupinfo.Place
}

// FindJob implements groupinfo.Engine.
func (m *Manager) FindJob(ctx context.Context, id message.JobID, name string) ([]groupinfo.Place, error) {
	s := jobSearch{m: m, id: id, name: name}
	// The members come twice, because the job may be dispatched while the segments are read.
	err := errors.Join(s.searchMembers(), s.searchSegments(ctx), s.searchMembers())
	return s.found, err
}

func (s *jobSearch) selects(k Key) bool { return s.name == "" || k.Name == s.name || k == delayedKey() }

// isWanted reports whether a job is the wanted one, or a copy of it.
func (s *jobSearch) isWanted(m *message.Message, j *msgstore.Job) bool {
	return m.FindJobID(int64(j.FirstReceived())) == s.id || j.FindID(m) == s.id
}

func (s *jobSearch) add(k Key, j groupinfo.ListedJob) {
	p := groupinfo.Place{
		State: j.State, Group: k, JobID: j.JobID.String(), Topic: j.Message.Topic, Attempts: j.Attempts, Member: j.Member, Due: j.Due,
		Reason: j.Reason, Error: j.Error,
	}
	if j.State == groupinfo.JobDead {
		p.LetterID = j.ID
	}
	if j.State == groupinfo.JobDelayed {
		p.Group = Key{}
	}
	if !slices.Contains(s.found, p) {
		s.found = append(s.found, p)
	}
}

func (s *jobSearch) searchMembers() error {
	return s.m.cfg.Queues.VisitHeldJobs(s.selects, func(held queue.HeldJob) {
		if s.isWanted(held.Message, held.Job) {
			s.add(held.Group, s.m.describeHeld(held))
		}
	})
}

func (s *jobSearch) searchSegments(ctx context.Context) (err error) {
	var cursors []cursor
	s.m.visit(func(p *partition, _ *txn.Tx) {
		if s.selects(p.key) {
			cursors = append(cursors, s.m.selectSegments(p.key, func(*segment) bool { return true }, "")...)
		}
	})
	period := groupinfo.Period{Since: s.id.Time().Add(-searchBefore), Until: s.id.Time().Add(searchAfter)}
	for _, c := range cursors {
		r := historyRange{cursor: c}
		if c.segment.isHistory() {
			s.m.cfg.Txns.Do(func(*txn.Tx) { err = r.narrow(period, "") })
		}
		if err == nil {
			err = r.visitRest(ctx, func(it *disklist.Item) { s.examine(c.segment, it) })
		}
		if err != nil {
			return err
		}
	}
	return nil
}

func (s *jobSearch) examine(in *segment, it *disklist.Item) {
	if s.isWanted(it.Message, &it.Entry.Job) {
		s.add(in.p.key, in.describeListed(it))
	}
}

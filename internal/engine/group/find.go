package group

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/mqadmin/mqadmin/internal/engine/disklist"
	"github.com/mqadmin/mqadmin/internal/engine/group/groupinfo"
	"github.com/mqadmin/mqadmin/internal/engine/queue"
	"github.com/mqadmin/mqadmin/internal/engine/txn"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/storage/msgstore"
)

// This file finds a job by its ID. No index exists for that, because every job would pay for it.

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

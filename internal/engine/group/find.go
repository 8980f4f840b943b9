package group

import (
	"context"
	"errors"
	"maps"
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

// describe reports whether a job is the wanted one, or a copy of it.
func (s *jobSearch) describe(k Key, m *message.Message, j *msgstore.Job) (groupinfo.Place, bool) {
	if m.FindJobID(int64(j.FirstReceived())) != s.id && j.FindID(m) != s.id {
		return groupinfo.Place{}, false
	}
	return groupinfo.Place{State: groupinfo.JobWaiting, Group: k, JobID: j.FindID(m).String(), Topic: m.Topic, Attempts: int(j.Failures)}, true
}

func (s *jobSearch) add(p groupinfo.Place) {
	if !slices.Contains(s.found, p) {
		s.found = append(s.found, p)
	}
}

func (s *jobSearch) searchMembers() error {
	var members []message.SessionID
	s.m.cfg.Txns.Do(func(*txn.Tx) { members = slices.Collect(maps.Keys(s.m.accounts)) })
	for _, member := range members {
		err := s.m.cfg.Queues.Messages(member, 0, msgstore.Inspection{}, func(w queue.WaitingMessage) bool {
			k := Key{Mountpoint: member.Mountpoint, Name: w.Group, Filter: w.Filter}
			if p, isWanted := s.describe(k, w.Message, &w.Job); isWanted && w.Job.Since != 0 && s.selects(k) {
				p.State, p.Member = groupinfo.JobAssigned, member.ClientID
				s.add(p)
			}
			return true
		})
		if err != nil && !errors.Is(err, queue.ErrNoSession) {
			return err
		}
	}
	return nil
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
	j := &it.Entry.Job
	p, isWanted := s.describe(in.p.key, it.Message, j)
	switch {
	case !isWanted:
		return
	case in.isDelayed():
		p.State, p.Due = groupinfo.JobDelayed, s.m.toWall(j.Due)
		p.Group = Key{}
	case in.isRetrying():
		p.State, p.Due = groupinfo.JobRetrying, in.describe(it).Due
	case in.isHistory():
		p.State = groupinfo.JobKept
	case in.isDead():
		p.State, p.LetterID = groupinfo.JobDead, in.describe(it).ID
		p.Member, p.Reason = j.Death.Member, j.Death.Reason
		p.Error = j.Death.Error
	}
	s.add(p)
}

package backup

import (
	"cmp"
	"context"

	"github.com/mqadmin/mqadmin/internal/cluster/backup/backupfile"
	"github.com/mqadmin/mqadmin/internal/cluster/clusterpb"
	"github.com/mqadmin/mqadmin/internal/cluster/meta/state"
	"github.com/mqadmin/mqadmin/internal/engine/group"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/mqtt/ticket"
	"github.com/mqadmin/mqadmin/internal/storage/msgstore"
)

// This file saves the jobs of shared groups that no durable member holds, the dead letters, the keys, and the delayed messages.

func (w *saver) saveJobs(ctx context.Context) error {
	for _, n := range w.cut.nodes {
		var name message.SessionID
		c, err := w.openCursor(ctx, n, clusterpb.SnapshotStep_SNAPSHOT_STEP_JOBS)
		for ; err == nil && (c.header != nil || c.entry != nil); err = cmp.Or(err, c.advance(ctx)) {
			if c.header != nil {
				name = decodeID(c.header.GetQueue())
			} else if w.jobs.IsLeft(name, c.entry) {
				err = w.saveJob(c.entry)
			}
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// saveKeys precedes the jobs of all nodes, because a restore checks the unchecked ones as they arrive.
func (w *saver) saveKeys(ctx context.Context) error {
	if w.cut.view.Level() < state.LevelV10 {
		return nil
	}
	for _, n := range w.cut.nodes {
		c, err := w.openCursor(ctx, n, clusterpb.SnapshotStep_SNAPSHOT_STEP_KEYS)
		for ; err == nil && c.entry != nil; err = cmp.Or(err, c.advance(ctx)) {
			err = w.saveJob(c.entry)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// groupMembers are the durable members of a shared group.
type groupMembers struct {
	list []state.SharedMember
	turn int
}

// saveJob omits a waiting job whose group would not exist after a restore. The waiting jobs of an undeclared group are listed under its
// members.
func (w *saver) saveJob(s *msgstore.Stored) error {
	q := backupfile.Queued{Message: s.Message, Entry: encodeEntry(&s.Entry)}
	if s.Entry.Job.IsHistory && !w.cut.view.Declaration(groupOf(q)).IsHistory() { // the history has been deleted
		return nil
	}
	g := w.findGroup(groupOf(q))
	needsNoMember := q.IsDelayed() || s.Entry.Job.Death != nil || w.cut.view.Declaration(groupOf(q)) != nil
	if g == nil && !needsNoMember {
		w.file.CountOmitted()
		return nil
	}
	q.WithoutSession = needsNoMember
	if !q.WithoutSession {
		g.turn = (g.turn + 1) % len(g.list)
		sub := g.list[g.turn].Subscription
		q.Session = g.list[g.turn].Session
		q.Entry.SubscriptionIDs = nil
		q.Entry.Retain = s.Message.Retain && sub.RetainAsPublished
		q.Entry.QoS = max(1, min(s.Message.QoS, sub.QoS)) // QoS 0 would not be stored
		if sub.Identifier != 0 {
			q.Entry.SubscriptionIDs = []uint32{sub.Identifier}
		}
	}
	return w.file.AddQueued(w.cut.toWall.applyToQueued(q))
}

// findGroup returns nil if a group has no durable member.
func (w *saver) findGroup(key group.Key) *groupMembers {
	if w.groups != nil {
		return w.groups[key]
	}
	w.groups = map[group.Key]*groupMembers{}
	w.cut.view.SharedMembers(func(m *state.SharedMember) bool {
		if s, ok := w.cut.view.Session(m.Session); ok && s.Durable && m.Durable {
			k := group.Key{Mountpoint: m.Session.Mountpoint, Name: m.Group, Filter: m.Inner}
			if w.groups[k] == nil {
				w.groups[k] = &groupMembers{}
			}
			w.groups[k].list = append(w.groups[k].list, *m)
		}
		return true
	})
	return w.groups[key]
}

func groupOf(q backupfile.Queued) group.Key {
	return group.Key{Mountpoint: q.Message.Mountpoint, Name: q.Entry.Group, Filter: q.Entry.Filter}
}

func encodeEntry(e *msgstore.Entry) backupfile.Entry {
	return backupfile.Entry{QoS: e.QoS, Retain: e.Retain, SubscriptionIDs: e.SubscriptionIDs, Group: e.Group, Filter: e.Filter, Job: e.Job.WithoutAttempt()}
}

// completeJob returns a job of a file, in which the first versions have saved neither a time nor a policy.
func (l *loader) completeJob(saved msgstore.Job) msgstore.Job {
	saved.Since = cmp.Or(saved.Since, ticket.Time(l.began.UnixMicro()))
	saved.Policy = cmp.Or(saved.Policy, l.s.cfg.Policy())
	return saved.WithoutAttempt()
}

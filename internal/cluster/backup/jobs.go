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

// This file saves the jobs of shared groups that no durable member holds, the dead letters, and the delayed messages.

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

// groupMembers are the durable members of a shared group.
type groupMembers struct {
	list []state.SharedMember
	turn int
}

// saveJob omits a job whose group would not exist after a restore. The waiting jobs of an undeclared group are listed under its
// members.
func (w *saver) saveJob(s *msgstore.Stored) error {
	q := backupfile.Queued{Message: s.Message, Entry: encodeEntry(&s.Entry)}
	if s.Entry.Job.IsHistory && !w.cut.view.Declaration(groupOf(q)).IsHistory() { // the history has been deleted
		return nil
	}
	g, needsNoMember := w.findGroup(groupOf(q)), q.IsDelayed() || w.cut.view.Declaration(groupOf(q)) != nil
	if g == nil && !needsNoMember {
		w.file.CountOmitted()
		return nil
	}
	q.WithoutSession = needsNoMember || s.Entry.Job.Death != nil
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
	saved := backupfile.Entry{QoS: e.QoS, Retain: e.Retain, SubscriptionIDs: e.SubscriptionIDs, Group: e.Group, Filter: e.Filter}
	if j := &e.Job; j.Since != 0 {
		saved.Job = &clusterpb.BackupJob{Since: uint64(j.Since), Policy: j.Policy, Failures: uint32(j.Failures), Due: uint64(j.Due), WasRefused: j.WasRefused}
		saved.Job.ReceivedAt, saved.Job.IsHistory = uint64(j.ReceivedAt), j.IsHistory
		saved.Job.IsCopy = j.IsCopy
		if d := j.Death; d != nil {
			saved.Job.DeathError = d.Error
			saved.Job.DeathReason = d.Reason
			saved.Job.DeathMember = d.Member
			saved.Job.DeathTime = uint64(d.At)
			saved.Job.DeathCode = uint32(d.Code)
		}
	}
	return saved
}

// decodeJob returns a new job if saved is nil.
func (l *loader) decodeJob(saved *clusterpb.BackupJob) msgstore.Job {
	j := msgstore.Job{
		Since:  ticket.Time(cmp.Or(saved.GetSince(), uint64(l.began.UnixMicro()))),
		Policy: cmp.Or(saved.GetPolicy(), l.s.cfg.Policy()), Failures: uint16(saved.GetFailures()),
	}
	if saved.GetDeathReason() != "" {
		j.Death = &msgstore.Death{Reason: saved.GetDeathReason(), Member: saved.GetDeathMember(), At: ticket.Time(saved.GetDeathTime())}
	}
	j.Due, j.WasRefused = ticket.Time(saved.GetDue()), saved.GetWasRefused()
	j.ReceivedAt, j.IsHistory = ticket.Time(saved.GetReceivedAt()), saved.GetIsHistory()
	j.IsCopy = saved.GetIsCopy()
	if j.Death != nil {
		j.Death.Code, j.Death.Error = byte(saved.GetDeathCode()), saved.GetDeathError()
	}
	return j
}

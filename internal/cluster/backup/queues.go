package backup

import (
	"cmp"
	"context"
	"math"
	"slices"

	"github.com/mqadmin/mqadmin/internal/base/fields"
	"github.com/mqadmin/mqadmin/internal/cluster/backup/backupfile"
	"github.com/mqadmin/mqadmin/internal/cluster/clusterpb"
	"github.com/mqadmin/mqadmin/internal/cluster/meta/state"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/mqtt/ticket"
	"github.com/mqadmin/mqadmin/internal/storage/msgstore"
)

// This file merges the versions that the nodes have of each session's queue.

// saveQueues reads the queues of all nodes, which arrive ordered by session.
func (w *saver) saveQueues(ctx context.Context) (err error) {
	cursors := make([]*cursor, len(w.cut.nodes))
	for i, n := range w.cut.nodes {
		cursors[i], err = w.openCursor(ctx, n, clusterpb.SnapshotStep_SNAPSHOT_STEP_QUEUES)
		if err != nil {
			return err
		}
	}
	for {
		m := &queueMerge{w: w}
		for _, c := range cursors {
			switch id := decodeID(c.header.GetQueue()); {
			case c.header == nil:
			case m.versions == nil || id.Key() < m.id.Key():
				m.id, m.versions = id, []*version{{cursor: c}}
			case id == m.id:
				m.versions = append(m.versions, &version{cursor: c})
			}
		}
		if m.versions == nil {
			return nil
		}
		if err := m.run(ctx); err != nil {
			return err
		}
	}
}

// queueMerge saves the messages of one session.
type queueMerge struct {
	w        *saver
	id       message.SessionID
	session  *state.Session // nil if there is no durable session
	versions []*version
}

// version is the queue on one node, at the time that is being merged. The entries of the node's outbox are not a part of it,
// because the queue may be done with them.
type version struct {
	*cursor
	ticket.Version
	isCurrent bool
}

// candidate is an entry that is saved unless some version is done with it.
type candidate struct {
	*msgstore.Stored
	isCurrent bool // it is for the present session of the client
}

func (m *queueMerge) run(ctx context.Context) error {
	if s, ok := m.w.cut.view.Session(m.id); ok && s.Durable {
		m.session = s
	}
	for _, v := range m.versions {
		r := fields.Reader{Rest: v.header.GetSeen()}
		v.Seen, v.isCurrent = ticket.ReadSet(&r), m.isCurrent(v.node.id, v.header) && !v.node.hasEndedQueue(m.session)
		if err := cmp.Or(r.Err, v.advance(ctx)); err != nil {
			return err
		}
	}
	for {
		const never = ticket.Time(math.MaxUint64)
		at := never
		for _, v := range m.versions {
			if v.entry != nil {
				at = min(at, v.entry.Entry.Ticket.Time)
			}
		}
		if at == never {
			return nil
		}
		if err := m.mergeAt(ctx, at); err != nil {
			return err
		}
	}
}

// mergeAt saves the entries whose tickets have one time, which is nearly always one entry.
func (m *queueMerge) mergeAt(ctx context.Context, at ticket.Time) error {
	var list []candidate
	for _, v := range m.versions {
		v.Entries = v.Entries[:0]
		for v.entry != nil && v.entry.Entry.Ticket.Time == at {
			list = m.collectEntry(list, v)
			if err := v.advance(ctx); err != nil {
				return err
			}
		}
	}
	for _, c := range list {
		if err := m.saveCandidate(c); err != nil {
			return err
		}
	}
	return nil
}

// collectEntry adds the present entry of a node to the list, unless that has its ticket.
func (m *queueMerge) collectEntry(list []candidate, v *version) []candidate {
	c, e := candidate{v.entry, v.isCurrent}, &v.entry.Entry
	if isInOutbox := e.To.ClientID != ""; isInOutbox {
		c.isCurrent = m.session != nil && m.session.CleanStartStamp <= e.To.Stamp()
		if !m.id.Has(message.Relays) && !m.w.s.cfg.QueueOptions().UpgradeQoS {
			e.QoS = min(e.QoS, c.Message.QoS)
		}
	} else {
		v.Entries = append(v.Entries, ticket.Entry{ID: e.Ticket.ID, State: ticket.Waiting + ticket.State(e.State)})
		if v.node.wasFetched(m.session) {
			return list
		}
	}
	if i := slices.IndexFunc(list, func(other candidate) bool { return other.Entry.Ticket.ID == e.Ticket.ID }); i >= 0 {
		list[i].isCurrent = list[i].isCurrent || c.isCurrent
		return list
	}
	return append(list, c)
}

func (m *queueMerge) saveCandidate(c candidate) error {
	progress := ticket.Waiting
	for _, v := range m.versions {
		ours := ticket.Version{Entries: []ticket.Entry{{ID: c.Entry.Ticket.ID, State: progress}}}
		progress = max(progress, ticket.Merge(ours, v.Version)[0].Theirs)
	}
	switch {
	case progress == ticket.Done, progress == ticket.Received && (!c.isCurrent || c.Message.Expired(m.w.cut.at.UnixMilli())):
	case c.isCurrent && c.Entry.QoS > 0: // queues do not store QoS 0
		q := backupfile.Queued{Session: m.id, Message: c.Message, Entry: encodeEntry(&c.Entry)}
		return m.w.file.AddQueued(m.w.cut.toWall.applyToQueued(q))
	case c.Entry.Group != "":
		return m.w.saveJob(c.Stored)
	}
	return nil
}

// isCurrent reports whether a stored queue belongs to the session. If it does not, it belongs to an earlier session of the
// same client, and the node is about to delete it.
func (m *queueMerge) isCurrent(node message.NodeID, h *clusterpb.SnapshotRecord) bool {
	s := m.session
	stored := message.Epoch{Cluster: message.ClusterID(h.GetEpochCluster()), Generation: h.GetEpochGeneration(), Index: h.GetEpochIndex()}
	switch {
	case s == nil:
		return false
	case s.HasSource(node):
		return true
	case m.w.cut.withoutQuorum, stored.Cluster != s.Epoch.Cluster, stored.Generation != s.Epoch.Generation:
		return true // the metadata may not know this queue, so the messages are kept to be safe
	}
	isStartingClean := s.IsConnected() && !s.Present && s.CleanStartStamp > 0 && !s.HasEpoch(stored)
	return s.Owner == node && !isStartingClean
}

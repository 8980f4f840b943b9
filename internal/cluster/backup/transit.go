package backup

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/mqadmin/mqadmin/internal/cluster/backup/backupfile"
	"github.com/mqadmin/mqadmin/internal/cluster/clusterpb"
	"github.com/mqadmin/mqadmin/internal/cluster/meta/state"
	"github.com/mqadmin/mqadmin/internal/cluster/peer"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
)

// This file saves the messages that are in transit: those in spools and redispatch queues. The file has them at the end of
// the queue of a session that should get them.

// deliveryKey identifies the delivery of a message to one session, or to one shared group.
type deliveryKey struct {
	id            message.ID
	client        string
	group, filter string
}

func keyOf(q backupfile.Queued) deliveryKey {
	if q.Entry.Group != "" {
		return deliveryKey{id: q.Message.ID, group: q.Entry.Group, filter: q.Entry.Filter}
	}
	return deliveryKey{id: q.Message.ID, client: q.Session.ClientID}
}

// maxInTransit limits saver.inTransit to about 40 MB. Beyond it, the file may have a message twice.
const maxInTransit = 250_000

// findInTransit notes the messages in transit that may have reached their queue already.
func (w *saver) findInTransit(ctx context.Context) error {
	return w.readInTransit(ctx, clusterpb.SnapshotStep_SNAPSHOT_STEP_TRANSIT_HEADS, func(q backupfile.Queued) error {
		if len(w.inTransit) < maxInTransit && !q.Message.ID.IsZero() {
			w.inTransit[keyOf(q)] = false
		}
		return nil
	})
}

// markSaved records that the file has a message, and reports whether that was recorded before.
func (w *saver) markSaved(q backupfile.Queued) (wasSaved bool) {
	wasSaved, isInTransit := w.inTransit[keyOf(q)]
	if isInTransit {
		w.inTransit[keyOf(q)] = true
	}
	return wasSaved
}

func (w *saver) saveInTransit(ctx context.Context) error {
	return w.readInTransit(ctx, clusterpb.SnapshotStep_SNAPSHOT_STEP_TRANSIT, func(q backupfile.Queued) error {
		switch {
		case q.Entry.Group != "":
			return w.saveForGroup(q)
		case w.markSaved(q):
			return nil
		}
		return w.file.AddQueued(q)
	})
}

// readInTransit calls fn with each message that the nodes send for a step. A message is either for a shared group, or for a
// durable session in the view.
func (w *saver) readInTransit(ctx context.Context, step clusterpb.SnapshotStep, fn func(backupfile.Queued) error) error {
	for _, n := range w.cut.nodes {
		if err := n.begin(step); err != nil {
			return err
		}
		for hasEnded := false; !hasEnded; {
			resp, err := n.receive()
			if err != nil {
				return err
			}
			hasEnded = resp.GetEnd()
			for _, page := range resp.GetQueues() {
				if err := w.readRedispatched(ctx, page, fn); err != nil {
					return err
				}
				if step == clusterpb.SnapshotStep_SNAPSHOT_STEP_TRANSIT {
					w.done += uint64(len(page.GetEntries()))
				}
			}
			for _, frame := range resp.GetFrames() {
				if err := cmp.Or(w.readSpooled(n, frame, fn), w.throttle(ctx, len(frame.GetFrame()))); err != nil {
					return err
				}
			}
		}
	}
	return nil
}

func (w *saver) readRedispatched(ctx context.Context, page *clusterpb.QueuePage, fn func(backupfile.Queued) error) error {
	for _, e := range page.GetEntries() {
		q, err := decodeEntry(sessionOf(page), e)
		if err == nil && q.Entry.Group != "" { // the other messages have ended with their session
			err = fn(q)
		}
		if err = cmp.Or(err, w.throttle(ctx, len(e.GetMessage()))); err != nil {
			return err
		}
	}
	return nil
}

func (w *saver) readSpooled(holder *snapshotClient, spooled *clusterpb.SpooledFrame, fn func(backupfile.Queued) error) error {
	frame, err := peer.DecodeSpooled(peer.Spooled{Frame: spooled.GetFrame()})
	if err != nil {
		return fmt.Errorf("could not read a message that node %s stored on disk for another node: %w", holder.name, err)
	}
	for id, d := range w.s.cfg.Router.ListSpooled(w.cut.view, message.NodeID(spooled.GetNode()), frame) {
		if w.cut.wasFrameFetched(id, holder.id, spooled) {
			continue
		}
		if !id.IsBridge() && !w.s.cfg.QueueOptions().UpgradeQoS {
			d.QoS = min(d.QoS, d.Message.QoS)
		}
		if d.QoS == 0 { // queues do not store such messages
			continue
		}
		entry := backupfile.Entry{QoS: d.QoS, Retain: d.Retain, SubscriptionIDs: d.SubscriptionIDs, Group: d.Group, Filter: d.Filter}
		if err := fn(backupfile.Queued{Session: id, Message: d.Message, Entry: entry}); err != nil {
			return err
		}
	}
	return nil
}

type groupKey struct{ mountpoint, group, filter string }

// groupMembers are the durable members of a shared group, ordered by client id.
type groupMembers struct {
	list []state.SharedMember
	turn int
}

// saveForGroup saves a message that is not in the queue of a current session. It keeps the message only if it belongs to a
// shared group and no client has received it. The session in q gets the message if it is still a member.
func (w *saver) saveForGroup(q backupfile.Queued) error {
	if q.Entry.Group == "" || q.Entry.IsReceived || w.markSaved(q) {
		return nil
	}
	g := w.findGroup(groupKey{q.Session.Mountpoint, q.Entry.Group, q.Entry.Filter})
	if g == nil {
		w.file.CountOmitted()
		return nil
	}
	_, isMember := slices.BinarySearchFunc(g.list, q.Session.ClientID, func(m state.SharedMember, client string) int {
		return strings.Compare(m.Session.ClientID, client)
	})
	if !isMember {
		g.turn = (g.turn + 1) % len(g.list)
		member := g.list[g.turn]
		q.Session, q.Entry.SubscriptionIDs = member.Session, nil
		q.Entry.QoS = max(1, min(q.Entry.QoS, member.Subscription.QoS)) // QoS 0 would not be stored
		if id := member.Subscription.Identifier; id != 0 {
			q.Entry.SubscriptionIDs = []uint32{id}
		}
	}
	return w.file.AddQueued(q)
}

// findGroup returns nil if a group has no durable member.
func (w *saver) findGroup(key groupKey) *groupMembers {
	if w.groups != nil {
		return w.groups[key]
	}
	w.groups = map[groupKey]*groupMembers{}
	w.cut.view.SharedMembers(func(m *state.SharedMember) bool {
		if s, ok := w.cut.view.Session(m.Session); ok && s.Durable && m.Durable {
			k := groupKey{m.Session.Mountpoint, m.Group, m.Inner}
			if w.groups[k] == nil {
				w.groups[k] = &groupMembers{}
			}
			w.groups[k].list = append(w.groups[k].list, *m)
		}
		return true
	})
	return w.groups[key]
}

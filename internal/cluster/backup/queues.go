package backup

import (
	"context"
	"fmt"
	"math"
	"slices"

	"github.com/mqadmin/mqadmin/internal/cluster/backup/backupfile"
	"github.com/mqadmin/mqadmin/internal/cluster/clusterpb"
	"github.com/mqadmin/mqadmin/internal/cluster/meta/state"
	"github.com/mqadmin/mqadmin/internal/engine/queue"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/storage/msgstore"
)

// This file joins the parts of each session's queue, which are on several nodes while the session moves.

// cursor reads the queues of one node, message by message.
type cursor struct {
	node     *snapshotClient
	pages    []*clusterpb.QueuePage // the first one has an entry
	hasEnded bool                   // the node sends no more pages
}

// peek returns the page whose first entry is the next message, or nil at the end.
func (c *cursor) peek() (*clusterpb.QueuePage, error) {
	for {
		for len(c.pages) > 0 {
			if len(c.pages[0].GetEntries()) > 0 {
				return c.pages[0], nil
			}
			c.pages = c.pages[1:]
		}
		if c.hasEnded {
			return nil, nil //nolint:nilnil // the end is no error
		}
		resp, err := c.node.receive()
		if err != nil {
			return nil, err
		}
		c.pages, c.hasEnded = resp.GetQueues(), resp.GetEnd()
	}
}

func sessionOf(page *clusterpb.QueuePage) message.SessionID {
	id := queue.SessionOfStored(decodeID(page.GetQueue()))
	return id
}

func decodeEntry(session message.SessionID, e *clusterpb.Entry) (backupfile.Queued, error) {
	m, err := message.Decode(e.GetMessage())
	if err != nil {
		return backupfile.Queued{}, fmt.Errorf("could not read the queue of session %s: %w", session, err)
	}
	return backupfile.Queued{Session: session, Message: m, Entry: backupfile.Entry{
		QoS: byte(e.GetQos()), Retain: e.GetRetain(), SubscriptionIDs: e.GetSubscriptionIds(),
		Group: e.GetGroup(), Filter: e.GetFilter(), IsReceived: msgstore.State(e.GetState()) == msgstore.Released,
	}}, nil
}

// saveQueues merges the queues of all nodes, which arrive ordered by session.
func (w *saver) saveQueues(ctx context.Context) error {
	var cursors []*cursor
	for _, n := range w.cut.nodes {
		if err := n.begin(clusterpb.SnapshotStep_SNAPSHOT_STEP_QUEUES); err != nil {
			return err
		}
		cursors = append(cursors, &cursor{node: n})
	}
	for {
		var next message.SessionID
		var holders []*cursor // that have messages of next
		for _, c := range cursors {
			page, err := c.peek()
			if err != nil {
				return err
			}
			switch id := sessionOf(page); {
			case page == nil:
			case holders == nil || id.Key() < next.Key():
				next, holders = id, []*cursor{c}
			case id == next:
				holders = append(holders, c)
			}
		}
		if holders == nil {
			return nil
		}
		if err := w.saveQueue(ctx, next, holders); err != nil {
			return err
		}
	}
}

// saveQueue saves the messages of one session in the order in which a hand-over would put them; see (1<<32).
func (w *saver) saveQueue(ctx context.Context, id message.SessionID, holders []*cursor) (err error) {
	m := &queueMerge{w: w, id: id}
	saveBelow := func(node message.NodeID, end uint64) {
		if i := slices.IndexFunc(holders, func(c *cursor) bool { return c.node.id == node }); i >= 0 && err == nil {
			err = m.saveFrom(ctx, holders[i], end)
		}
	}
	if s, ok := w.cut.view.Session(id); ok && s.Durable {
		m.session = s
		saveBelow(s.Owner, (1 << 32)) // a node has fetched the oldest messages of the nodes before it
		for _, source := range slices.Backward(s.Sources) {
			saveBelow(source.Node, (1 << 32))
		}
		for _, source := range s.Sources {
			if source.Node == s.Owner {
				saveBelow(s.Owner, 2*(1<<32)) // only the messages of its previous stay
			} else {
				saveBelow(source.Node, math.MaxUint64)
			}
		}
	}
	for _, c := range holders {
		saveBelow(c.node.id, math.MaxUint64)
	}
	return err
}

// queueMerge saves the messages of one session. A message can be in two of its stored queues: a source deletes a part only
// after the owner has stored it, and each connection of a session may have a copy.
type queueMerge struct {
	w       *saver
	id      message.SessionID
	session *state.Session // nil if there is no durable session
	// recent and older have the stored queue from which each of the last messages was saved.
	recent, older map[deliveryKey]storedQueue
}

type storedQueue struct {
	node message.NodeID
	name string
}

// rememberedMessages is the least number of messages of a session among which duplicates are found. It is far more than
// a part of a hand-over has.
const rememberedMessages = 25_000

// saveFrom saves the session's messages on one node, up to the first one whose sequence number is not below end.
func (m *queueMerge) saveFrom(ctx context.Context, c *cursor, end uint64) error {
	for {
		page, err := c.peek()
		if err != nil || page == nil || sessionOf(page) != m.id || page.GetEntries()[0].GetSequence() >= end {
			return err
		}
		entry := page.Entries[0]
		page.Entries = page.Entries[1:]
		q, err := decodeEntry(m.id, entry)
		switch {
		case err != nil, c.node.wasFetched(m.session):
		case !m.isCurrent(c.node.id, page), c.node.hasEndedQueue(m.session):
			err = m.w.saveForGroup(q)
		case !m.isDuplicate(q, storedQueue{c.node.id, page.GetQueue().GetClientId()}):
			m.w.markSaved(q)
			err = m.w.file.AddQueued(q)
		}
		if err != nil {
			return err
		}
		m.w.done++
		if err := m.w.throttle(ctx, len(entry.GetMessage())); err != nil {
			return err
		}
	}
}

// isCurrent reports whether a stored queue belongs to the session. If it does not, it belongs to an earlier session of the
// same client, and the node is about to delete it.
func (m *queueMerge) isCurrent(node message.NodeID, page *clusterpb.QueuePage) bool {
	s := m.session
	stored := message.Epoch{Cluster: message.ClusterID(page.GetEpochCluster()), Generation: page.GetEpochGeneration(), Index: page.GetEpochIndex()}
	switch {
	case s == nil:
		return false
	case s.HasSource(node):
		return true
	case m.w.cut.withoutQuorum, stored.Cluster != s.Epoch.Cluster, stored.Generation != s.Epoch.Generation:
		return true // the metadata may not know this queue, and in doubt the messages are kept
	}
	isStartingClean := s.IsConnected() && !s.Present && s.CleanStartStamp > 0 && !s.HasEpoch(stored)
	return s.Owner == node && !isStartingClean
}

// isDuplicate records a message, and reports whether it was saved from another stored queue. One queue has a message twice
// only if the client is meant to get it twice.
func (m *queueMerge) isDuplicate(q backupfile.Queued, from storedQueue) bool {
	if q.Message.ID.IsZero() {
		return false
	}
	key := keyOf(q)
	for _, saved := range [...]map[deliveryKey]storedQueue{m.recent, m.older} {
		if first, ok := saved[key]; ok {
			return first != from
		}
	}
	if m.recent == nil || len(m.recent) >= rememberedMessages {
		m.recent, m.older = map[deliveryKey]storedQueue{}, m.recent
	}
	m.recent[key] = from
	return false
}

package queue

import (
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/storage/msgstore"
)

// A client keeps the packet identifier of a QoS 2 message until PUBREL, and drops every PUBLISH with that identifier as a
// repetition. If the session has continued from an outdated replica, its new owner does not know all such identifiers. So
// the former owner replaces each of its messages in flight by a release: an entry without a payload, whose next packet is
// PUBREL. It moves with the queue like any other entry.

// releaseExpiry marks the message of a release. It is in the past, so that a release is never sent as a PUBLISH.
const releaseExpiry = 1

func isRelease(m *message.Message) bool { return m.Expires == releaseExpiry }

// addRelease adds to b the release for a message that is being deleted, if the client may hold its identifier. q.mu is held.
func (q *Queue) addRelease(b *msgstore.Batch, s Stored) {
	if s.Entry.QoS < 2 || s.Entry.PacketID == 0 || q.m.cfg.HasForked == nil || !q.m.cfg.HasForked(q.id) {
		return
	}
	m := &message.Message{ID: q.m.cfg.NewID(), Mountpoint: s.Message.Mountpoint, Topic: s.Message.Topic, QoS: 2, Expires: releaseExpiry}
	seq := q.transfer.AssignSeq()
	b.Enqueue(q.id, seq, m, msgstore.Entry{QoS: 2, State: msgstore.Released, PacketID: s.Entry.PacketID})
	q.backlog.addStored(seq)
}

// dropRelease deletes a release that is not needed, because a message has its identifier or the client has discarded its
// state. q.mu is held.
func (q *Queue) dropRelease(s Stored) {
	q.backlog.uncountStored()
	q.deleteStored(s.Seq)
}

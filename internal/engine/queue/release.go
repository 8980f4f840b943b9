package queue

import (
	"github.com/mqadmin/mqadmin/internal/engine/txn"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/storage/msgstore"
)

// A client keeps the packet identifier of a QoS 2 message until PUBREL, and drops every PUBLISH with that identifier as a
// repetition. After a fork, the client may hold the identifier of a version that loses the merge. The merge then adds a
// release: an entry without a payload, whose next packet is PUBREL.

// releaseExpiry marks the message of a release. It is in the past, so that a release is never sent as a PUBLISH.
const releaseExpiry = 1

func isRelease(m *message.Message) bool { return m.Expires == releaseExpiry }

// addRelease adds the release for a message, if the client may hold its identifier. q.mu is held.
func (q *Queue) addRelease(tx *txn.Tx, s Stored) {
	if s.Entry.QoS == 2 && s.Entry.PacketID != 0 && !isRelease(s.Message) {
		q.insertEntry(Stored{
			Message: &message.Message{Mountpoint: s.Message.Mountpoint, Topic: s.Message.Topic, QoS: 2, Expires: releaseExpiry},
			Entry:   msgstore.Entry{QoS: 2, State: msgstore.Released, PacketID: s.Entry.PacketID, Ticket: tx.Issue(q.id)},
		})
	}
}

// dropRelease deletes a release that is not needed, because a message has its identifier or the client has discarded its
// state. q.mu is held.
func (q *Queue) dropRelease(s Stored) {
	q.backlog.uncountStored()
	q.deleteStored(s.Seq)
}

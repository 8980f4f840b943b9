package queue

import (
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/storage/msgstore"
)

// A client keeps the packet identifier of a QoS 2 message until PUBREL, and drops every PUBLISH with that identifier as a
// repetition. The client may hold the identifier of a version that loses a merge; see mayBeOpen. The merge then adds a
// release: an entry without a payload, whose next packet is PUBREL.

// releaseExpiry marks the message of a release. It is in the past, so that a release is never sent as a PUBLISH.
const releaseExpiry = 1

func isRelease(m *message.Message) bool {
	return m.Expires == releaseExpiry || m.Expires == retiredExpiry
}

// addRelease adds the release for a QoS 2 message whose identifier the client may hold.
func (g *merger) addRelease(s Stored) {
	if !isRelease(s.Message) {
		g.q.insertEntry(Stored{
			Message: &message.Message{Mountpoint: s.Message.Mountpoint, Topic: s.Message.Topic, QoS: 2, Expires: releaseExpiry},
			Entry:   msgstore.Entry{QoS: 2, State: msgstore.Released, PacketID: s.Entry.PacketID, Ticket: g.tx.Issue(g.q.id)},
		})
	}
}

// dropRelease deletes a release that is not needed, because a message has its identifier or the client has discarded its
// state.
func (c *contents) dropRelease(s Stored) {
	c.backlog.uncountStored()
	c.deleteStored(s.Seq)
}

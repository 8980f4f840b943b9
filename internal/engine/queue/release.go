package queue

import (
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/storage/msgstore"
)

// A client keeps the packet identifier of a QoS 2 message until PUBREL, and drops every PUBLISH with that identifier as a repetition. If
// it holds the identifier of a version that has lost a merge, a later message would be lost in that way. So the merge adds a release: an
// entry without a payload, whose only packet is PUBREL. See mayBeOpen.

// releaseExpiry marks the message of a release. It is in the past, so that a release is never sent as a PUBLISH.
const releaseExpiry = 1

// isRelease reports whether a message stands for a packet identifier only. That includes retired entries.
func isRelease(m *message.Message) bool {
	return m.Expires == releaseExpiry || m.Expires == retiredExpiry
}

// addRelease adds the release for a QoS 2 message whose identifier the client may hold.
func (g *merger) addRelease(s Stored) {
	if !isRelease(s.Message) {
		release := newRelease(s.Message.Mountpoint, s.Message.Topic, s.Entry.PacketID)
		release.Entry.Ticket = g.tx.Issue(g.q.id)
		g.q.insertEntry(release)
	}
}

// newRelease returns a release without a ticket.
func newRelease(mountpoint, topic string, pid uint16) Stored {
	return Stored{
		Message: &message.Message{Mountpoint: mountpoint, Topic: topic, QoS: 2, Expires: releaseExpiry},
		Entry:   msgstore.Entry{QoS: 2, State: msgstore.Released, PacketID: pid},
	}
}

// dropRelease deletes a release that is not needed, because a message has its identifier or the client has discarded its
// state.
func (c *contents) dropRelease(s Stored) {
	c.backlog.uncountStored()
	c.deleteStored(s.Seq)
}

package queue

import "github.com/mqadmin/mqadmin/internal/observe/loss"

// Monitors for VerneMQ compute the backlog of each node as queue_message_in minus the messages that have left. A job waits on its
// publisher's node, so it is counted there both when it enters and when it leaves its group. The member's queue does not count it.

// CountJobIn counts a job that enters a group on this node, or returns to it.
func (m *Manager) CountJobIn() { m.messagesIn.Inc() }

// CountJobOut counts a job that a group passes to a member or to another node.
func (m *Manager) CountJobOut() { m.messagesOut.Inc() }

// CountJobDiscarded counts a waiting job that no member will get, unless CountGroupDrop has a metric for the reason.
func (m *Manager) CountJobDiscarded(why loss.Reason) {
	if why != loss.QueueFull && why != loss.Expired && why != loss.Purged {
		m.unhandled.Inc()
	}
}

package worker

import (
	"github.com/mqadmin/mqadmin/internal/engine/queue"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/mqtt/ticket"
)

// FindJobID returns the Job.ID of a message that a group has first received at a given time.
func FindJobID(m *message.Message, receivedAt ticket.Time) string {
	return newJob(&queue.Out{Message: m, IsJob: true, ReceivedAt: receivedAt}).ID
}

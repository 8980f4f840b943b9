package webhooks

import (
	"slices"

	"github.com/mqadmin/mqadmin/internal/base/fifo"
)

// notice is one notification for one endpoint.
type notice struct {
	endpoint *endpoint
	body     []byte
	number   uint64 // its position among the notifications of the session
	isTaken  bool   // it has been passed to a lane
}

// backlog has the unfinished notifications about one session. They are sent one after the other,
// whatever their URLs. The only exception is a server that is down: notifications for other servers
// overtake those that wait for it.
type backlog struct {
	queues []fifo.Queue[*notice] // one for each server; none is empty
	added  uint64
}

func (b *backlog) isEmpty() bool { return len(b.queues) == 0 }

// findQueue returns the index of the queue for the server of e, or -1.
func (b *backlog) findQueue(e *endpoint) int {
	return slices.IndexFunc(b.queues, func(q fifo.Queue[*notice]) bool { return q.Front().endpoint.target.server == e.target.server })
}

func (b *backlog) add(e *endpoint, body []byte) {
	i := b.findQueue(e)
	if i < 0 {
		i, b.queues = len(b.queues), append(b.queues, fifo.Queue[*notice]{})
	}
	b.added++
	b.queues[i].Push(&notice{endpoint: e, body: body, number: b.added})
}

// takeNext returns a notification that may be sent now, or nil. It stays in the backlog until remove.
func (b *backlog) takeNext() *notice {
	for i := range b.queues {
		if first := b.queues[i].Front(); !first.isTaken && !b.hasToWait(first) {
			first.isTaken = true
			return first
		}
	}
	return nil
}

// hasToWait reports whether an earlier notification is unfinished and its URL is not down.
func (b *backlog) hasToWait(n *notice) bool {
	return slices.ContainsFunc(b.queues, func(q fifo.Queue[*notice]) bool {
		other := q.Front()
		return other.number < n.number && !other.endpoint.target.isDown.Load()
	})
}

// remove deletes a notification that takeNext has returned.
func (b *backlog) remove(n *notice) {
	i := b.findQueue(n.endpoint)
	if b.queues[i].PopFront(); b.queues[i].Len() == 0 {
		b.queues = slices.Delete(b.queues, i, i+1)
	}
}

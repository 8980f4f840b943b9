package webhooks

import (
	"context"
	"hash/maphash"
	"slices"
	"sync"
	"time"

	"github.com/mqadmin/mqadmin/internal/base/cadence"
	"github.com/mqadmin/mqadmin/internal/base/fifo"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
)

// numLanes is how many notifications are sent to one URL at the same time.
const numLanes = 16

// finishTimeout is how long a plugin that ends waits for its last notifications.
const finishTimeout = 3 * time.Second

// notices are notifications that wait to be sent. One for an unreachable endpoint delays those
// behind it. Notifications beyond the limits of Config are dropped and counted.
type notices struct {
	p     *Plugin
	seed  maphash.Seed
	group sync.WaitGroup
	life  context.Context // of requests
	kill  context.CancelFunc

	mu       sync.Mutex // guards the fields below
	backlogs map[message.SessionID]*backlog
	count    int
	bytes    int64
	ending   bool      // nothing is added, and unreachable endpoints are not awaited
	fullSaid time.Time // time of the last log line about dropped notifications
}

func newNotices(p *Plugin) *notices {
	n := &notices{p: p, seed: maphash.MakeSeed(), backlogs: map[message.SessionID]*backlog{}}
	n.life, n.kill = context.WithCancel(context.Background())
	return n
}

// add queues a notification about a session.
func (n *notices) add(e *endpoint, id message.SessionID, body []byte) {
	c := n.p.client.Load()
	n.mu.Lock()
	defer n.mu.Unlock()
	switch {
	case n.ending:
		return
	case n.count >= c.MaxNotifications, n.count > 0 && n.bytes+int64(len(body)) > c.MaxNotificationBytes:
		n.drop(e)
		return
	}
	n.count++
	n.bytes += int64(len(body))
	b := n.backlogs[id]
	if b == nil {
		b = &backlog{}
		n.backlogs[id] = b
	}
	b.add(e, body)
	n.dispatch(id, b)
}

// dispatch passes the notifications of a session whose turn has come to the lanes of their URLs. The caller has
// locked n.mu, so that no goroutine starts after finish has found none.
func (n *notices) dispatch(id message.SessionID, b *backlog) {
	for next := b.takeNext(); next != nil; next = b.takeNext() {
		next.endpoint.target.lanes[maphash.String(n.seed, id.ClientID)%numLanes].Add(func() {
			n.send(next.endpoint, next.body)
			n.mu.Lock()
			defer n.mu.Unlock()
			n.count--
			n.bytes -= int64(len(next.body))
			if b.remove(next); b.isEmpty() {
				delete(n.backlogs, id)
			}
			n.dispatch(id, b)
		})
	}
}

// drop counts a notification for which there is no room. The caller has locked n.mu.
func (n *notices) drop(e *endpoint) {
	n.p.count.dropped.Inc()
	if now := time.Now(); now.Sub(n.fullSaid) >= logInterval {
		n.fullSaid = now
		n.p.log.Error("webhook notifications are being dropped because too many are waiting: make the endpoint faster, or raise "+
			Name+".max_notifications and "+Name+".max_notification_bytes",
			"endpoint", e.target.shown, "waiting", n.count, "bytes", n.bytes)
	}
}

// send returns when the endpoint has the notification, or will not get it. One that does
// not answer in time may have it.
func (n *notices) send(e *endpoint, body []byte) {
	for {
		_, f := n.p.call(n.life, e, body)
		c := n.p.client.Load()
		n.setDown(e.target, f != nil && f.isDown && !e.target.isOutageShorterThan(c.OutageTimeout))
		if f == nil || !f.isDown || f.slow || n.isEnding() || e.target.removed.Load() {
			return
		}
		if !cadence.Pause(n.life, c.RetryInterval) {
			return
		}
	}
}

// setDown records whether a URL is down. When it goes down, the notifications for other servers
// stop waiting for it.
func (n *notices) setDown(t *target, isDown bool) {
	if wasDown := t.isDown.Swap(isDown); wasDown || !isDown {
		return
	}
	n.mu.Lock()
	defer n.mu.Unlock()
	for id, b := range n.backlogs {
		n.dispatch(id, b)
	}
}

func (n *notices) isEnding() bool {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.ending
}

// waiting returns how many there are.
func (n *notices) waiting() int {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.count
}

// finish sends the waiting notifications, within finishTimeout.
func (n *notices) finish() {
	n.mu.Lock()
	n.ending = true
	n.mu.Unlock()
	timer := time.AfterFunc(finishTimeout, n.kill)
	n.group.Wait()
	timer.Stop()
	n.kill()
}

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

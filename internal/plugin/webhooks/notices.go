package webhooks

import (
	"context"
	"hash/maphash"
	"sync"
	"time"

	"github.com/mqadmin/mqadmin/internal/cadence"
	"github.com/mqadmin/mqadmin/internal/message"
)

// numLanes is how many notifications an endpoint may be sent at the same time. Those about
// one client share a lane, so that they arrive in order.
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
	count    int
	bytes    int64
	ending   bool      // nothing is added, and unreachable endpoints are not awaited
	fullSaid time.Time // time of the last log line about dropped notifications
}

func newNotices(p *Plugin) *notices {
	n := &notices{p: p, seed: maphash.MakeSeed()}
	n.life, n.kill = context.WithCancel(context.Background())
	return n
}

// add queues a notification about a session.
func (n *notices) add(e *endpoint, id message.SessionID, body []byte) {
	c := n.p.client.Load()
	lane := &e.target.lanes[maphash.String(n.seed, id.ClientID)%numLanes]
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
	lane.Add(func() { // under n.mu, so that no goroutine starts after finish has begun to wait
		n.send(e, body)
		n.mu.Lock()
		defer n.mu.Unlock()
		n.count--
		n.bytes -= int64(len(body))
	})
}

// drop counts a notification for which there is no room; n.mu is held.
func (n *notices) drop(e *endpoint) {
	n.p.count.dropped.Inc()
	if now := time.Now(); now.Sub(n.fullSaid) >= complainInterval {
		n.fullSaid = now
		n.p.log.Error("notifications for webhook endpoints are dropped, because too many wait: make the endpoint faster, or raise "+Name+".max_notifications and "+Name+".max_notification_bytes",
			"endpoint", e.target.shown, "waiting", n.count, "bytes", n.bytes)
	}
}

// send returns when the endpoint has the notification, or will not get it. One that does
// not answer in time may have it.
func (n *notices) send(e *endpoint, body []byte) {
	for {
		_, f := n.p.call(n.life, e, body)
		if f == nil || !f.away || f.slow || n.isEnding() || e.target.removed.Load() {
			return
		}
		if !cadence.Pause(n.life, n.p.client.Load().RetryInterval) {
			return
		}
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

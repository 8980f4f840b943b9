package embedded

import (
	"sync"
	"sync/atomic"

	mqtt "github.com/mochi-mqtt/server/v2"
	"github.com/mochi-mqtt/server/v2/packets"

	"github.com/mqadmin/mqadmin/internal/base/fifo"
	"github.com/mqadmin/mqadmin/internal/engine/hook"
)

// This file calls OnPublished for the stored messages of one client, in their order, and OnDisconnect after the last one. A
// message is acknowledged when its hook has returned.
//
// The result of a message arrives on a goroutine that serves many clients, and that must not run a hook. If it arrives while
// the reader of the connection is still routing the message, as is usual for QoS 0, the reader calls the hook. Otherwise a
// new goroutine does. The reader waits for that goroutine at its next message, so a slow hook slows its client down.

// maxReportBytes limits the messages that wait behind one without a result. Beyond it the client is not read.
const maxReportBytes = 4 << 20

// receiptOverhead is roughly the size of a receipt without its payload.
const receiptOverhead = 1 << 10

type outcome uint8

const (
	routing outcome = iota
	stored
	failed
)

// receipt implements hook.Receipt.
type receipt struct {
	queue   *reportQueue
	packet  packets.Packet
	outcome outcome // guarded by queue.mu
	ack     hook.HeldAck
}

func (r *receipt) size() int { return receiptOverhead + len(r.packet.Payload) }

type reportQueue struct {
	conn *connection
	// holdsAck says that an acknowledgement waits for the hook that is running.
	holdsAck atomic.Bool

	mu       sync.Mutex // guards the fields below
	progress sync.Cond  // signals that a receipt was removed, or that isReporting was cleared
	receipts fifo.Queue[*receipt]
	bytes    int
	// willFlush says that the reader is between add and flush, and isReporting that a goroutine is in report.
	willFlush, isReporting bool
	last                   func() // set by finish
}

func (q *reportQueue) init(c *connection) {
	q.conn = c
	q.progress.L = &q.mu
}

func (q *reportQueue) add(r *receipt) {
	r.queue, r.outcome = q, routing
	q.mu.Lock()
	defer q.mu.Unlock()
	for q.bytes > maxReportBytes {
		q.progress.Wait()
	}
	q.receipts.Push(r)
	q.bytes += r.size()
	q.willFlush = true
}

func (r *receipt) OnRouted(isStored bool, ack hook.HeldAck) {
	q := r.queue
	q.mu.Lock()
	defer q.mu.Unlock()
	r.outcome, r.ack = failed, ack
	if isStored {
		r.outcome = stored
	}
	if q.willFlush || q.isReporting || q.receipts.Front() != r {
		return
	}
	q.isReporting = true
	q.conn.plugin.s.tasks.spawn(func() {
		q.mu.Lock()
		defer q.mu.Unlock()
		q.report()
	})
}

// flush reports the messages that have their results.
func (q *reportQueue) flush() {
	q.mu.Lock()
	defer q.mu.Unlock()
	for q.isReporting {
		q.progress.Wait()
	}
	q.willFlush, q.isReporting = false, true
	q.report()
}

// finish has last called when all messages are reported. It does not wait for their results.
func (q *reportQueue) finish(last func()) {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.last, q.willFlush = last, false
	if !q.isReporting {
		q.isReporting = true
		q.report()
	}
}

// report clears isReporting, which the caller has set. The caller has locked q.mu, and report unlocks it during each call of a hook.
func (q *reportQueue) report() {
	for q.receipts.Len() > 0 && q.receipts.Front().outcome != routing {
		r := q.receipts.PopFront()
		q.bytes -= r.size()
		q.mu.Unlock()
		if r.outcome == stored {
			q.callHooks(r)
		}
		r.queue, r.packet, r.ack = nil, packets.Packet{}, nil
		q.conn.plugin.receipts.Put(r)
		q.mu.Lock()
	}
	q.isReporting = false
	q.progress.Broadcast()
	if last := q.last; last != nil && q.receipts.Len() == 0 {
		q.last = nil
		q.mu.Unlock()
		_ = q.conn.plugin.s.guard("OnDisconnect", last)
		q.mu.Lock()
	}
}

func (q *reportQueue) callHooks(r *receipt) {
	c, s, hooks := q.conn, q.conn.plugin.s, q.conn.plugin.hooks
	if r.ack != nil {
		q.holdsAck.Store(true)
		defer q.releaseAck(r.ack, c.client.Closed())
		if r.packet.FixedHeader.Qos == 1 && hooks.has(mqtt.OnQosComplete) {
			puback := packets.Packet{FixedHeader: packets.FixedHeader{Type: packets.Puback}, PacketID: r.packet.PacketID, Created: r.packet.Created}
			_ = s.guard("OnQosComplete", func() { hooks.OnQosComplete(c.client, puback) })
		}
	}
	_ = s.guard("OnPublished", func() { hooks.OnPublished(c.client, r.packet) })
	c.refuseLateChange()
}

// releaseAck follows the hooks of a message. wasClosed is the state of the client before them.
func (q *reportQueue) releaseAck(ack hook.HeldAck, wasClosed bool) {
	ack.Release()
	q.holdsAck.Store(false)
	if c := q.conn; !wasClosed && c.client.Closed() && !c.isStoppedByBroker.Load() {
		c.plugin.s.Log.Error("Client.Stop during OnPublished has prevented the acknowledgement of the message; use DisconnectClient", "client", c.applied.ID)
	}
}

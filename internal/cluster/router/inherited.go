package router

import (
	"github.com/mqadmin/mqadmin/internal/base/wake"
	"github.com/mqadmin/mqadmin/internal/engine/queue"
)

// inheritedCopy is the copy that another node keeps of a message that is being redispatched, because its clean session
// here has ended. If the next member is also a clean session here, the message is again only in this node's memory,
// so that member takes over the copy. With any other member, the copy is deleted.
type inheritedCopy struct {
	queue.Copy
	// mustAsk: the message has QoS 2, and the other node redispatches it too if it declares this node down.
	mustAsk bool
	// isTakenOver: the member that is being tried, or has accepted the message, is responsible for the copy.
	isTakenOver bool
}

// inheritCopy returns nil if no other node keeps a copy of the delivery.
func inheritCopy(d *queue.Delivery) *inheritedCopy {
	if d.Copy == nil {
		return nil
	}
	return &inheritedCopy{Copy: d.Copy, mustAsk: min(d.QoS, d.Message.QoS) == 2}
}

// release deletes the copy after the redispatch, unless it is still needed. c may be nil.
func (c *inheritedCopy) release() {
	if c != nil && !c.isTakenOver {
		c.Delete()
	}
}

// prepareCopy decides what happens to the inherited copy if the current member accepts the message, and reports whether
// that member can be tried now. If not, the dispatch continues when the node with the copy has answered.
func (d *dispatch) prepareCopy(isLocal bool) bool {
	c, m := d.inherited, d.current
	takesOver := isLocal && !m.durable && m.sub.qos > 0
	// A queue asks by itself, just before it sends a QoS 2 message. An earlier question would keep the other node from
	// redispatching a message that no client has seen.
	if queueAsks := takesOver && m.sub.qos == 2; !c.mustAsk || queueAsks {
		c.isTakenOver = takesOver
		return true
	}
	c.Ask(func(isGranted bool) {
		if !isGranted { // the other node has given the message to another member
			d.pending.finishDestination(nil)
			return
		}
		c.mustAsk = false
		d.tryCurrent(wake.Waker{})
	})
	return false
}

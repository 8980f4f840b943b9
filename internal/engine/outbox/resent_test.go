package outbox

import (
	"testing"
	"testing/synctest"

	"github.com/mqadmin/mqadmin/internal/base/wake"
	"github.com/mqadmin/mqadmin/internal/engine/disklist"
	"github.com/mqadmin/mqadmin/internal/engine/queue"
	"github.com/mqadmin/mqadmin/internal/engine/txn"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
)

// publish chooses the outbox as the router does, and reports whether it was the second one. resent is nil for a new message.
func (r *rig) publish(topic string, qos byte, resent *queue.Attempt) (isInSecond bool) {
	r.added++
	it := &disklist.Item{IsStored: true, Done: func(error, wake.Waker) {}}
	it.Message = &message.Message{ID: message.ID{Origin: 1, Sequence: r.added}, Topic: topic, QoS: qos}
	to := sessionTarget()
	r.cfg.Txns.Do(func(tx *txn.Tx) {
		to.IsResent = resent != nil || r.FollowsResent(tx, to, it.Message)
		if resent != nil {
			r.AddResent(tx, to, it, 1, *resent)
		} else {
			r.Add(tx, to, it, 1)
		}
	})
	synctest.Wait()
	return to.IsResent
}

func TestReleasedEntryIsNotOvertakenAfterAnotherResentMessage(t *testing.T) {
	withRig(t, func(t *testing.T, r *rig) {
		first, second := queue.Attempt{PacketID: 1}, queue.Attempt{PacketID: 2}
		r.change(func() { r.isDown = true })
		r.publish("a", 2, &first)
		r.SettleResent(queue.Repeats{first: false})
		r.publish("b", 1, nil)
		r.publish("c", 2, &second)
		if !r.publish("a", 2, nil) || !r.publish("b", 1, nil) {
			t.Fatal("a message can overtake an older one that is still in the second outbox")
		}

		r.change(func() { r.isDown = false })
		r.expect("offer 1 to 1", "offer 2 to 1 follows")
		r.answer(Accepted, Accepted)
		if !r.publish("a", 2, nil) || !r.publish("b", 1, nil) {
			t.Fatal("a message can overtake an older one that waits behind the resent message")
		}
		if r.publish("d", 2, nil) || r.publish("c", 1, nil) {
			t.Fatal("a message waits, although the second outbox has none of its topic and QoS")
		}
	})
}

package session

import (
	"errors"
	"testing"
	"testing/synctest"

	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/mqtt/packet"
	"github.com/mqadmin/mqadmin/internal/storage/msgstore"
)

// A PUBLISH that has failed is routed again only if the router had not accepted it.
func TestFailedPublishIsRepeated(t *testing.T) {
	for _, isAccepted := range []bool{true, false} {
		synctest.Test(t, func(t *testing.T) {
			n := newNode(t, durable)
			routed := make(chan PublishOptions, 2)
			n.router.publish = func(_ *message.Message, o PublishOptions, done func(PublishResult)) {
				routed <- o
				done(PublishResult{Err: errors.New("the disk has failed"), IsAccepted: isAccepted})
			}
			for _, dup := range []bool{false, true} {
				c := n.join(packet.V311, &packet.Connect{ClientID: "a"})
				c.send(&packet.Publish{Topic: "t", QoS: 2, PacketID: 1, Dup: dup})
				c.closed()
				if o := <-routed; o.IsRepeat != (dup && isAccepted) || o.IsRepeat == (o.Inbound != nil) {
					t.Errorf("accepted %v, DUP %v: %+v", isAccepted, dup, o)
				}
			}
		})
	}
}

// An error code would tell the client that the message was not published.
func TestRepetitionOfAnUncertainPublishGetsNoErrorCode(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newNode(t, durable)
		routed := make(chan func(PublishResult), 1)
		n.router.publish = func(_ *message.Message, _ PublishOptions, done func(PublishResult)) { routed <- done }
		var c *client
		for _, dup := range []bool{false, true} {
			c = n.join(packet.V5, &packet.Connect{ClientID: "a", SessionExpiry: 60, HasSessionExpiry: true})
			c.send(&packet.Publish{Topic: "t", QoS: 2, PacketID: 1, Dup: dup})
			synctest.Wait()
		}
		(<-routed)(PublishResult{Err: msgstore.ErrNoCopy, IsAccepted: true})
		if a, ok := c.recv().(*packet.Ack); ok {
			t.Errorf("got %+v", a)
		}
	})
}

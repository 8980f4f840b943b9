package session

import (
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/mqtt/packet"
)

// The router sends a resumed message through the former owners of its recipients, so a new message could overtake it.
func TestNewMessageWaitsForResumedOne(t *testing.T) {
	for name, isAnswered := range map[string]bool{"answered": true, "connection closed": false} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				n := newNode(t, durable)
				resumed, isLaterRouted := make(chan func(PublishResult), 1), make(chan bool, 1)
				n.router.publish = func(m *message.Message, o PublishOptions, done func(PublishResult)) {
					switch {
					case o.Resumed:
						resumed <- done
					case m.Topic == "first":
						done(PublishResult{Err: errors.New("the link is down")})
					default:
						isLaterRouted <- true
						done(PublishResult{})
					}
				}
				c := n.join(packet.V311, &packet.Connect{ClientID: "a"})
				c.send(&packet.Publish{Topic: "first", QoS: 2, PacketID: 1})
				c.closed()

				c = n.join(packet.V311, &packet.Connect{ClientID: "a"})
				c.send(&packet.Publish{Topic: "first", QoS: 2, PacketID: 1, Dup: true}, &packet.Publish{Topic: "later", QoS: 2, PacketID: 2})
				finish := <-resumed
				time.Sleep(time.Second)
				if len(isLaterRouted) > 0 {
					t.Fatal("the later message was routed before the resumed one had arrived")
				}
				if isAnswered {
					finish(PublishResult{})
				} else {
					c.nc.Close()
				}
				<-isLaterRouted
			})
		})
	}
}

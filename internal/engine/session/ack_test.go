package session

import (
	"errors"
	"testing"
	"testing/synctest"

	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/mqtt/packet"
)

// TestEarlierMessagesAreAcknowledgedBeforeRefusal: an MQTT 3 client resends all unacknowledged messages at once. If a
// limit refuses the last of them each time, the client gets ahead only if the earlier ones are acknowledged.
func TestEarlierMessagesAreAcknowledgedBeforeRefusal(t *testing.T) {
	for name, isAnswered := range map[string]bool{"answered": true, "never answered": false} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				n := newNode(t)
				c := n.join(packet.V311, &packet.Connect{ClientID: "a", CleanStart: true})
				answerFirst := make(chan func(PublishResult), 1)
				n.router.publish = func(m *message.Message, _ PublishOptions, done func(PublishResult)) {
					if m.Topic == "first" {
						answerFirst <- done
						return
					}
					done(PublishResult{Err: errors.New("the buffer is full")})
				}
				c.send(&packet.Publish{Topic: "first", QoS: 1, PacketID: 1}, &packet.Publish{Topic: "second", QoS: 1, PacketID: 2})
				synctest.Wait()
				if isAnswered {
					(<-answerFirst)(PublishResult{})
					if a := expect[*packet.Ack](c); a.PacketID != 1 {
						t.Errorf("got %+v", a)
					}
				}
				c.closed()
			})
		})
	}
}

package broker

import (
	"strings"
	"testing"

	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/mqtt/packet"
	"github.com/mqadmin/mqadmin/internal/test/kit/poll"
)

func TestClientsLearnTheirLimits(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		b := serveBroker(t, "allow_anonymous = on", "max_session_expiry = 1h", "user_quota.max_connections = 1")
		connect := func(id string) (*client, *packet.Connack) {
			c := dialClient(t, "tcp", addressOf(t, b, "listener.tcp.default"))
			c.write(&packet.Connect{Version: packet.V5, ClientID: id, Username: "ann", HasUsername: true, SessionExpiry: message.NeverExpires, HasSessionExpiry: true})
			return c, c.read().(*packet.Connack)
		}
		first, ack := connect("first")
		if ack.SessionExpiry != 3600 {
			t.Errorf("the first client got %+v", ack)
		}
		if _, ack = connect("second"); !strings.Contains(ack.ReasonString, "user_quota.max_connections (1)") {
			t.Errorf("the second client got %+v", ack)
		}
		first.write(&packet.Disconnect{SessionExpiry: 7200, HasSessionExpiry: true})
		poll.Until(t, "the session is offline", func() bool { return b.meta.Usage("ann").Connections == 0 })
		if s, _ := b.meta.Session(message.SessionID{ClientID: "first"}); s.Expiry != 3600 {
			t.Errorf("DISCONNECT has set the expiry to %d", s.Expiry)
		}
	})
}

package embedded_test

import (
	"regexp"
	"testing"

	mqtt "github.com/mochi-mqtt/server/v2"

	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/mqtt/packet"
	"github.com/mqadmin/mqadmin/internal/test/kit/mqtttest"
)

func TestStoredUsersKeepTheirPasswordsAndRules(t *testing.T) {
	for name, hooks := range map[string][]mqtt.Hook{"AllowHook": {allow()}, "no hooks": nil} {
		t.Run(name, func(t *testing.T) {
			s := newServer(t, quiet(), "allow_anonymous = on")
			address := serve(t, s, hooks...)
			password := regexp.MustCompile(`(?m)^\S+$`).FindString(runMqadmin(t, s, "user", "add", "name=bob", "--generate-password"))
			runMqadmin(t, s, "acl", "add", "user=bob", "topic=bob/#", "access=readwrite")
			login := hello(packet.V5, "bob")
			login.Username, login.HasUsername, login.Password, login.HasPassword = "bob", true, []byte("guess"), true
			if got := tryJoin(t, address, login); got == tryJoin(t, address, hello(packet.V5, "guest")) {
				t.Errorf("a wrong password gets the same answer as a guest: %s", got)
			}
			login.Password = []byte(password)
			bob := join(t, address, login)
			for topic, isAllowed := range map[string]bool{"bob/1": true, "jobs/1": false} {
				if ack, err := mqtttest.Ask[*packet.Ack](bob, pub(topic, 1, 1)); err != nil || ack.Reason.Failed() == isAllowed {
					t.Errorf("publishing to %s: %+v, %v", topic, ack, err)
				}
				request := &packet.Subscribe{PacketID: 2, Subscriptions: []message.Subscription{{Filter: topic}}}
				if ack, err := mqtttest.Ask[*packet.Suback](bob, request); err != nil || ack.Reasons[0].Failed() == isAllowed {
					t.Errorf("subscribing to %s: %+v, %v", topic, ack, err)
				}
			}
		})
	}
}

package broker

import (
	"strings"
	"testing"

	jwtlib "github.com/golang-jwt/jwt/v5"

	"github.com/mqadmin/mqadmin/internal/mqtt/packet"
)

// The ACL allows ann to write only below of/ann.
func TestPermissionsApplyToTheTopicOfADelayedMessage(t *testing.T) {
	b := serveSite(t, "delayed_publish = on")
	watcher := dialSiteTCP(t, b)
	watcher.connect(packet.V5, "watcher", "any", token(t, jwtlib.MapClaims{"sub": "watcher"}))
	watcher.watch("#")
	for name, publish := range map[string]way{"MQTT": publishOver(dialSiteTCP), "HTTP": publishOverHTTP} {
		for topic, want := range map[string]string{"of/bob/t": "topic", "$SYS/t": "topic", "of/ann/t": "accepted"} {
			if got := publish(t, b, attempt{"c", "ann", packet.Publish{Topic: "$delayed/0/" + topic}}); got != want {
				t.Errorf("%s to %s: %q, want %q", name, topic, got, want)
			}
		}
		if p, ok := watcher.read().(*packet.Publish); !ok || p.Topic != "of/ann/t" {
			t.Errorf("%s: the subscriber has received %+v", name, p)
		}
	}
	if got := publishOverHTTP(t, b, attempt{"c", "ann", packet.Publish{Topic: "$delayed/soon/of/ann/t"}}); got != "topic" {
		t.Errorf("a bad delay over HTTP: %q", got)
	}
}

func TestDelayDoesNotEvadeADenyRule(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		b := serveRuledBroker(t, "delayed_publish = on")
		b.setRule("eve", "#", "write")
		b.setRule("eve", "$delayed/#", "write")
		b.setRule("eve", "jobs", "deny")
		b.producer.write(&packet.Publish{Topic: "$delayed/1/jobs", QoS: 1, PacketID: 1})
		if ack, ok := b.producer.read().(*packet.Ack); !ok || ack.Reason != packet.NotAuthorized || b.groups.CountDelayed() != 0 {
			t.Errorf("the publisher got %+v", ack)
		}
	})
}

func TestEventOfADroppedDelayNamesTheSetting(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		b := serveBroker(t, openACL(t)...)
		enter(t, b, "oven", packet.Connect{CleanStart: true}).publish("$delayed/5/a")
		if out, _ := runAdmin(t, b, "", "events", "type=publish_denied"); !strings.Contains(out, "delayed_publish = on") {
			t.Errorf("mqadmin events prints %s", out)
		}
	})
}

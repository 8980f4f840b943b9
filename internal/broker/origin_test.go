package broker

import (
	"io"
	"maps"
	"net/http"
	"net/http/httptest"
	"net/url"
	"strings"
	"testing"
	"time"

	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/mqtt/packet"
	"github.com/mqadmin/mqadmin/internal/test/kit/poll"
)

const plantOrigins = "origin_properties = 'plant/#'"

// enterOven connects the client oven of the user ann.
func enterOven(t *testing.T, b *Broker) *client {
	return enter(t, b, "oven", packet.Connect{CleanStart: true, Username: "ann", HasUsername: true})
}

// publishForged publishes a message that claims to come from another client.
func (c *client) publishForged(topic string, payload []byte, retain bool) {
	c.t.Helper()
	forged := &message.Properties{User: []message.UserProperty{{Name: message.OriginClientID, Value: "boss"}, {Name: "unit", Value: "K"}}}
	c.write(&packet.Publish{Topic: topic, Payload: payload, QoS: 1, PacketID: 1, Retain: retain, Properties: forged})
	if ack, ok := c.read().(*packet.Ack); !ok || ack.Reason.Failed() {
		c.t.Fatalf("the answer to PUBLISH is %+v", ack)
	}
}

// expectProperties reads a message. It checks the time, if there is one, and compares the other user properties with want.
func (c *client) expectProperties(topic string, want map[string]string) {
	c.t.Helper()
	got := map[string]string{}
	for _, u := range c.expectMessage(topic).Properties.User {
		got[u.Name] += u.Value
	}
	if want[message.OriginUsername] != "" {
		if at, err := time.Parse(time.RFC3339, got[message.OriginTime]); err != nil || time.Since(at).Abs() > time.Hour {
			c.t.Errorf("%s has the time %q", topic, got[message.OriginTime])
		}
		delete(got, message.OriginTime)
	}
	if !maps.Equal(got, want) {
		c.t.Errorf("%s has the properties %v, want %v", topic, got, want)
	}
}

var (
	fromOven    = map[string]string{message.OriginClientID: "oven", message.OriginUsername: "ann", "unit": "K"}
	asPublished = map[string]string{message.OriginClientID: "boss", "unit": "K"}
)

func TestOriginPropertiesApplyToOpenConnections(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		b := serveBroker(t, openACL(t)...)
		oven, watcher := enterOven(t, b), enter(t, b, "watcher", packet.Connect{CleanStart: true})
		watcher.watch("#")
		runAdmin(t, b, "", "set", "origin_properties=plant/#", "--all")
		oven.publishForged("office/1", []byte("21"), false)
		watcher.expectProperties("office/1", asPublished)
		oven.publishForged("plant/1", []byte("21"), true)
		watcher.expectProperties("plant/1", fromOven)

		late := enter(t, b, "late", packet.Connect{CleanStart: true})
		late.watch("plant/#")
		late.expectProperties("plant/1", fromOven)
	})
}

func TestOriginPropertiesCostNoMessage(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		b := serveBroker(t, append(openACL(t), plantOrigins, "max_message_size = 200")...)
		roomy := enter(t, b, "roomy", packet.Connect{CleanStart: true})
		narrow := enter(t, b, "narrow", packet.Connect{CleanStart: true, MaximumPacketSize: 200})
		roomy.watch("plant/#")
		narrow.watch("plant/#")
		enterOven(t, b).publishForged("plant/1", make([]byte, 150), false)
		roomy.expectProperties("plant/1", fromOven)
		narrow.expectProperties("plant/1", map[string]string{"unit": "K"})
	})
}

func TestOriginPropertiesReachSinksAndBridges(t *testing.T) {
	headers := make(chan string, 2)
	service := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		if _, _ = io.Copy(io.Discard, r.Body); r.Method == http.MethodPost {
			headers <- r.Header.Get("Mqtt-User-Properties")
		}
	}))
	defer service.Close()
	remote := serveBroker(t, openACL(t)...)
	watcher := enter(t, remote, "watcher", packet.Connect{CleanStart: true})
	watcher.watch("plant/#")
	b := serveBroker(t, append(openACL(t), plantOrigins, "plugins.vmq_bridge = on", "vmq_bridge.tcp.hq = "+addressOf(t, remote, "listener.tcp.default"),
		"vmq_bridge.tcp.hq.mqtt_version = 5", "vmq_bridge.tcp.hq.topic.1 = plant/+ out 1")...)
	runAdmin(t, b, "", "sink", "add", "name=s", "topic=plant/#", "type=http", "url="+service.URL)
	poll.Until(t, "the bridge has subscribed", func() bool {
		out, _ := runAdmin(t, b, "", "subscriptions", "list", "topic=plant/1")
		return strings.Contains(out, message.BridgePrefix) && remote.sessions.Connections() == 2
	})
	enterOven(t, b).publishForged("plant/1", []byte("21"), false)

	got, _ := url.ParseQuery(<-headers)
	if got.Get(message.OriginClientID) != "oven" || got.Get(message.OriginUsername) != "ann" || !got.Has(message.OriginTime) {
		t.Errorf("the sink has sent %v", got)
	}
	bridged := maps.Clone(fromOven)
	bridged["mqadmin-bridge"] = b.meta.Cluster().String()
	watcher.expectProperties("plant/1", bridged)
}

package broker

import (
	"context"
	"encoding/json"
	"net/http"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/coder/websocket"
	jwtlib "github.com/golang-jwt/jwt/v5"

	"github.com/mqadmin/mqadmin/internal/cluster/apikey"
	"github.com/mqadmin/mqadmin/internal/cluster/ban"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/mqtt/packet"
)

// attempt is a client that publishes one message of QoS 1. Its token names the user.
type attempt struct {
	id, user string
	message  packet.Publish
}

// way publishes the message of an attempt, and returns "accepted" or the step that was refused.
type way func(t *testing.T, b *Broker, a attempt) string

func dialSiteTCP(t *testing.T, b *Broker) *client {
	return dialClient(t, "tcp", addressOf(t, b, "listener.tcp.site"))
}

func dialSiteWebSocket(t *testing.T, b *Broker) *client {
	ws, _, err := websocket.Dial(t.Context(), "ws://"+addressOf(t, b, "listener.ws.site")+"/mqtt", &websocket.DialOptions{Subprotocols: []string{"mqtt"}})
	if err != nil {
		t.Fatal(err)
	}
	c := newClient(t, websocket.NetConn(context.Background(), ws, websocket.MessageBinary))
	t.Cleanup(func() { ws.CloseNow() })
	return c
}

func publishOver(dial func(*testing.T, *Broker) *client) way {
	return func(t *testing.T, b *Broker, a attempt) string {
		c := dial(t, b)
		if c.connect(packet.V5, a.id, "any", token(t, jwtlib.MapClaims{"sub": a.user})).Failed() {
			return "login"
		}
		a.message.QoS, a.message.PacketID = 1, 1
		c.write(&a.message)
		switch p := c.read().(type) {
		case *packet.Ack:
			return map[packet.Reason]string{packet.Success: "accepted", packet.NotAuthorized: "topic", packet.QuotaExceeded: "size"}[p.Reason]
		case *packet.Disconnect:
			return map[packet.Reason]string{packet.PacketTooLarge: "size", packet.TopicNameInvalid: "topic"}[p.Reason]
		}
		return "closed"
	}
}

func publishOverHTTP(t *testing.T, b *Broker, a attempt) string {
	fields := map[string]any{
		"topic": a.message.Topic, "payload": string(a.message.Payload), "qos": 1, "retain": a.message.Retain,
		"client_id": a.id, "user": "any", "password": token(t, jwtlib.MapClaims{"sub": a.user}),
	}
	if p := a.message.Properties; p != nil {
		fields["user_properties"] = []map[string]string{{p.User[0].Name: p.User[0].Value}}
	}
	body, _ := json.Marshal(fields)
	resp, _ := newHTTPCaller(t, b, key(t, b, apikey.Publish, "")).send("POST", "/restmqtt/api/v1/publish", string(body))
	return map[int]string{200: "accepted", 400: "topic", 401: "login", 403: "topic", 413: "size", http.StatusTooManyRequests: "rate"}[resp.StatusCode]
}

// serveSite returns a broker whose three ways in lead to the mountpoint "site".
func serveSite(t *testing.T, lines ...string) *Broker {
	dir := t.TempDir()
	secret, acl := filepath.Join(dir, "secret"), filepath.Join(dir, "acl")
	writeFile(t, secret, tokenSecret+"\n")
	writeFile(t, acl, "topic read #\npattern write of/%u/#\n")
	return serveBroker(t, append(lines,
		everyModule, "plugins.vmq_http_pub = on", "vmq_http_pub.mountpoint = site", "allow_anonymous = off",
		"listener.tcp.site = 127.0.0.1:0", "listener.tcp.site.mountpoint = site", "listener.ws.site = 127.0.0.1:0", "listener.ws.site.mountpoint = site",
		"plugins.vmq_jwt = on", "vmq_jwt.secret_file = "+secret, "vmq_jwt.require_expiry = off", "vmq_jwt.username_claim = sub",
		"plugins.vmq_acl = on", "vmq_acl.acl_file = "+acl)...)
}

// TestEveryWayHasTheSameRules publishes the same messages over MQTT, WebSocket and HTTP.
func TestEveryWayHasTheSameRules(t *testing.T) {
	const limit = 1000
	const overhead = 2 + len("of/ann/t") + 2 + 1 // topic, packet identifier, length of the properties
	plain := packet.Publish{Topic: "of/ann/t", Payload: []byte("x")}
	rules := []struct {
		name string
		attempt
		want string
	}{
		{"allowed", attempt{"c", "ann", plain}, "accepted"},
		{"ban of the client id", attempt{"banned", "ann", plain}, "login"},
		{"ban of the user in the token", attempt{"c", "eve", packet.Publish{Topic: "of/eve/t"}}, "login"},
		{"ban in another mountpoint", attempt{"elsewhere", "ann", plain}, "accepted"},
		{"size of the client id", attempt{strings.Repeat("c", 101), "ann", plain}, "login"},
		{"largest message", attempt{"c", "ann", packet.Publish{Topic: "of/ann/t", Payload: make([]byte, limit-overhead)}}, "accepted"},
		{"size of the payload", attempt{"c", "ann", packet.Publish{Topic: "of/ann/t", Payload: make([]byte, limit-overhead+1)}}, "size"},
		{"size of the topic", attempt{"c", "ann", packet.Publish{Topic: "of/ann/" + strings.Repeat("t", limit)}}, "size"},
		{"size of the properties", attempt{"c", "ann", packet.Publish{
			Topic: "of/ann/t", Properties: &message.Properties{User: []message.UserProperty{{Name: "k", Value: strings.Repeat("v", limit)}}},
		}}, "size"},
		{"size of a retained message", attempt{"c", "ann", packet.Publish{Topic: "of/ann/t", Payload: make([]byte, 600), Retain: true}}, "size"},
		{"ACL", attempt{"c", "ann", packet.Publish{Topic: "of/bob/t"}}, "topic"},
		{"reserved topic", attempt{"c", "ann", packet.Publish{Topic: "$SYS/t"}}, "topic"},
		{"depth of the topic", attempt{"c", "ann", packet.Publish{Topic: "of/ann/1/2/3/4"}}, "topic"},
		{"last", attempt{"c", "ann", packet.Publish{Topic: "of/ann/last"}}, "accepted"},
	}
	for name, publish := range map[string]way{"MQTT": publishOver(dialSiteTCP), "WebSocket": publishOver(dialSiteWebSocket), "HTTP": publishOverHTTP} {
		t.Run(name, func(t *testing.T) {
			b := serveSite(t, "max_message_size = 1000", "max_client_id_size = 100", "topic_max_depth = 5", "max_retained_message_size = 500")
			for _, target := range []ban.Target{
				{Kind: ban.ByClient, Mountpoint: "site", Name: "banned"}, {Kind: ban.ByUser, Mountpoint: "site", Name: "eve"}, {Kind: ban.ByClient, Name: "elsewhere"},
			} {
				if _, err := b.bans.Add(t.Context(), ban.Ban{Target: target}); err != nil {
					t.Fatal(err)
				}
			}
			watch := func(listener string) *client {
				c := dialClient(t, "tcp", addressOf(t, b, listener))
				c.connect(packet.V5, "watcher", "any", token(t, jwtlib.MapClaims{"sub": "watcher"}))
				c.watch("#")
				return c
			}
			site, other := watch("listener.tcp.site"), watch("listener.tcp.default")
			for _, rule := range rules {
				got := publish(t, b, rule.attempt)
				if got != rule.want {
					t.Errorf("%s: %q, want %q", rule.name, got, rule.want)
				}
				if got != "accepted" {
					continue
				}
				if p, ok := site.read().(*packet.Publish); !ok || p.Topic != rule.message.Topic || len(p.Payload) != len(rule.message.Payload) {
					t.Fatalf("%s: the subscriber has received %+v", rule.name, p)
				}
			}
			other.write(&packet.Publish{Topic: "of/watcher/t"})
			if p, ok := other.read().(*packet.Publish); !ok || p.Topic != "of/watcher/t" {
				t.Errorf("the default mountpoint has received %+v", p)
			}
		})
	}
	for _, setting := range []string{"max_message_rate", "max_message_rate_per_user", "user_quota.max_message_rate"} {
		for name, open := range map[string]func(*testing.T, *Broker) func() bool{
			"MQTT": repeatOver(dialSiteTCP), "WebSocket": repeatOver(dialSiteWebSocket),
			"HTTP": func(t *testing.T, b *Broker) func() bool {
				return func() bool { return publishOverHTTP(t, b, attempt{"c", "ann", plain}) == "accepted" }
			},
		} {
			t.Run(name+" "+setting, func(t *testing.T) {
				t.Parallel()
				const rate = 5
				publish := open(t, serveSite(t, setting+" = 5"))
				began, accepted := time.Now(), 0
				for range 2*rate + 2 {
					if publish() {
						accepted++
					}
				}
				// A slow machine only raises the bound. The burst is the messages of one second, and one more.
				if most := rate*time.Since(began).Seconds() + rate + 1; accepted < rate || float64(accepted) > most {
					t.Errorf("%d messages were accepted, want %d to %.0f", accepted, rate, most)
				}
			})
		}
	}
}

// repeatOver returns a function that connects a client, which then publishes with each call.
func repeatOver(dial func(*testing.T, *Broker) *client) func(*testing.T, *Broker) func() bool {
	return func(t *testing.T, b *Broker) func() bool {
		c := dial(t, b)
		c.connect(packet.V5, "c", "any", token(t, jwtlib.MapClaims{"sub": "ann"}))
		return func() bool { return !c.publish("of/ann/t").Failed() }
	}
}

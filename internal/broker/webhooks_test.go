package broker

import (
	"bufio"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	mqtt "github.com/eclipse/paho.mqtt.golang"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/mqtt/packet"
	"github.com/mqadmin/mqadmin/internal/plugin/webhooks"
	"github.com/mqadmin/mqadmin/internal/test/kit/poll"
)

// webhookLines are the settings that let an endpoint decide about clients of MQTT 3.
func webhookLines(url string) []string {
	lines := []string{"allow_anonymous = off", "plugins.vmq_passwd = off", "plugins.vmq_acl = off", "plugins.vmq_webhooks = on"}
	for _, h := range []string{"register", "publish", "subscribe"} {
		lines = append(lines, "vmq_webhooks."+h+".hook = auth_on_"+h, "vmq_webhooks."+h+".endpoint = "+url)
	}
	return lines
}

// pahoClient connects with Paho, which does not connect again by itself.
func pahoClient(t *testing.T, b *Broker, id, user, password string, lost func()) (mqtt.Client, error) {
	t.Helper()
	c := mqtt.NewClient(mqtt.NewClientOptions().AddBroker("tcp://" + addressOf(t, b, "listener.tcp.default")).SetClientID(id).
		SetUsername(user).SetPassword(password).SetAutoReconnect(false).SetConnectTimeout(20 * time.Second).SetOrderMatters(false).
		SetConnectionLostHandler(func(mqtt.Client, error) { lost() }))
	token := c.Connect()
	token.Wait()
	return c, token.Error()
}

func wait(t mqtt.Token) error {
	if !t.WaitTimeout(20 * time.Second) {
		return errors.New("no acknowledgement")
	}
	return t.Error()
}

// TestWebhookRestarts kills an endpoint and starts it again while clients publish: none
// loses its connection or a message, and new ones are admitted again.
func TestWebhookRestarts(t *testing.T) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	address := l.Addr().String()
	var server *httptest.Server
	start := func(l net.Listener) {
		server = &httptest.Server{Listener: l, Config: &http.Server{Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			_, _ = io.Copy(io.Discard, r.Body)
			_, _ = io.WriteString(w, `{"result":"ok"}`)
		})}}
		server.Start()
	}
	start(l)
	defer func() { server.Close() }()
	b := serveBroker(t, webhookLines("http://"+address)...)
	var lost, received, sent atomic.Int64
	listener, err := pahoClient(t, b, "listener", "u", "p", func() { lost.Add(1) })
	if err != nil {
		t.Fatal(err)
	}
	defer listener.Disconnect(0)
	if err := wait(listener.Subscribe("t/#", 1, func(mqtt.Client, mqtt.Message) { received.Add(1) })); err != nil {
		t.Fatal(err)
	}
	ctx, stop := context.WithCancel(t.Context())
	defer stop()
	var group sync.WaitGroup
	for i := range 10 {
		c, err := pahoClient(t, b, fmt.Sprint("pub", i), "u", "p", func() { lost.Add(1) })
		if err != nil {
			t.Fatal(err)
		}
		group.Go(func() {
			defer c.Disconnect(0)
			for ctx.Err() == nil {
				if err := wait(c.Publish("t/x", 1, false, "x")); err != nil {
					t.Errorf("publish: %v", err)
					return
				}
				sent.Add(1)
			}
		})
	}
	for range 3 {
		n := sent.Load()
		poll.Until(t, "messages while the endpoint is there", func() bool { return sent.Load() > n+20 })
		server.CloseClientConnections()
		server.Close()
		if _, err := pahoClient(t, b, "new", "u", "p", func() {}); err == nil {
			t.Error("a client came in without the endpoint")
		}
		if l, err = net.Listen("tcp", address); err != nil {
			t.Fatal(err)
		}
		start(l)
		poll.Until(t, "a new client", func() bool {
			c, err := pahoClient(t, b, "new", "u", "p", func() {})
			if err == nil {
				c.Disconnect(0)
			}
			return err == nil
		})
	}
	stop()
	group.Wait()
	poll.Until(t, "all messages", func() bool { return received.Load() >= sent.Load() })
	if lost.Load() != 0 {
		t.Errorf("%d clients lost their connection", lost.Load())
	}
}

// TestSystemWebhookOfTheManual runs the endpoint of docs/guides/access.
func TestSystemWebhookOfTheManual(t *testing.T) {
	if testing.Short() {
		t.Skip("slow; not with -short")
	}
	python, err := exec.LookPath("python3")
	if err != nil {
		t.Skip("python3 is not installed")
	}
	cmd := exec.CommandContext(t.Context(), python, filepath.Join("..", "..", "docs", "guides", "access", "webhook.py"), "0")
	out, err := cmd.StdoutPipe()
	if err != nil {
		t.Fatal(err)
	}
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = cmd.Process.Kill(); _ = cmd.Wait() })
	line, err := bufio.NewReader(out).ReadString('\n')
	if err != nil {
		t.Fatal(err)
	}
	b := serveBroker(t, webhookLines(strings.TrimSpace(strings.TrimPrefix(line, "listens on ")))...)
	for _, wrong := range [][2]string{{"anna", "guess"}, {"eve", "secret"}, {"", ""}} {
		if _, err := pahoClient(t, b, "x", wrong[0], wrong[1], func() {}); err == nil {
			t.Errorf("%q was let in", wrong)
		}
	}
	lost := make(chan struct{})
	c, err := pahoClient(t, b, "c", "anna", "secret", func() { close(lost) })
	if err != nil {
		t.Fatal(err)
	}
	defer c.Disconnect(0)
	got := make(chan string, 1)
	if err := wait(c.Subscribe("anna/#", 1, func(_ mqtt.Client, m mqtt.Message) { got <- m.Topic() })); err != nil {
		t.Error(err)
	}
	refused := c.Subscribe("ben/#", 1, nil).(*mqtt.SubscribeToken)
	if _ = wait(refused); refused.Result()["ben/#"] != 0x80 {
		t.Errorf("anna may read what is ben's: %v", refused.Result())
	}
	if err := wait(c.Publish("anna/a", 1, false, "x")); err != nil || <-got != "anna/a" {
		t.Error(err)
	}
	if n := findRunning[*webhooks.Plugin](b.plugins).ClearCache("anna", ""); n != 3 { // CONNECT, SUBSCRIBE, PUBLISH
		t.Errorf("%d answers about anna", n)
	}
	c.Publish("ben/a", 0, false, "x")
	select {
	case <-lost:
	case <-time.After(20 * time.Second):
		t.Error("anna may publish what is ben's")
	}
}

// TestWebhookProperties: endpoints hear of the properties of real MQTT 5 packets.
func TestWebhookProperties(t *testing.T) {
	var mu sync.Mutex
	bodies := map[string]string{}
	s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body)
		mu.Lock()
		bodies[r.Header.Get("vernemq-hook")] = string(body)
		mu.Unlock()
		_, _ = io.WriteString(w, `{"result":"ok"}`)
	}))
	defer s.Close()
	lines := []string{"allow_anonymous = off", "plugins.vmq_passwd = off", "plugins.vmq_acl = off", "plugins.vmq_webhooks = on"}
	for _, h := range []string{"auth_on_register_m5", "on_register_m5", "auth_on_subscribe_m5", "auth_on_publish_m5", "on_deliver_m5"} {
		lines = append(lines, "vmq_webhooks."+h+".hook = "+h, "vmq_webhooks."+h+".endpoint = "+s.URL)
	}
	b := serveBroker(t, lines...)
	c := enter(t, b, "", packet.Connect{CleanStart: true, SessionExpiry: 60, HasSessionExpiry: true, ReceiveMaximum: 9})
	c.write(&packet.Subscribe{PacketID: 1, Subscriptions: []message.Subscription{{Filter: "a", QoS: 1, Identifier: 5}}})
	if ack, ok := c.read().(*packet.Suback); !ok || ack.Reasons[0].Failed() {
		t.Fatalf("%+v", ack)
	}
	c.write(&packet.Publish{Topic: "a", Payload: []byte("x"), Expiry: 100, HasExpiry: true})
	if p, ok := c.read().(*packet.Publish); !ok || p.Topic != "a" {
		t.Fatalf("%+v", p)
	}
	for h, want := range map[string]string{
		"auth_on_register_m5":  `"clean_start":true,"properties":{"p_session_expiry_interval":60,"p_receive_max":9`,
		"on_register_m5":       `"p_assigned_client_id":"anon-`,
		"auth_on_subscribe_m5": `"properties":{"p_subscription_id":[5]}`,
		"auth_on_publish_m5":   `"properties":{"p_message_expiry_interval":100}`,
		"on_deliver_m5":        `"properties":{"p_message_expiry_interval":100,"p_subscription_id":[5]}`,
	} {
		body := func() string { mu.Lock(); defer mu.Unlock(); return bodies[h] }
		poll.Until(t, h, func() bool { return body() != "" })
		if !strings.Contains(body(), want) {
			t.Errorf("%s: %s, want %s", h, body(), want)
		}
	}
}

// TestWebhooksOff: commands say how to turn the plugin on.
func TestWebhooksOff(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		b := serveBroker(t)
		api := pb.NewWebhookServiceClient(adminConn(t, b))
		_, err := api.ShowWebhooks(t.Context(), &pb.ShowWebhooksRequest{})
		if readReason(err) != pb.ErrorReason_ERROR_REASON_PLUGIN_OFF {
			t.Errorf("%v", err)
		}
		resp, err := api.ClearWebhookCache(t.Context(), &pb.ClearWebhookCacheRequest{})
		if n := cmp.Or(resp.GetNodes()...).GetCleared(); n != 0 || err != nil || len(resp.GetFailures()) > 0 {
			t.Errorf("%d, %v", n, err)
		}
	})
}

package cli

import (
	"crypto/tls"
	"regexp"
	"strings"
	"testing"

	"github.com/mqadmin/mqadmin/internal/mqtt/packet"
	"github.com/mqadmin/mqadmin/internal/test/kit/certtest"
	"github.com/mqadmin/mqadmin/internal/test/kit/mqtttest"
)

// A beginner makes each mistake on one node of a pair. The other node names its cause, in the trace of a topic or in the events.
func TestMistakesOfABeginnerAreExplained(t *testing.T) {
	t.Parallel()
	if testing.Short() {
		t.Skip("slow; not with -short")
	}
	cert, key := certtest.NewCA().Issue("broker", certtest.Hosts("127.0.0.1")).Files(t)
	settings := []string{
		"allow_anonymous = off", "plugins.vmq_acl = off", "listener.ssl.default = 127.0.0.1:0",
		"listener.ssl.certfile = " + cert, "listener.ssl.keyfile = " + key,
	}
	used, asked := newRealNode(t, 1, settings...), newRealNode(t, 2, settings...)
	joinPair(t, used, asked)
	run(t, used, "group", "add", "name=billing", "topic=plant/jobs/#")
	addUser(t, used, "ann", "right-password")
	run(t, used, "acl", "add", "user=ann", "topic=plant/#", "access=readwrite")

	login := func(id, password string) *packet.Connect {
		hello := newHello(id, true)
		hello.Username, hello.HasUsername = "ann", true
		hello.Password, hello.HasPassword = []byte(password), true
		return hello
	}
	connect := func(t *testing.T, id string) *device { return connectDevice(t, used, login(id, "right-password")) }
	expectRefusal := func(t *testing.T, listener string, hello *packet.Connect) {
		if c, _, err := mqtttest.Join(t.Context(), findListener(t, used, listener), hello); err == nil {
			c.Close()
			t.Fatal("the client was accepted")
		}
	}
	trace := startTrace(t, asked, "topic=#", "--rate-max=100").String
	events := func() string { return run(t, asked, "events") }

	for _, mistake := range []struct {
		name    string
		make    func(t *testing.T)
		command func() string
		cause   string
	}{
		{"wrong topic", func(t *testing.T) {
			connect(t, "display").subscribe("plant/oven/#", 1)
			connect(t, "typist").publish(packet.Publish{Topic: "plant/Oven/heat", QoS: 1})
		}, trace, "matched by nobody\n    the subscription \"plant/oven/#\" differs only in letter case"},
		{"wrong password", func(t *testing.T) {
			expectRefusal(t, "mqtt", login("forgetful", "wrong-password"))
		}, events, "wrong password"},
		{"wrong CA", func(t *testing.T) {
			dialer := tls.Dialer{Config: &tls.Config{RootCAs: certtest.NewCA().Pool()}}
			if c, err := dialer.DialContext(t.Context(), "tcp", findListener(t, used, "mqtts")); err == nil {
				c.Close()
				t.Fatal("the client trusts the certificate")
			}
		}, events, "rejected the broker's certificate"},
		{"wrong port", func(t *testing.T) {
			expectRefusal(t, "mqtts", login("plain", "right-password"))
		}, events, "the client speaks MQTT without TLS"},
		{"wrong QoS", func(t *testing.T) {
			connect(t, "sleeper").subscribe("plant/news", 1).leave("sleeper", used)
			connect(t, "reporter").publish(packet.Publish{Topic: "plant/news", QoS: 0})
		}, trace, `dropped for session "sleeper" with the reason offline: the session is offline, and the message or the subscription has QoS 0`},
		{"missing rule", func(t *testing.T) {
			connect(t, "stray").publish(packet.Publish{Topic: "office/light", QoS: 1})
		}, trace, "from client \"stray\", user \"ann\", address 127.0.0.1\n    denied: no ACL rule allows publishing to the topic"},
		{"no user name", func(t *testing.T) {
			expectRefusal(t, "mqtt", newHello("nameless", false))
		}, events, "the client sent no user name, and allow_anonymous is off"},
		{"one client id for two devices", func(t *testing.T) {
			connect(t, "twin")
			connect(t, "twin")
		}, events, "a client with the same id has connected"},
		{"wildcard in a published topic", func(t *testing.T) {
			connect(t, "shouter").publish(packet.Publish{Topic: "plant/#"})
		}, events, "topic name contains a wildcard"},
		{"worker not started", func(t *testing.T) {
			connect(t, "shop").publish(packet.Publish{Topic: "plant/jobs/invoice", QoS: 2})
		}, trace, `given to group "billing" for "plant/jobs/#" (no worker)`},
	} {
		t.Run(mistake.name, func(t *testing.T) {
			if before := mistake.command(); strings.Contains(before, mistake.cause) {
				t.Fatalf("the cause is named before the mistake:\n%s", before)
			}
			mistake.make(t)
			awaitMatch(t, mistake.command, regexp.QuoteMeta(mistake.cause))
		})
	}
}

func addUser(t *testing.T, n *realNode, name, password string) {
	t.Helper()
	var out strings.Builder
	if code := Run(t.Context(), []string{"mqadmin", "--socket", n.socket(), "user", "add", "name=" + name, "--password-stdin"}, System{
		In: strings.NewReader(password), Out: &out, Err: &out, Getenv: func(string) string { return "" },
	}); code != 0 {
		t.Fatalf("user add: exit %d: %s", code, &out)
	}
}

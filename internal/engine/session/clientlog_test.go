package session

import (
	"bytes"
	"context"
	"encoding/json"
	"log/slog"
	"net"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/mqadmin/mqadmin/internal/engine/hook"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/mqtt/packet"
	"github.com/mqadmin/mqadmin/internal/observe/metrics"
)

// logLines stores the lines of a log.
type logLines struct {
	mu   sync.Mutex
	text bytes.Buffer
	more chan struct{}
}

func (l *logLines) Write(b []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.text.Write(b)
	select {
	case l.more <- struct{}{}:
	default:
	}
	return len(b), nil
}

type logLine struct {
	Msg, Level, User, Address, Reason, Topic, Filter string
	ClientID                                         string `json:"client_id"`
	Left                                             int    `json:"left_out"`
}

func (l *logLines) all(t testing.TB) (lines []logLine) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for s := range strings.Lines(l.text.String()) {
		var line logLine
		if err := json.Unmarshal([]byte(s), &line); err != nil {
			t.Fatalf("%s: %v", s, err)
		}
		lines = append(lines, line)
	}
	return lines
}

// await returns the first line of a client with that message.
func (l *logLines) await(t testing.TB, client, msg string) logLine {
	t.Helper()
	timeout := time.After(30 * time.Second)
	for {
		for _, line := range l.all(t) {
			if line.ClientID == client && line.Msg == msg {
				return line
			}
		}
		select {
		case <-l.more:
		case <-timeout:
			t.Fatalf("no line %q of client %s in\n%s", msg, client, l.text.String())
		}
	}
}

// logged makes a node log into l.
func logged(l *logLines) nodeOption {
	l.more = make(chan struct{}, 1)
	return func(n *node) { n.log = slog.New(slog.NewJSONHandler(l, nil)) }
}

// refusing installs plugins that refuse all clients, topics and filters with the name bad.
func refusing(n *node) {
	r := hook.New(hook.Options{})
	if err := r.Attach("strict", strict{}); err != nil {
		n.t.Fatal(err)
	}
	n.info.Chain = r.Default()
	n.set.AllowAnonymous = false
}

// TestClientLogNamesReason: every refusal and every disconnect by the broker is in the log, with the
// client id.
func TestClientLogNamesReason(t *testing.T) {
	var l logLines
	n := newNode(t, logged(&l), refusing, with(func(s *Settings) {
		s.MaxClientIDSize, s.MaxSubscriptions, s.MaxOnline, s.LogConnections = 20, 1, 2, true
	}))
	n.info.AllowedVersions = []byte{4, 5}
	hello := func(id string) *packet.Connect {
		return &packet.Connect{ClientID: id, Username: "ann", HasUsername: true, Password: []byte("s3cret"), HasPassword: true, CleanStart: true}
	}
	refuse := func(version byte, p *packet.Connect) {
		t.Helper()
		if a := n.dial(version).connect(p); a.Reason == packet.Success {
			t.Errorf("%s was accepted", p.ClientID)
		}
	}
	refuse(4, hello("bad"))
	refuse(3, hello("old"))
	refuse(4, hello("longer-than-twenty-bytes"))
	will := hello("will")
	will.Will = &packet.Will{Topic: "bad", Payload: []byte("s3cret")}
	refuse(4, will)

	publisher := n.join(4, hello("publisher"))
	publisher.send(&packet.Publish{Topic: "bad", Payload: []byte("s3cret")})
	publisher.closed()
	subscriber := n.join(5, hello("subscriber"))
	subscriber.subscribe("bad", 0)
	subscriber.subscribe("a", 0)
	subscriber.subscribe("b", 0)
	n.join(5, hello("twice"))
	n.join(5, hello("twice"))
	n.join(5, hello("broken")).send(&packet.Connect{Version: 5, ClientID: "again", ReceiveMaximum: 1})
	leaver := n.join(5, hello("leaver"))
	leaver.send(&packet.Disconnect{})
	leaver.closed()
	n.join(4, hello("lost")).nc.Close()

	here, there := net.Pipe()
	n.wg.Go(func() {
		info := n.info
		n.m.RefuseConnect(there, &info)
		there.Close()
	})
	surplus := &client{t: t, nc: here, version: 4, in: make(chan packet.Packet, 1)}
	n.wg.Go(surplus.read)
	surplus.connect(hello("surplus"))
	stranger := n.pipe()
	if _, err := stranger.Write([]byte("GET / HTTP/1.1\r\n")); err != nil {
		t.Fatal(err)
	}
	if line := l.await(t, "", clientRefused); line.Reason == "" {
		t.Errorf("%+v does not tell what is wrong", line)
	}

	for _, c := range []struct{ client, msg, reason string }{
		{"bad", clientRefused, "unknown user"},
		{"old", clientRefused, "allowed_protocol_versions"},
		{"longer-than-twenty-bytes", clientRefused, "max_client_id_size"},
		{"will", clientRefused, "will on bad: no line"},
		{"publisher", publishDenied, "no line"},
		{"publisher", clientClosed, "no line"},
		{"subscriber", subscribeDenied, "no line"},
		{"twice", clientClosed, "taken over"},
		{"broken", clientClosed, "second CONNECT"},
		{"leaver", clientConnected, ""},
		{"leaver", clientDisconnected, "sent DISCONNECT"},
		{"lost", clientDisconnected, "without DISCONNECT"},
		{"surplus", clientRefused, "max_connections"},
	} {
		if line := l.await(t, c.client, c.msg); !strings.Contains(line.Reason, c.reason) || line.User != "ann" || line.Address == "" {
			t.Errorf("%+v does not tell of %s", line, c.reason)
		}
	}
	quota := false
	for _, line := range l.all(t) {
		quota = quota || line.Filter == "b" && strings.Contains(line.Reason, "max_subscriptions_per_client")
	}
	if !quota {
		t.Error("the limit of subscriptions is not in the log")
	}
	if strings.Contains(l.text.String(), "s3cret") {
		t.Error("a password or payload is in the log")
	}
}

// TestClientLogOfSilentClient: a keep-alive timeout and a full queue are logged as warnings.
func TestClientLogOfSilentClient(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var l logLines
		n := prepareNode(t, logged(&l), with(func(s *Settings) { s.KeepAliveAsWarning = true }))
		c := n.join(4, &packet.Connect{ClientID: "silent", KeepAlive: 10, CleanStart: true})
		c.closed()
		n.m.OnMessageDropped(message.SessionID{ClientID: "away"}, "queue_full")
		n.m.OnMessageDropped(message.SessionID{ClientID: "away"}, "queue_full")
		n.stop()
		c.nc.Close()
		silent, away := l.await(t, "silent", clientClosed), l.await(t, "away", messagesDropped)
		if silent.Level != "WARN" || !strings.Contains(silent.Reason, "10s") {
			t.Errorf("%+v", silent)
		}
		if away.Level != "WARN" || away.Reason != "queue is full" {
			t.Errorf("%+v", away)
		}
		for _, line := range l.all(t) {
			if line.Msg == clientConnected {
				t.Errorf("%+v though log.clients.connections is off", line)
			}
		}
	})
}

// TestSessionKnowsWhyItIsOffline: an offline session has the reason of its last disconnect.
func TestSessionKnowsWhyItIsOffline(t *testing.T) {
	n := newNode(t)
	id := message.SessionID{ClientID: "c"}
	for _, c := range []struct {
		reason string
		end    func(*client)
	}{
		{"without DISCONNECT", func(c *client) { c.nc.Close() }},
		{"sent DISCONNECT", func(c *client) { c.send(&packet.Disconnect{}) }},
		{"administrative action", func(*client) { n.m.Disconnect(id, DisconnectOptions{Reason: packet.AdministrativeAction}) }},
	} {
		conn := n.join(4, &packet.Connect{ClientID: "c"})
		if i, _ := n.m.Get(id); i.OfflineReason != "" {
			t.Errorf("online, and offline because of %q", i.OfflineReason)
		}
		served := n.m.connsOf(id)[0]
		c.end(conn)
		<-served.finished.Done()
		if i, _ := n.m.Get(id); !strings.Contains(i.OfflineReason, c.reason) || i.OfflineSince.IsZero() {
			t.Errorf("offline since %v because of %q, want %q", i.OfflineSince, i.OfflineReason, c.reason)
		}
	}
}

// TestClientLogLimits: neither one client nor many can fill the disk, and the log has the number of
// omitted lines.
func TestClientLogLimits(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := logLines{more: make(chan struct{}, 1)}
		j := newClientLog(slog.New(slog.NewJSONHandler(&l, nil)), nil, func() *Settings { return &Settings{LogClientsLimit: 20} }, metrics.New())
		line := incident{event: clientRefused, id: message.SessionID{ClientID: "one"}, reason: "wrong password"}
		for range 1000 {
			j.write(line)
		}
		for i := range 1000 {
			line.id.ClientID = strings.Repeat("x", i+1)
			j.write(line)
		}
		if got := len(l.all(t)); got != 20 {
			t.Errorf("%d lines, want 20", got)
		}
		time.Sleep(clientLogPeriod)
		synctest.Wait()
		left := 0
		for _, line := range l.all(t) {
			left += line.Left
		}
		if want := 2000 - 20; left != want || j.omitted.Value() != uint64(want) {
			t.Errorf("%d lines are said to be left out, and %d counted, want %d", left, j.omitted.Value(), want)
		}
		j.write(line)
		if got := l.all(t); got[len(got)-1].Left != 0 {
			t.Error("the next minute does not begin anew")
		}
		j.flush()
	})
}

// strict refuses names with bad, like the files of package auth.
type strict struct{}

func (strict) AuthOnRegister(_ context.Context, r *hook.Register) (*hook.RegisterModifiers, hook.Result) {
	if r.Client.ID.ClientID == "bad" {
		return nil, hook.DenyCredentials().Because("unknown user")
	}
	return nil, hook.Allow()
}

func (strict) AuthOnPublish(_ context.Context, p *hook.Publish) (*hook.PublishModifiers, hook.Result) {
	if p.Topic == "bad" {
		return nil, hook.Pass().Because("no line of the ACL file allows it")
	}
	return nil, hook.Allow()
}

func (strict) AuthOnSubscribe(_ context.Context, s *hook.Subscribe) (*hook.SubscribeModifiers, hook.Result) {
	if s.Subscriptions[0].Filter == "bad" {
		return nil, hook.Pass().Because("no line of the ACL file allows it")
	}
	return nil, hook.Allow()
}

package cli

import (
	"context"
	"fmt"
	"net/http"
	"net/http/httptest"
	"regexp"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/mqadmin/mqadmin/internal/mqtt/packet"
	"github.com/mqadmin/mqadmin/internal/test/kit/mqtttest"
	"github.com/mqadmin/mqadmin/internal/test/kit/poll"
)

// transcript is the output of a command that is still running.
type transcript struct {
	mu   sync.Mutex
	text strings.Builder
}

func (s *transcript) Write(b []byte) (int, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.text.Write(b)
}

func (s *transcript) String() string {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.text.String()
}

// awaitMatch waits until the result of read matches a pattern.
func awaitMatch(t *testing.T, read func() string, pattern string) {
	t.Helper()
	poll.UntilNil(t, "the output", func() error {
		if text := read(); !regexp.MustCompile(pattern).MatchString(text) {
			return fmt.Errorf("no %s in:\n%s", pattern, text)
		}
		return nil
	})
}

// startTrace runs "trace" until the end of the test, and returns when it has begun on all nodes.
func startTrace(t *testing.T, n *realNode, words ...string) *transcript {
	t.Helper()
	out := &transcript{}
	ctx, cancel := context.WithCancel(context.Background())
	var running sync.WaitGroup
	t.Cleanup(func() {
		cancel()
		running.Wait()
	})
	running.Go(func() {
		Run(ctx, append([]string{"mqadmin", "--socket", n.socket(), "trace"}, words...), System{
			In: strings.NewReader(""), Out: out, Err: out, Getenv: func(string) string { return "" },
		})
	})
	awaitMatch(t, out.String, "Starting trace for topic")
	return out
}

func joinPair(t *testing.T, a, b *realNode) {
	t.Helper()
	a.start(t)
	b.start(t)
	address := regexp.MustCompile(`127\.0\.0\.1:\d+`).FindString(run(t, a, "cluster", "show", "--wide"))
	run(t, b, "cluster", "join", "discovery-node=n1@"+address)
}

func findListener(t *testing.T, n *realNode, kind string) string {
	t.Helper()
	return "127.0.0.1:" + strings.TrimSpace(run(t, n, "listener", "show", "--jq", fmt.Sprintf(".listeners[] | select(.type == %q).port", kind)))
}

// device is an MQTT 5 client.
type device struct {
	*mqtttest.Conn
	t      *testing.T
	lastID uint16
}

func newHello(id string, isDurable bool) *packet.Connect {
	hello := &packet.Connect{Version: 5, ClientID: id, CleanStart: true}
	if isDurable {
		hello.SessionExpiry, hello.HasSessionExpiry = 3600, true
	}
	return hello
}

func connectDevice(t *testing.T, n *realNode, hello *packet.Connect) *device {
	t.Helper()
	c, _, err := mqtttest.Join(t.Context(), findListener(t, n, "mqtt"), hello)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { c.Close() })
	c.Timeout = time.Minute
	return &device{Conn: c, t: t}
}

func (d *device) subscribe(filter string, qos byte) *device {
	d.t.Helper()
	if err := d.Subscribe(filter, qos); err != nil {
		d.t.Fatal(err)
	}
	return d
}

// publish waits for the first acknowledgement, whatever its reason.
func (d *device) publish(p packet.Publish) {
	d.t.Helper()
	if p.QoS > 0 && p.PacketID == 0 {
		d.lastID++
		p.PacketID = d.lastID
	}
	err := d.Send(&p)
	if err == nil && p.QoS > 0 {
		_, err = mqtttest.Expect[*packet.Ack](d.Conn)
	}
	if err != nil {
		d.t.Fatal(err)
	}
}

// leave closes the connection, and waits until each of the nodes knows that.
func (d *device) leave(id string, nodes ...*realNode) {
	d.t.Helper()
	d.Close()
	for _, n := range nodes {
		awaitMatch(d.t, func() string { return run(d.t, n, "session", "show", "--client_id="+id, "--is_online") }, "false")
	}
}

// lines returns the pattern for consecutive lines of a trace, of which all but the first are indented.
func lines(list ...string) string { return regexp.QuoteMeta(strings.Join(list, "\n    ") + "\n") }

func TestFollowingMessagesOnAPair(t *testing.T) {
	t.Parallel()
	if testing.Short() {
		t.Skip("slow; not with -short")
	}
	settings := []string{"max_retained_message_size = 8", "delayed_publish = on", "overflow_wait = 50ms"}
	a, b := newRealNode(t, 1, settings...), newRealNode(t, 2, settings...)
	joinPair(t, a, b)
	web := httptest.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) {}))
	t.Cleanup(web.Close)
	run(t, a, "group", "add", "name=billing", "topic=jobs/#")
	run(t, a, "group", "add", "name=small", "topic=small", "max-messages=1")
	run(t, a, "group", "add", "name=past", "topic=state", "history=1h")
	run(t, a, "sink", "add", "name=archive", "topic=orders", "type=http", "url="+web.URL)
	run(t, a, "sink", "pause", "archive")
	run(t, a, "acl", "add", "--all-clients", "topic=secret/#", "access=deny")
	connectDevice(t, b, newHello("worker", true)).subscribe("$share/g/work", 2)
	connectDevice(t, b, newHello("screen", false)).subscribe("plant/#", 1)
	connectDevice(t, a, newHello("oven", true)).subscribe("plant/+", 1).leave("oven", a)
	trace := startTrace(t, b, "topic=#", "--rate-max=1000", "--trunc-payload=10") // on the other node than the publisher
	shop := connectDevice(t, a, newHello("shop", true))

	t.Run("result", func(t *testing.T) {
		worker := connectDevice(t, b, newHello("clerk", true)).subscribe("$share/h/forms", 1)
		shop.publish(packet.Publish{Topic: "forms", QoS: 1})
		job, err := mqtttest.Expect[*packet.Publish](worker.Conn)
		if err != nil {
			t.Fatal(err)
		}
		worker.publish(packet.Publish{Topic: "$job/dead/" + strconv.Itoa(int(job.PacketID)), Payload: []byte("torn")})
		if err := worker.Send(&packet.Ack{Kind: packet.TypePuback, PacketID: job.PacketID}); err != nil {
			t.Fatal(err)
		}
		awaitMatch(t, func() string { return run(t, a, "dead-letter", "show", "group=h") }, "torn")
		id := strings.TrimSpace(run(t, a, "dead-letter", "show", "group=h", "--jq", ".dead_letters[].job_id"))
		awaitMatch(t, trace.String, lines(`given to group "h" for "forms"`, "job "+id))
		awaitMatch(t, trace.String, lines(`group "h" for "forms", session "clerk": a dead letter with the reason rejected: "torn"`, "job "+id))
		awaitMatch(t, func() string { return run(t, a, "group", "find", id) }, `h +\| n2@127.0.0.1 +\| dead_letter +\| clerk`)
	})
	t.Run("fates", func(t *testing.T) {
		const tooLarge = "the message is too large to be retained; see max_retained_message_size"
		for _, c := range []struct {
			publish packet.Publish
			want    []string
		}{
			{packet.Publish{Topic: "work", QoS: 2, PacketID: 900, Payload: []byte("a long payload")}, []string{
				`n1@127.0.0.1 PUBLISH "work" at QoS 2 from client "shop", address 127.0.0.1`, "payload: a long pay…", `given to group "g" for "work"`,
			}},
			{
				packet.Publish{Topic: "work", QoS: 2, PacketID: 900, Dup: true, Payload: []byte("a long payload")},
				[]string{"a repetition of an accepted message, which is not routed again"},
			},
			{packet.Publish{Topic: "jobs/invoice", QoS: 1}, []string{`given to group "billing" for "jobs/#" (no worker)`}},
			{packet.Publish{Topic: "orders", QoS: 1}, []string{`given to sink "archive" for "orders" (paused)`}},
			{packet.Publish{Topic: "Jobs/invoice", QoS: 1}, []string{"matched by nobody", `the filter "jobs/#" of group "billing" differs only in letter case`}},
			{packet.Publish{Topic: "secret/x", QoS: 1}, []string{`denied by the rule deny "secret/#" for all clients`}},
			{
				packet.Publish{Topic: "state", QoS: 1, Retain: true, Payload: []byte("on")},
				[]string{"payload: on", "matched by nobody", `given to group "past" for "state"`, "retained"},
			},
			{packet.Publish{Topic: "state", QoS: 1, Retain: true, Payload: []byte("far too long")}, []string{"refused: " + tooLarge}},
			{
				packet.Publish{Topic: "state", Retain: true, Payload: []byte("far too long")},
				[]string{"not retained: " + tooLarge},
			},
			{packet.Publish{Topic: "small", QoS: 1}, []string{`given to group "small" for "small" (no worker)`}},
			{packet.Publish{Topic: "small", QoS: 1}, []string{"refused: the group $share/small/small is full; try again later"}},
			{packet.Publish{Topic: "plant/7", QoS: 1}, []string{
				"given to the clean sessions of n2@127.0.0.1", `given to session "oven" on n1@127.0.0.1, subscribed at QoS 1 (offline)`,
			}},
			{packet.Publish{Topic: "plant/7/door", QoS: 2}, []string{
				`n2@127.0.0.1 ARRIVED "plant/7/door" at QoS 2 from client "shop"`, "forwarded by n1@127.0.0.1",
				`given to session "screen" on n2@127.0.0.1, subscribed at QoS 1`,
			}},
			{packet.Publish{Topic: "$delayed/0/jobs/later", QoS: 1}, []string{`given to group "billing" for "jobs/#" (no worker)`}},
		} {
			before := len(trace.String())
			shop.publish(c.publish)
			awaitMatch(t, func() string { return trace.String()[before:] }, lines(c.want...))
		}
		awaitMatch(t, trace.String, `"jobs/later" .*\n    delayed until `)
		if n := strings.Count(trace.String(), "the sender has to wait: the group $share/small/small is full"); n != 1 {
			t.Errorf("the wait for the full group is in the trace %d times:\n%s", n, trace)
		}
	})
	t.Run("will", func(t *testing.T) {
		hello := newHello("dying", false)
		hello.Will = &packet.Will{Topic: "jobs/will"}
		connectDevice(t, a, hello).Close()
		awaitMatch(t, trace.String, `WILL "jobs/will" at QoS 0 from client "dying"`)
	})
	t.Run("unmatched", func(t *testing.T) {
		connectDevice(t, b, newHello("till", false)).publish(packet.Publish{Topic: "Jobs/invoice", QoS: 2})
		shop.publish(packet.Publish{Topic: "/plant/7", QoS: 1})
		const want = "Jobs/invoice\t2\t$share/billing/jobs/#\tcase\nstate\t2\t\t\n/plant/7\t1\tplant/#\tslash\n"
		if got := run(t, b, "unmatched", "show", "--no-headers"); !strings.HasPrefix(got, want) || !strings.HasSuffix(got, ": 5\n") {
			t.Errorf("got:\n%swant:\n%s", got, want)
		}
		if got := run(t, a, "losses", "show", "by=topic"); strings.Contains(got, "Jobs") {
			t.Errorf("an unmatched message is a loss:\n%s", got)
		}
	})
	t.Run("group without a worker", func(t *testing.T) {
		for _, line := range []string{"route show jobs/invoice", "subscriptions list topic=jobs/invoice"} {
			if got := run(t, b, strings.Fields(line)...); !strings.Contains(got, "the group billing collects the messages of jobs/#, but has no worker") {
				t.Errorf("%s:\n%s", line, got)
			}
		}
		if got := run(t, b, "route", "show", "jobs/invoice", "--format=json"); !strings.Contains(got, `[{"topic":"jobs/#","node":null,"group":"billing"}]`) {
			t.Errorf("route show:\n%s", got)
		}
		got := run(t, b, "routes", "list") + run(t, b, "route", "show", "work") + run(t, b, "route", "show", "state")
		if strings.Contains(got, "jobs") || strings.Contains(got, "no worker") {
			t.Errorf("a group is listed as idle where it does not belong:\n%s", got)
		}
	})
	t.Run("traffic", func(t *testing.T) {
		hello, message := newHello("meter", false), packet.Publish{Topic: "jobs/meter", QoS: 1, PacketID: 1, Payload: []byte("12")}
		connectDevice(t, a, hello).publish(message)
		awaitMatch(t, func() string { return run(t, b, "session", "inspect", "meter", "--no-headers") }, fmt.Sprintf(
			`last packet\t2\d+-.*\nmessages from the client\t1\nmessages to the client\t0\nbytes from the client\t%d\nbytes to the client\t[1-9]`,
			len(mqtttest.Encode(5, hello, &message))))
	})
	t.Run("control characters", func(t *testing.T) {
		const hostile = "\x1b[2J\r\n\u202e"
		connectDevice(t, a, newHello("reader"+hostile, false)).subscribe("evil/"+hostile, 0)
		writer := connectDevice(t, a, newHello("writer"+hostile, false))
		writer.publish(packet.Publish{Topic: "evil/" + hostile, QoS: 1, Payload: []byte("\xff" + hostile)})
		writer.publish(packet.Publish{Topic: "EVIL/" + hostile, QoS: 1})
		awaitMatch(t, trace.String, `given to session "reader\\x1b(?s).*the subscription "evil/\\x1b`)
		list := run(t, a, "unmatched", "show", "--wide")
		if text := trace.String() + list; strings.ContainsAny(text, "\x1b\r\u202e") || !strings.Contains(list, `EVIL/\x1b`) {
			t.Errorf("%q", text)
		}
	})
}

package embedded_test

import (
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	mqtt "github.com/mochi-mqtt/server/v2"
	"github.com/mochi-mqtt/server/v2/packets"

	"github.com/mqadmin/mqadmin/api/embedded"
	"github.com/mqadmin/mqadmin/api/embedded/embeddedtest"
	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/mqtt/packet"
	"github.com/mqadmin/mqadmin/internal/test/kit/poll"
)

func TestSlowHandlerGetsEverythingBeforeCloseReturns(t *testing.T) {
	const n = 3000 // more than max_online_messages
	s := newServer(t, quiet())
	address := serve(t, s, allow())
	var handled atomic.Int64
	release := make(chan struct{})
	must(t, s.Subscribe("a", 1, func(*mqtt.Client, packets.Subscription, packets.Packet) { <-release; handled.Add(1) }))
	p := join(t, address, hello(packet.V311, "pub"))
	for range n - 1 {
		must(t, p.Send(pub("a", 0, 0)))
	}
	must(t, p.Send(pub("a", 1, 1)))
	expect(t, p, "PUBACK 1")
	go func() {
		until(p, "closed") // the stop has begun
		close(release)
	}()
	must(t, s.Close())
	if got := handled.Load(); got != n {
		t.Errorf("the handler got %d of %d messages", got, n)
	}
}

func TestHandlerMayPanicAndChangeItsSubscription(t *testing.T) {
	s := newServer(t, quiet())
	var got journal
	must(t, s.Subscribe("a/#", 1, got.handle))
	must(t, s.Subscribe("a/#", 1, func(_ *mqtt.Client, _ packets.Subscription, pk packets.Packet) {
		if pk.TopicName == "a/panic" {
			panic("a mistake")
		}
		got.add("changed", errors.Join(s.Unsubscribe("a/#", 1), s.Subscribe("a/#", 1, got.handle)))
	}))
	must(t, errors.Join(s.Publish("a/panic", nil, false, 0), s.Publish("a/change", nil, false, 1)))
	got.await(t, "changed")
	if out := runMqadmin(t, s, "losses", "show"); !strings.Contains(out, "handler_failed") {
		t.Errorf("the QoS 0 message of the panic is not among the losses:\n%s", out)
	}
	must(t, errors.Join(s.Publish("a/end", nil, false, 1), s.Close()))
	if want := []string{"changed <nil>", "a/end="}; !slices.Equal(got.list(""), want) {
		t.Errorf("got %q, want %q", got.list(""), want)
	}
}

func TestSubscriptionWaitsForTheEndOfACordonAndMissesNothing(t *testing.T) {
	s := newServer(t, quiet())
	var got journal
	must(t, s.Subscribe("a", 1, got.handle))
	var id string
	for _, word := range strings.FieldsFunc(runMqadmin(t, s, "session", "show", "--client_id", "--format=json"), func(r rune) bool { return r == '"' }) {
		if strings.HasPrefix(word, "$worker/inline/") {
			id = word
		}
	}
	runMqadmin(t, s, "node", "cordon")
	runMqadmin(t, s, "session", "disconnect", "client-id="+id)
	must(t, errors.Join(s.Subscribe("b", 1, got.handle), s.Publish("a", []byte("meanwhile"), false, 1), s.Publish("b", []byte("kept"), true, 1)))
	if out := runMqadmin(t, s, "session", "show", "--is_online", "--format=json"); strings.Contains(out, "true") || len(got.list("")) > 0 {
		t.Errorf("a cordoned node has delivered %q, and has the sessions %s", got.list(""), out)
	}
	runMqadmin(t, s, "node", "uncordon")
	got.await(t, "a=meanwhile")
	got.await(t, "b=kept")
}

func TestSubscriptionContinuesAfterACrash(t *testing.T) {
	if testing.Short() {
		t.Skip("slow; not with -short")
	}
	var journals []*journal
	nodes := embeddedtest.Cluster(t, 2, func(s *embedded.Server) error {
		journals = append(journals, new(journal))
		return s.Subscribe("a", 1, journals[len(journals)-1].handle)
	})
	must(t, nodes[0].Publish("a", []byte("joined"), false, 1))
	journals[0].await(t, "a=joined")
	journals[1].await(t, "a=joined")
	nodes[1].Crash()
	must(t, nodes[0].Publish("a", []byte("meanwhile"), false, 1))
	nodes[1].Start()
	journals[2].await(t, "a=meanwhile")
}

func TestJoinLosesNoMessageAndLeaveEndsTheNode(t *testing.T) {
	if testing.Short() {
		t.Skip("slow; not with -short")
	}
	start := func(name string) *embedded.Server {
		s := newServer(t, quiet(), "nodename = "+name+"@127.0.0.1", "distributed_cookie = 0123456789abcdef")
		must(t, s.Serve())
		return s
	}
	first, second := start("first"), start("second")
	var got journal
	must(t, second.Subscribe("a", 1, got.handle))
	var isJoined atomic.Bool
	acknowledged := make(chan []string)
	go func() {
		var sent []string
		for i := 0; !isJoined.Load(); i++ {
			if payload := fmt.Sprint(i, "."); second.Publish("a", []byte(payload), false, 1) == nil {
				sent = append(sent, "a="+payload)
			}
		}
		acknowledged <- sent
	}()
	socket, _ := sockets.Load(second)
	_, err := callMqadmin(t, socket.(string), "cluster", "join", "discovery-node=first@"+first.ClusterAddress())
	isJoined.Store(true)
	sent := <-acknowledged
	must(t, err)
	poll.UntilNil(t, "the messages during the join", func() error {
		received := slices.Sorted(slices.Values(got.list("")))
		for _, want := range sent {
			if _, ok := slices.BinarySearch(received, want); !ok {
				return fmt.Errorf("%s of %d is missing", want, len(sent))
			}
		}
		return nil
	})
	runMqadmin(t, first, "cluster", "leave", "node=second@127.0.0.1", "-k", "--yes")
	<-second.Done()
}

// The others continue from the second copy of a node that is cut off, so that node has to open its data again.
func TestServerOutlivesARestartOfItsBroker(t *testing.T) {
	if testing.Short() {
		t.Skip("slow; not with -short")
	}
	var servers []*embedded.Server
	var got, log journal
	var address string
	nodes := embeddedtest.Cluster(t, 3, func(s *embedded.Server) error {
		if servers = append(servers, s); len(servers) < 3 {
			return s.AddHook(allow(), nil)
		}
		s.Log = slog.New(slog.NewTextHandler(&log, &slog.HandlerOptions{ReplaceAttr: keepMessage}))
		address = serve(t, s, allow())
		return s.Subscribe("a", 1, got.handle)
	})
	conn, err := nodes[2].Admin()
	must(t, err)
	must(t, join(t, address, durable("mover")).Subscribe("b", 1))
	nodes[2].Cut()
	poll.Until(t, "the session moves", func() bool { return tryJoin(t, nodes[0].Address, durable("mover")) == "CONNACK 0x0" })
	must(t, nodes[0].Publish("a", []byte("meanwhile"), false, 1))
	nodes[2].Heal()
	log.await(t, `msg="the broker is restarting"`)
	got.await(t, "a=meanwhile")
	poll.Until(t, "mochi's listener serves", func() bool { return tryJoin(t, address, hello(packet.V5, "c")) == "CONNACK 0x0" })
	_, err = pb.NewNodeServiceClient(conn).PingNode(t.Context(), &pb.PingNodeRequest{})
	must(t, errors.Join(err, nodes[2].Publish("a", []byte("afterwards"), false, 1)))
	got.await(t, "a=afterwards")
}

func keepMessage(_ []string, a slog.Attr) slog.Attr {
	if a.Key != slog.MessageKey {
		return slog.Attr{}
	}
	return a
}

func TestSubscriptionOutlastsCloseAndRepeatsNothing(t *testing.T) {
	const n = 100
	settings := []string{"data_dir = " + t.TempDir(), "shutdown_timeout = 3s"}
	var got journal
	first := newServer(t, quiet(), settings...)
	must(t, errors.Join(first.Subscribe("a", 1, got.handle), first.Unsubscribe("a", 1))) // so that the next one may get a further name
	must(t, first.Subscribe("a", 1, func(cl *mqtt.Client, sub packets.Subscription, pk packets.Packet) {
		time.Sleep(50 * time.Millisecond) // too slow to finish during Close
		got.handle(cl, sub, pk)
	}))
	var want []string
	for i := range n {
		must(t, first.Publish("a", fmt.Append(nil, i), false, 1))
		want = append(want, fmt.Sprint("a=", i))
	}
	must(t, first.Close())
	second := newServer(t, quiet(), settings...)
	must(t, errors.Join(second.Subscribe("a", 1, got.handle), second.Publish("a", []byte("end"), false, 1)))
	if got.await(t, "a=end"); !slices.Equal(got.list(""), append(want, "a=end")) {
		t.Errorf("got %q", got.list(""))
	}
}

func TestDoctorNamesASubscriptionUntilUnsubscribe(t *testing.T) {
	setting := "data_dir = " + t.TempDir()
	first := newServer(t, quiet(), setting)
	must(t, errors.Join(first.Subscribe("orders/#", 1, new(journal).handle), first.Close()))
	second := newServer(t, quiet(), setting)
	must(t, second.Serve())
	socket, _ := sockets.Load(second)
	if _, err := callMqadmin(t, socket.(string), "doctor"); err == nil || !strings.Contains(err.Error(), `"orders/#"`) {
		t.Errorf("doctor: %v", err)
	}
	must(t, second.Unsubscribe("orders/#", 1))
	if out, err := callMqadmin(t, socket.(string), "doctor", "--format=json"); strings.Contains(fmt.Sprint(out, err), "orders/#") {
		t.Errorf("doctor: %s%v", out, err)
	}
	runMqadmin(t, second, "config", "diff")
}

func TestMessagesOfAPanicAreKept(t *testing.T) {
	for _, filter := range []string{"a/#", "a/+"} { // the second id of a filter has a session of its own
		s := newServer(t, quiet())
		var got journal
		must(t, s.Subscribe("a/+", 1, func(*mqtt.Client, packets.Subscription, packets.Packet) {}))
		must(t, s.Subscribe(filter, 2, func(cl *mqtt.Client, sub packets.Subscription, pk packets.Packet) {
			if pk.TopicName == "a/panic" {
				panic("a mistake")
			}
			got.handle(cl, sub, pk)
		}))
		must(t, errors.Join(s.Publish("a/panic", []byte("first"), false, 1), s.Publish("a/panic", []byte("second"), false, 2)))
		must(t, s.Publish("a/end", nil, false, 1))
		got.await(t, "a/end")
		const session = "client-id=$worker/inline/broker@127.0.0.1/failed"
		if out := runMqadmin(t, s, "queue", "show", session, "--payload", "--no-headers"); !strings.HasPrefix(out, "first\nsecond\nshowing 2 of 2") {
			t.Errorf("%s: the node has kept %q", filter, out)
		}
		if out := runMqadmin(t, s, "losses", "show"); strings.Contains(out, "handler_failed") {
			t.Errorf("%s: kept messages count as losses:\n%s", filter, out)
		}
		must(t, s.Close())
	}
}

package embedded_test

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"

	mqtt "github.com/mochi-mqtt/server/v2"
	"github.com/mochi-mqtt/server/v2/packets"

	"github.com/mqadmin/mqadmin/api/embedded"
	"github.com/mqadmin/mqadmin/api/embedded/embeddedtest"
	"github.com/mqadmin/mqadmin/api/embedded/internal/testenv"
	"github.com/mqadmin/mqadmin/internal/broker"
	"github.com/mqadmin/mqadmin/internal/cluster/meta/state"
	"github.com/mqadmin/mqadmin/internal/mqtt/packet"
	"github.com/mqadmin/mqadmin/internal/test/kit/poll"
)

// publishInTurn publishes the numbers from first to before end, each to all topics. It returns the lines that journal.handle writes for them.
func publishInTurn(t *testing.T, s server, qos byte, first, end int, topics ...string) (lines []string) {
	t.Helper()
	for i := first; i < end; i++ {
		for _, name := range topics {
			must(t, s.Publish(name, fmt.Append(nil, i), false, qos))
			lines = append(lines, fmt.Sprint(name, "=", i))
		}
	}
	return lines
}

// expectAll waits for as many events as are wanted, and compares them.
func (j *journal) expectAll(t *testing.T, want ...string) {
	t.Helper()
	poll.UntilNil(t, "the messages", func() error {
		if got := j.list(""); len(got) < len(want) {
			return fmt.Errorf("got %d of %d: %q", len(got), len(want), got)
		}
		return nil
	})
	if got := j.list(""); !slices.Equal(got, want) {
		t.Errorf("got  %q\nwant %q", got, want)
	}
}

// listSessions returns the names of the sessions that the program has on a node.
func listSessions(t *testing.T, s *embedded.Server) (names []string) {
	t.Helper()
	for line := range strings.Lines(runMqadmin(t, s, "session", "show", "--client_id", "--format=csv")) {
		if rest, ok := strings.CutPrefix(strings.TrimSpace(line), "$worker/inline/"); ok {
			_, name, _ := strings.Cut(rest, "/")
			names = append(names, name)
		}
	}
	return names
}

func awaitOneSession(t *testing.T, s *embedded.Server) {
	t.Helper()
	poll.UntilNil(t, "only the common session", func() error {
		if names := listSessions(t, s); !slices.Equal(names, []string{"common"}) {
			return fmt.Errorf("the sessions are %q", names)
		}
		return nil
	})
}

func TestHandlersGetTheMessagesOfAPublisherInOrder(t *testing.T) {
	t.Parallel()
	for _, levels := range [][2]byte{{0, 0}, {1, 1}, {1, 0}} {
		onBothBrokers(t, func(t *testing.T, s server) {
			c := join(t, serve(t, s, allow()), hello(packet.V311, "sensor"))
			var got journal
			must(t, errors.Join(s.Subscribe("config/#", 1, got.handle), s.Subscribe("state/#", 2, got.handle)))
			var want []string
			for i := range uint16(200) {
				name, qos := fmt.Sprint([]string{"config/", "state/"}[i%2], i/2), levels[i%2]
				must(t, c.Send(pub(name, qos, uint16(qos)*(i+1))))
				want = append(want, name+"=x")
			}
			got.expectAll(t, want...)
		})
	}
}

func TestEachHandlerGetsAMessageOnce(t *testing.T) {
	t.Parallel()
	s := newServer(t, quiet())
	var wide, narrow, second journal
	must(t, errors.Join(s.Publish("a/b", []byte("retained"), true, 1), s.Subscribe("a/#", 1, wide.handle)))
	must(t, errors.Join(s.Subscribe("a/b", 1, narrow.handle), s.Subscribe("a/b", 2, second.handle)))
	want := append([]string{"a/b=retained"}, publishInTurn(t, s, 1, 0, 3, "a/b")...)
	must(t, s.Unsubscribe("a/b", 1))
	later := publishInTurn(t, s, 1, 3, 5, "a/b")
	must(t, s.Close())
	narrow.expectAll(t, want...)
	wide.expectAll(t, slices.Concat(want, later)...)
	second.expectAll(t, slices.Concat(want, later)...)
}

func TestSweepingDisconnectSparesTheProgram(t *testing.T) {
	t.Parallel()
	s := newServer(t, quiet())
	must(t, s.Subscribe("a", 1, new(journal).handle))
	if out := runMqadmin(t, s, "session", "disconnect", "-c", "client_id!~^backend-", "--yes"); !strings.Contains(out, "Nothing changed") {
		t.Error(out)
	}
}

func TestSlowHandlerDoesNotDelayTheJobsOfAGroup(t *testing.T) {
	t.Parallel()
	s := newServer(t, quiet())
	release := make(chan struct{})
	defer close(release)
	var jobs journal
	must(t, s.Subscribe("jobs", 1, func(*mqtt.Client, packets.Subscription, packets.Packet) { <-release }))
	must(t, s.Subscribe("$share/g/jobs", 2, jobs.handle))
	jobs.expectAll(t, publishInTurn(t, s, 2, 0, 20, "jobs")...)
}

// storeSubscriptions runs a program that subscribes to each filter with the id 1, and returns the setting for its data.
func storeSubscriptions(t *testing.T, filters ...string) string {
	t.Helper()
	setting := "data_dir = " + t.TempDir()
	s := newServer(t, quiet(), setting)
	for _, filter := range filters {
		must(t, s.Subscribe(filter, 1, new(journal).handle))
	}
	must(t, s.Close())
	return setting
}

func TestStoredMessagesKeepTheirOrderAcrossSubscriptions(t *testing.T) {
	t.Parallel()
	s := newServer(t, quiet(), storeSubscriptions(t, "a", "b"))
	want := publishInTurn(t, s, 1, 0, 20, "a", "b")
	var got journal
	must(t, s.Subscribe("a", 1, got.handle))
	got.await(t, "a=0")
	must(t, s.Subscribe("b", 1, got.handle))
	got.expectAll(t, want...)
}

func TestLateSubscriptionKeepsItsMessagesAndStopsNoOther(t *testing.T) {
	if testing.Short() {
		t.Skip("slow; not with -short")
	}
	t.Parallel()
	setting := storeSubscriptions(t, "a/#", "a/late", "a/unused", "a/deleted/#")
	second := newServer(t, quiet(), setting)
	var wide, late journal
	must(t, second.Subscribe("a/#", 1, wide.handle))
	wide.expectAll(t, publishInTurn(t, second, 1, 0, 10, "a/late", "a/unused", "a/deleted/x")...)
	socket, _ := sockets.Load(second)
	_, err := callMqadmin(t, socket.(string), "doctor")
	if report := fmt.Sprint(err); !strings.Contains(report, `"a/unused"`) || strings.Contains(report, `"a/#"`) {
		t.Errorf("doctor: %v", err)
	}
	must(t, second.Unsubscribe("a/unused", 1))
	for line := range strings.Lines(runMqadmin(t, second, "session", "show", "--client_id", "--format=csv")) {
		if id := strings.TrimSpace(line); strings.HasSuffix(id, "a/deleted/#") {
			runMqadmin(t, second, "session", "delete", "client-id="+id, "--yes")
		}
	}
	must(t, second.Close())

	third := newServer(t, quiet(), setting)
	wide = journal{}
	must(t, third.Subscribe("a/#", 1, wide.handle))
	wide.expectAll(t, publishInTurn(t, third, 1, 10, 20, "a/late")...)
	must(t, third.Subscribe("a/late", 1, late.handle))
	publishInTurn(t, third, 1, 20, 30, "a/late")
	var want []string
	for i := range 30 {
		want = append(want, fmt.Sprint("a/late=", i))
	}
	late.expectAll(t, want...)
	awaitOneSession(t, third)
}

// asPreviousRelease makes a node keep the formats of the previous release, and refuse data with newer ones.
func asPreviousRelease() mqtt.Hook {
	return &testenv.Hook{Prepare: func(sys *broker.System, _ func()) { sys.MaxLevel = state.LevelOfPreviousRelease }}
}

func TestSubscriptionsMoveToOneSessionOnlyAfterFinalize(t *testing.T) {
	t.Parallel()
	setting := "data_dir = " + t.TempDir()
	var a, b journal
	var wantA, wantB []string
	for run, step := range []string{"previous", "upgraded", "previous", "finalized"} {
		s := newServer(t, quiet(), setting)
		if step == "previous" {
			must(t, s.AddHook(asPreviousRelease(), nil))
		}
		if run > 0 { // these wait in the sessions of the run before
			wantA = append(wantA, publishInTurn(t, s, 1, 10*run, 10*run+10, "a")...)
			wantB = append(wantB, publishInTurn(t, s, 1, 10*run, 10*run+10, "b")...)
		}
		if step == "finalized" {
			runMqadmin(t, s, "cluster", "finalize", "--yes")
		}
		must(t, errors.Join(s.Subscribe("a", 1, a.handle), s.Subscribe("b", 2, b.handle)))
		if step == "finalized" {
			wantA = append(wantA, publishInTurn(t, s, 1, 100, 110, "a")...)
			awaitOneSession(t, s)
		} else if names, want := listSessions(t, s), []string{"1-ca978112ca1bbdca", "2-3e23e8160039594a"}; !slices.Equal(slices.Sorted(slices.Values(names)), want) {
			t.Errorf("run %d has the sessions %q, and 0.9.0 needs %q", run, names, want)
		}
		must(t, s.Close())
		a.expectAll(t, wantA...)
		b.expectAll(t, wantB...)
	}
}

// The other node has a backlog for the former session, and continues to publish while the subscription moves.
func TestSubscriptionMovesInAPairWithoutLossOrRepeat(t *testing.T) {
	if testing.Short() {
		t.Skip("slow; not with -short")
	}
	t.Parallel()
	nodes := embeddedtest.Cluster(t, 2, nil)
	var got journal
	// The second id of a filter has a session like those of the previous release, and moves when the filter is free.
	must(t, errors.Join(nodes[0].Subscribe("a", 1, got.handle), nodes[0].Subscribe("a", 2, got.handle), nodes[0].Unsubscribe("a", 1)))
	nodes[0].Stop()
	want := publishInTurn(t, nodes[1], 2, 0, 100, "a")
	nodes[0].Start()
	subscribed := make(chan error, 1)
	go func() { subscribed <- nodes[0].Subscribe("a", 2, got.handle) }()
	want = append(want, publishInTurn(t, nodes[1], 2, 100, 400, "a")...)
	must(t, <-subscribed)
	got.expectAll(t, want...)
}

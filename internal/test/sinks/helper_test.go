//go:build unix

package sinks

import (
	"context"
	"crypto/rand"
	"fmt"
	"os"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/mqadmin/mqadmin/internal/mqtt/packet"
	"github.com/mqadmin/mqadmin/internal/test/clustertest"
	"github.com/mqadmin/mqadmin/internal/test/kit/installation"
	"github.com/mqadmin/mqadmin/internal/test/kit/mqtttest"
	"github.com/mqadmin/mqadmin/internal/test/kit/poll"
)

// patience only ends a test that hangs.
const patience = 5 * time.Minute

func TestMain(m *testing.M) { os.Exit(clustertest.Main(m)) }

func installPair(t *testing.T) *clustertest.Installation {
	t.Helper()
	configs := make([]clustertest.Config, 2)
	for i := range configs {
		configs[i] = clustertest.Config{Bin: clustertest.Bin(), Name: fmt.Sprintf("n%d@127.0.0.1", i+1), Settings: clustertest.PairTuning()}
	}
	return clustertest.Install(t, configs...)
}

// sink is one sink on a pair. Its name is also the first level of its topics, and the name of its Kafka topic.
type sink struct {
	t    *testing.T
	pair *clustertest.Installation
	name string
	// sent is the number of messages so far, and topics the number of topics among which they take turns.
	sent, topics int
}

func newSink(t *testing.T, pair *clustertest.Installation) *sink {
	return &sink{t: t, pair: pair, name: "s" + strings.ToLower(rand.Text()[:8]), topics: 100}
}

func (s *sink) must(err error) {
	s.t.Helper()
	if err != nil {
		s.t.Fatal(err)
	}
}

func (s *sink) add(settings ...string) {
	s.t.Helper()
	s.run("sink add", append(settings, "topic="+s.name+"/#")...)
	s.t.Cleanup(func() {
		s.pair.Nodes()[0].Admin(context.Background(), "sink", "delete", "name="+s.name, "--discard-jobs", "--yes")
	})
}

// try runs a command that names the sink.
func (s *sink) try(command string, args ...string) clustertest.Result {
	name := "name=" + s.name
	if strings.HasPrefix(command, "dead-letter") {
		name = "group=" + s.name
	}
	return s.pair.Nodes()[0].Admin(s.t.Context(), slices.Concat(strings.Fields(command), []string{name}, args)...)
}

func (s *sink) run(command string, args ...string) string {
	s.t.Helper()
	r := s.try(command, args...)
	if r.Code != 0 {
		s.t.Fatalf("%s: %+v", command, r)
	}
	return r.Stdout
}

// awaitOutput repeats a command until it prints all of some texts.
func (s *sink) awaitOutput(command string, texts ...string) {
	s.t.Helper()
	s.must(poll.Within(2*poll.Patience, func() error {
		r := s.try(command, "--format", "api")
		if i := slices.IndexFunc(texts, func(text string) bool { return !strings.Contains(r.Stdout+r.Stderr, text) }); i >= 0 {
			return fmt.Errorf("%s does not print %q: %+v", command, texts[i], r)
		}
		return nil
	}))
}

func (s *sink) awaitEmpty() {
	s.t.Helper()
	if r := s.try("group wait", "--empty", "--timeout", patience.String()); r.Code != 0 {
		s.t.Fatalf("%+v\n%s", r, s.run("sink inspect"))
	}
}

// sumMetric returns the sum of one of the sink's counters on both nodes.
func (s *sink) sumMetric(name string) (sum float64) {
	s.t.Helper()
	for _, n := range s.pair.Nodes() {
		metrics, err := n.ReadMetrics(s.t.Context(), name)
		s.must(err)
		for _, m := range metrics {
			if strings.Contains(m.String(), s.name) {
				sum += float64(m.GetValue())
			}
		}
	}
	return sum
}

func (s *sink) expectNoOutage() {
	s.t.Helper()
	if outages, writes := s.sumMetric("sink_outages"), s.sumMetric("sink_writes"); outages > 0 || writes == 0 {
		s.t.Errorf("the sink has had %v outages in %v writes: %s", outages, writes, s.run("sink inspect"))
	}
}

func (s *sink) expectDeadLetters(want int64) {
	s.t.Helper()
	g, err := s.pair.Nodes()[0].Group(s.t.Context(), s.name)
	if s.must(err); g.GetDeadLetters() != want {
		s.t.Errorf("the sink has %d dead letters, want %d: %s", g.GetDeadLetters(), want, s.run("sink inspect"))
	}
}

// publish sends numbered messages at QoS 2. Random text, which compresses badly, fills them up to a size.
func (s *sink) publish(count, size int) {
	s.t.Helper()
	payloads := make([][]byte, count)
	for i := range payloads {
		payloads[i] = fmt.Append(nil, s.sent+i, " ")
		for len(payloads[i]) < size {
			payloads[i] = append(payloads[i], rand.Text()...)
		}
	}
	s.publishPayloads(payloads...)
}

// publishPayloads uses the two nodes in turn, so that the jobs of a topic wait on both.
func (s *sink) publishPayloads(payloads ...[]byte) {
	s.t.Helper()
	const window = 100
	var conns []*mqtttest.Conn
	for i, n := range s.pair.Nodes() {
		socket, err := s.pair.Dial(s.t.Context(), n.MQTT)
		s.must(err)
		defer socket.Close()
		conn := mqtttest.New(socket, packet.V311)
		_, err = conn.Connect(&packet.Connect{
			Version: packet.V311, ClientID: fmt.Sprint(s.name, i), CleanStart: true,
			Username: installation.User, HasUsername: true, Password: []byte(installation.Password), HasPassword: true,
		})
		s.must(err)
		conns = append(conns, conn)
	}
	for chunk := range slices.Chunk(payloads, window) {
		conn := conns[s.sent/window%len(conns)]
		var publishes, releases []packet.Packet
		for i, payload := range chunk {
			topic, id := fmt.Sprint(s.name, "/", s.sent%s.topics), uint16(i+1)
			publishes = append(publishes, &packet.Publish{Topic: topic, Payload: payload, QoS: 2, PacketID: id})
			releases = append(releases, &packet.Ack{Kind: packet.TypePubrel, PacketID: id})
			s.sent++
		}
		s.exchange(conn, publishes, packet.TypePubrec)
		s.exchange(conn, releases, packet.TypePubcomp)
	}
}

func (s *sink) exchange(conn *mqtttest.Conn, requests []packet.Packet, want packet.Type) {
	s.t.Helper()
	s.must(conn.Send(requests...))
	for range requests {
		answer, err := mqtttest.Expect[*packet.Ack](conn)
		if s.must(err); answer.Kind != want {
			s.t.Fatalf("got %+v, want %v", answer, want)
		}
	}
}

// checkOrder expects each message once, except for the missing ones, and those of each topic in order.
func (s *sink) checkOrder(payloads []string, missing int) {
	s.t.Helper()
	next := map[int]int{}
	for _, payload := range payloads {
		text, _, _ := strings.Cut(payload, " ")
		number, err := strconv.Atoi(text)
		if s.must(err); number < next[number%s.topics] {
			s.t.Fatalf("the message %d follows %d", number, next[number%s.topics]-1)
		}
		next[number%s.topics] = number + 1
	}
	if len(payloads) != s.sent-missing {
		s.t.Errorf("the target has %d messages, want %d", len(payloads), s.sent-missing)
	}
}

package router

import (
	"context"
	"fmt"
	"log/slog"
	"net"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/mqadmin/mqadmin/internal/base/latch"
	"github.com/mqadmin/mqadmin/internal/cluster/meta/state"
	"github.com/mqadmin/mqadmin/internal/cluster/peer"
	"github.com/mqadmin/mqadmin/internal/engine/queue"
	"github.com/mqadmin/mqadmin/internal/engine/session"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/mqtt/packet"
	"github.com/mqadmin/mqadmin/internal/netio"
	"github.com/mqadmin/mqadmin/internal/observe/metrics"
)

// BenchmarkCrossing routes messages to subscribers on the node of their publishers and on another
// one, over a link on loopback. Ten publishers send 50 messages in a round, and have two rounds on
// their way. It reports the CPU time of both nodes, without the clients' connections.
func BenchmarkCrossing(b *testing.B) {
	for _, to := range []message.NodeID{self, other} {
		for qos := range byte(2) {
			b.Run(fmt.Sprintf("%s QoS %d", map[message.NodeID]string{self: "stays", other: "crosses"}[to], qos), func(b *testing.B) {
				benchmarkCrossing(b, to, qos)
			})
		}
	}
}

// Sizes of the load.
const (
	crossingClients = 10
	crossingRound   = 50
)

// reader is a subscriber with the credit of its publisher.
type reader struct{ credit, woken chan struct{} }

func (r *reader) Wake()             { latch.Signal(r.woken) }
func (*reader) Close(packet.Reason) {}

func startReader(b *testing.B, queues *queue.Manager, id message.SessionID) *reader {
	r := &reader{make(chan struct{}, 2*crossingRound), make(chan struct{}, 1)}
	a, ctx := attach(b, queues, queue.OpenRequest{ID: id, Options: unlimited()}, r), b.Context()
	go func() {
		for out := []queue.Out{}; ctx.Err() == nil; {
			select {
			case <-r.woken:
			case <-ctx.Done():
			}
			out = a.Pull(out[:0], cap(r.credit))
			for _, p := range out {
				if p.Release(); p.QoS > 0 {
					_ = a.Puback(p.PacketID)
				}
				<-r.credit
			}
		}
	}()
	return r
}

func benchmarkCrossing(b *testing.B, to message.NodeID, qos byte) {
	var readers [crossingClients]*reader
	routers := newLinkedRouters(b)
	var events []state.Event
	for i := range crossingClients {
		id := clientID(fmt.Sprint(i))
		readers[i] = startReader(b, routers[to].cfg.Queues, id)
		res, err := routers[to].Subscribe(b.Context(), session.Subject{ID: id}, []message.Subscription{{Filter: fmt.Sprintf("bench/%d", i), QoS: qos}})
		if err != nil || res[0].Err != nil {
			b.Fatal(err, res)
		}
		events = append(events, state.RouteChanged{Filter: fmt.Sprintf("bench/%d", i), Node: to, Present: true})
	}
	routers[self].Apply(crossingClients, events) // the index after as many routes, each with a command of its own
	b.ReportAllocs()
	b.ResetTimer()
	began := processTime(b)
	var wg sync.WaitGroup
	for i := range crossingClients {
		wg.Go(func() { publishRounds(routers[self], i, qos, readers[i].credit, b.N/crossingClients/crossingRound) })
	}
	wg.Wait()
	b.ReportMetric(float64(processTime(b)-began)/float64(b.N), "cpu-ns/msg")
}

func publishRounds(r *Router, client int, qos byte, credit chan struct{}, rounds int) {
	var turn netio.Round
	var memory message.Memory
	topic, publisher, payload := fmt.Sprintf("bench/%d", client), fmt.Sprintf("bench-pub-%d", client), make([]byte, 64)
	for i := range rounds {
		for range crossingRound { // a round must not wait
			credit <- struct{}{}
		}
		for n := range crossingRound {
			m := memory.New()
			m.ID = message.ID{Origin: self, Sequence: uint64(i*crossingRound + n)}
			m.Topic, m.Publisher, m.Payload, m.QoS = topic, publisher, memory.Copy(payload), qos
			r.Publish(m, session.PublishOptions{Waker: turn.Waker()}, func(session.PublishResult) {})
		}
		turn.Flush()
	}
	for range cap(credit) { // until all have arrived
		credit <- struct{}{}
	}
}

// newLinkedRouters returns two routers with a link between them.
func newLinkedRouters(b *testing.B) map[message.NodeID]*Router {
	routers, ports := map[message.NodeID]*Router{}, map[message.NodeID]*peer.Port{}
	var members []peer.Member
	up := make(chan struct{}, 2)
	for _, id := range []message.NodeID{self, other} {
		ln, err := (&net.ListenConfig{}).Listen(b.Context(), "tcp", "127.0.0.1:0")
		if err != nil {
			b.Fatal(err)
		}
		members = append(members, peer.Member{ID: id, Name: id.String(), Address: ln.Addr().String()})
		p, err := peer.New(peer.Config{
			Identity: peer.Identity{Node: id, Cluster: 1, Incarnation: 1, Name: id.String(), Address: ln.Addr().String()},
			Secret:   peer.NewSecret("the cookie of a benchmark"), Metrics: metrics.New(), Logger: slog.New(slog.DiscardHandler),
			Dial: func(ctx context.Context, address string) (net.Conn, error) {
				return new(net.Dialer).DialContext(ctx, "tcp", address)
			},
			OnLink: func(message.NodeID, bool) {
				select {
				case up <- struct{}{}:
				default: // on a busy machine links go down and up again
				}
			},
			HandshakeTimeout: time.Minute,
		})
		if err != nil {
			b.Fatal(err)
		}
		w := newWorld(b, func(c *testConfig) { c.Self, c.Links = id, p })
		for i := range crossingClients {
			client := clientID(fmt.Sprint(i))
			w.meta.sessions[client] = &state.Session{ID: client, Owner: id}
		}
		r := w.Router
		p.SetReceiver(r)
		ran := make(chan error, 1)
		go func() { ran <- p.Run(context.Background(), ln) }()
		b.Cleanup(func() {
			p.Close()
			<-ran
			r.Close()
		})
		routers[id], ports[id] = r, p
	}
	for _, p := range ports {
		p.SetMembers(members)
	}
	<-up
	<-up
	return routers
}

// processTime returns the CPU time of this process.
func processTime(b *testing.B) time.Duration {
	var u syscall.Rusage
	if err := syscall.Getrusage(syscall.RUSAGE_SELF, &u); err != nil {
		b.Fatal(err)
	}
	return time.Duration(u.Utime.Nano() + u.Stime.Nano())
}

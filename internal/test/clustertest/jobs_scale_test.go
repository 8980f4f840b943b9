package clustertest_test

import (
	"cmp"
	"errors"
	"flag"
	"fmt"
	"io"
	"net"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/mqadmin/mqadmin/internal/mqtt/packet"
	"github.com/mqadmin/mqadmin/internal/test/clustertest"
	"github.com/mqadmin/mqadmin/internal/test/kit/mqtttest"
)

var jobsAtScale = flag.Bool("jobs-at-scale", false, "delete 50,000 sessions, and rebalance 9,000 clients")

// roundRobin is a proxy that forwards each connection to the next node. Its clients connect through
// pipes in memory, because three sockets for each client would exceed the usual limit of open files.
type roundRobin struct {
	nodes []*clustertest.Node
	next  atomic.Uint32
}

func (r *roundRobin) dial(p *packet.Connect) (*mqtttest.Conn, error) {
	server, err := net.Dial("tcp", r.nodes[int(r.next.Add(1))%len(r.nodes)].MQTT)
	if err != nil {
		return nil, err
	}
	forward := func(to, from net.Conn) {
		io.CopyBuffer(struct{ io.Writer }{to}, struct{ io.Reader }{from}, make([]byte, 512))
		to.Close()
	}
	client, front := net.Pipe()
	go forward(server, front)
	go forward(front, server)
	conn := mqtttest.New(client, p.Version)
	_, err = conn.Connect(p)
	return conn, err
}

// TestRebalance starts with all clients on one node. They reconnect through a round-robin proxy, or follow the redirect.
func TestRebalance(t *testing.T) {
	t.Parallel()
	skipShort(t)
	total := 90
	if *jobsAtScale {
		total = 9000
	}
	nodes := startCluster(t, 3, "listener.max_connections = 20000")
	proxy := &roundRobin{nodes: nodes}
	for _, redirect := range []bool{false, true} {
		if redirect {
			total = 30
		}
		moves, conns := make([]atomic.Int32, total), make([]atomic.Pointer[mqtttest.Conn], total)
		var isOver atomic.Bool
		var connecting errgroup.Group
		connecting.SetLimit(100)
		for i := range total {
			connecting.Go(func() error {
				hello := &packet.Connect{Version: packet.V5, ClientID: fmt.Sprint("c", i), CleanStart: true}
				conn, _, err := mqtttest.Join(t.Context(), nodes[0].MQTT, hello)
				go func(err error) {
					for err == nil {
						conns[i].Store(conn)
						last, _ := conn.Receive()
						io.Copy(io.Discard, conn) // ends when the broker closes the connection
						if conn.Close(); isOver.Load() {
							return
						}
						moves[i].Add(1)
						if redirect && last != nil {
							conn, _, err = mqtttest.Join(t.Context(), last.(*packet.Disconnect).ServerReference, hello)
						} else {
							conn, err = proxy.dial(hello)
						}
					}
				}(err)
				return err
			})
		}
		if err := connecting.Wait(); err != nil {
			t.Fatal(err)
		}
		line := "cluster rebalance"
		if redirect {
			line += fmt.Sprintf(" --redirect %s=%s,%s=%s", nodes[1].Name, nodes[1].MQTT, nodes[2].Name, nodes[2].MQTT)
		}
		begin := time.Now()
		expectJob(t, nodes[1], line, 0, "Disconnected")
		took, most, counts := time.Since(begin), int32(0), map[string]int{}
		sessions, _ := nodes[0].Sessions(t.Context())
		for _, s := range sessions {
			counts[s.Node]++
		}
		for i := range moves {
			most = max(most, moves[i].Load())
		}
		t.Logf("redirect %v: %v after %v; no client moved more than %d times", redirect, counts, took, most)
		for _, n := range nodes {
			if off := counts[n.Name] - total/3; max(off, -off) > total/30 || most > 1 {
				t.Errorf("%s is %d clients off even", n.Name, off)
			}
		}
		expectJob(t, nodes[0], line, 0, "Nothing changed")
		isOver.Store(true)
		for i := range conns {
			conns[i].Load().Close()
		}
		await(t, func() error {
			if left, err := nodes[0].Sessions(t.Context()); err != nil || len(left) > 0 {
				return errors.Join(fmt.Errorf("%d sessions are left", len(left)), err)
			}
			return nil
		})
	}
}

// latencySample is one message: when it was sent, counted from the start of the measurement, and how long it took.
type latencySample struct{ at, took time.Duration }

// latencies are the samples of one measurement, in the order of time.
type latencies []latencySample

func (l latencies) percentile(p int) time.Duration {
	sorted := slices.SortedFunc(slices.Values(l), func(a, b latencySample) int { return cmp.Compare(a.took, b.took) })
	return sorted[len(sorted)*p/100].took
}

// logSlow shows when the samples above limit were taken. A scan shows up in the first second, a garbage collection as
// one high count, and periodic work as times at regular intervals.
func (l latencies) logSlow(t *testing.T, limit time.Duration) {
	t.Helper()
	end := l[len(l)-1].at
	perSecond, total := make([]int, end/time.Second+1), 0
	var middle []string
	for _, s := range l {
		if s.took <= limit {
			continue
		}
		perSecond[s.at/time.Second]++
		total++
		if (s.at - end/2).Abs() < time.Second/2 {
			middle = append(middle, fmt.Sprintf("%v:%v", s.at.Round(time.Millisecond), s.took.Round(10*time.Microsecond)))
		}
	}
	t.Logf("median %v, p99 %v; %d of %d samples took more than %v", l.percentile(50), l.percentile(99), total, len(l), limit)
	t.Logf("slow samples in each second: %v", perSecond)
	t.Logf("slow samples in the middle second (time:latency): %v", middle)
}

// measureLatencies samples the time that a message takes from one client to another while fn runs.
func measureLatencies(t *testing.T, n *clustertest.Node, fn func()) latencies {
	var ends [2]*mqtttest.Conn
	for i := range ends {
		var err error
		hello := &packet.Connect{Version: packet.V311, ClientID: fmt.Sprint("probe", i), CleanStart: true}
		if ends[i], _, err = mqtttest.Join(t.Context(), n.MQTT, hello); err != nil {
			t.Fatal(err)
		}
		defer ends[i].Close()
	}
	if err := ends[1].Subscribe("p", 0); err != nil {
		t.Fatal(err)
	}
	var samples latencies
	begin := time.Now()
	var isOver atomic.Bool
	var wg sync.WaitGroup
	wg.Go(func() {
		for publish := []byte{0x30, 4, 0, 1, 'p', 'x'}; !isOver.Load(); time.Sleep(2 * time.Millisecond) {
			sent := time.Now()
			ends[0].Write(publish)
			if _, err := io.ReadFull(ends[1], publish); err != nil {
				return
			}
			samples = append(samples, latencySample{at: sent.Sub(begin), took: time.Since(sent)})
		}
	})
	fn()
	isOver.Store(true)
	wg.Wait()
	return samples
}

func TestDeleteManySessions(t *testing.T) {
	if !*jobsAtScale {
		t.Skip("needs -jobs-at-scale")
	}
	n := startCluster(t, 1)[0]
	var g errgroup.Group
	g.SetLimit(200)
	for i := range 100_000 {
		g.Go(func() error {
			hello := &packet.Connect{Version: packet.V311, ClientID: fmt.Sprint("s", i), Username: fmt.Sprint("u", i%2), HasUsername: true}
			conn, _, err := mqtttest.Join(t.Context(), n.MQTT, hello)
			if err == nil {
				conn.Conn.(*net.TCPConn).SetLinger(0) // TIME_WAIT would use up the ports
				conn.Close()
			}
			return err
		})
	}
	if err := g.Wait(); err != nil {
		t.Fatal(err)
	}
	await(t, func() error {
		if r := n.Admin(t.Context(), "session", "delete", "--offline-for", "2s", "--dry-run"); !strings.Contains(r.Stdout, "100000 sessions") {
			return fmt.Errorf("%+v", r)
		}
		return nil
	})
	before := measureLatencies(t, n, func() { time.Sleep(10 * time.Second) })
	during := measureLatencies(t, n, func() {
		begin := time.Now()
		expectJob(t, n, "session delete user=u1", 0, "Deleted 50000 sessions")
		logTime(t, "deleting 50,000 sessions", time.Since(begin), 30*time.Second)
	})
	limit := 2 * before.percentile(99)
	before.logSlow(t, limit)
	during.logSlow(t, limit)
	logTime(t, fmt.Sprintf("p99 latency (%v before)", before.percentile(99)), during.percentile(99), limit)
	expectJob(t, n, "session delete --offline-for 1ms --dry-run", 0, "50000 sessions")
}

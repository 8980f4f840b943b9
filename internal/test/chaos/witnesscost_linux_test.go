package chaos

import (
	"bytes"
	"context"
	"fmt"
	"maps"
	"net"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/mqtt/packet"
	"github.com/mqadmin/mqadmin/internal/test/clustertest"
)

const witnessRoundTrip = 100 * time.Millisecond

// TestWitnessCost compares the pair with and without a distant witness, and then watches the witness while a backlog grows.
func TestWitnessCost(t *testing.T) {
	if !enterWitnessLab(t) {
		return
	}
	ctx, l := t.Context(), witnessLab{&lab{}}
	var configs []clustertest.Config
	for _, role := range []string{"data", "data", "witness"} {
		configs = append(configs, l.addHost(t, clustertest.Bin(), []string{"cluster.role = " + role}))
	}
	for i, c := range configs {
		configs[i].Settings = append(configs[i].Settings, "cluster.announced_address = "+startDistanceRelay(t, c.Cluster, l.hosts[2].address))
	}
	l.ring = formRing(ctx, t, chooseSeed(t), configs[:2])
	plain := l.measureSteps(ctx)
	l.addNode(configs[2])
	l.whole(ctx)
	witnessed := l.measureSteps(ctx)
	for _, step := range slices.Sorted(maps.Keys(plain)) {
		t.Logf("%s: median of %v in the pair, and %v with a witness %v away", step, plain[step], witnessed[step], witnessRoundTrip)
		if witnessed[step] > plain[step]+witnessRoundTrip/2 {
			t.Errorf("%s waits for the witness", step)
		}
	}

	const jobs, jobBytes = 20_000, 10_000
	before := l.sumCounter(ctx, "vm_memory_total", l.nodes[2])
	l.storeBacklog(ctx, l.nodes[0], jobs, jobBytes)
	after := l.sumCounter(ctx, "vm_memory_total", l.nodes[2])
	t.Logf("the witness uses %d MB before a backlog of %d MB, and %d MB with it", before/1e6, int(jobs*jobBytes/1e6), after/1e6)
	if before == 0 || after-before > jobs*jobBytes/20 {
		t.Error("the memory of the witness is unknown, or grows with the backlog")
	}
}

// measureSteps returns the median times of a durable client that keeps changing nodes.
func (l witnessLab) measureSteps(ctx context.Context) map[string]time.Duration {
	f := l.declareJobs(ctx)
	worker, arrived := f.subscriber(ctx, l.nodes[1]), make(chan struct{}, 1)
	worker.progress = func() { arrived <- struct{}{} }
	f.begin(ctx)
	defer f.end(ctx)
	times := map[string][]time.Duration{}
	for i := range 100 {
		began := time.Now()
		record := func(step string) { times[step], began = append(times[step], time.Since(began)), time.Now() }
		c, _, err := l.h.tryDial(ctx, l.nodes[i%2].MQTT, f.name+"-mover", packet.V311)
		l.must(err)
		record("CONNECT")
		exchange := func(p packet.Packet) {
			l.must(c.send(p))
			_, err := c.recv()
			l.must(err)
		}
		exchange(&packet.Subscribe{PacketID: 1, Subscriptions: []message.Subscription{{Filter: fmt.Sprint("unused/", i), QoS: 1}}})
		record("SUBSCRIBE")
		exchange(&packet.Publish{PacketID: 2, QoS: 1, Topic: "state", Payload: []byte("on"), Retain: true})
		record("retained PUBLISH")
		exchange(&packet.Publish{PacketID: 3, QoS: 2, Topic: f.root + "/job"})
		exchange(ack(packet.TypePubrel, 3))
		<-arrived
		record("job")
		c.nc.Close()
	}
	medians := map[string]time.Duration{}
	for step, list := range times {
		slices.Sort(list)
		medians[step] = list[len(list)/2].Round(10 * time.Microsecond)
	}
	return medians
}

// startDistanceRelay returns an address on the bridge that leads to a cluster port. It delays the connections from and to one host,
// because many kernels lack netem.
func startDistanceRelay(t *testing.T, target, distantHost string) string {
	ln, err := net.Listen("tcp", "192.168.100.1:0")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { ln.Close() })
	go func() {
		for peer, err := ln.Accept(); err == nil; peer, err = ln.Accept() {
			var delay time.Duration
			if strings.HasPrefix(target, distantHost+":") || strings.HasPrefix(peer.RemoteAddr().String(), distantHost+":") {
				delay = witnessRoundTrip / 2
			}
			node, err := net.Dial("tcp", target)
			if err != nil {
				peer.Close()
				continue
			}
			go copyDelayed(node, peer, delay)
			go copyDelayed(peer, node, delay)
		}
	}()
	return ln.Addr().String()
}

// copyDelayed keeps reading while earlier data waits, so the delays do not add up.
func copyDelayed(to, from net.Conn, delay time.Duration) {
	type segment struct {
		data []byte
		due  time.Time
	}
	line := make(chan segment, 1024)
	defer close(line)
	go func() {
		defer to.Close()
		for s := range line {
			time.Sleep(time.Until(s.due))
			to.Write(s.data) // after an error, the other direction ends the connection
		}
	}()
	buf := make([]byte, 64<<10)
	for n, err := from.Read(buf); err == nil; n, err = from.Read(buf) {
		line <- segment{bytes.Clone(buf[:n]), time.Now().Add(delay)}
	}
}

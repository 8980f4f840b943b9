package chaos

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/mqtt/packet"
	"github.com/mqadmin/mqadmin/internal/test/clustertest"
)

// filters are the kinds of subscriptions that are measured, each new, and with
// a topic that matches it alone.
func filters() []struct{ name, filter, topic string } {
	return []struct{ name, filter, topic string }{
		{"plain", "reach/plain/%s", "reach/plain/%s"},
		{"wildcard", "reach/wild/%s/+/#", "reach/wild/%s/a/b"},
		{"shared", "$share/g/reach/shared/%s", "reach/shared/%s"},
	}
}

// reached is a row of the second table.
type reached struct{ subscribed, missed int }

func reachTable(results map[string]reached) table {
	b := table{name: "reach", columns: []string{"filter, cluster", "attempts", "missed"}}
	for _, load := range []string{"idle", "under load"} {
		for _, f := range filters() {
			name := f.name + ", " + load
			b.rows = append(b.rows, []string{name, fmt.Sprint(results[name].subscribed), fmt.Sprint(results[name].missed)})
		}
	}
	return b
}

// TestSubscribedMeansReached subscribes on one node and, once SUBACK is there,
// publishes on another at once.
func TestSubscribedMeansReached(t *testing.T) {
	t.Parallel()
	skipRace(t)
	ctx, cancel := context.WithTimeout(t.Context(), 4*patience+time.Duration(*subscribes)*60*time.Millisecond)
	defer cancel()
	r := newRing(ctx, t, rand.Uint64(), 3)
	results := map[string]reached{}
	each := (*subscribes + len(r.nodes) - 1) / len(r.nodes)
	measure := func(load string) {
		for _, f := range filters() {
			var missed atomic.Int64
			var wg sync.WaitGroup
			for i, a := range r.nodes {
				b := r.nodes[(i+1)%len(r.nodes)]
				wg.Go(func() {
					n, err := r.reach(ctx, a, b, f.filter, f.topic, fmt.Sprint(load, i), each)
					missed.Add(int64(n))
					if err != nil {
						t.Errorf("%s, %s, from %s to %s: %v", f.name, load, b.Name, a.Name, err)
					}
				})
			}
			wg.Wait()
			results[f.name+", "+load] = reached{each * len(r.nodes), int(missed.Load())}
			if n := missed.Load(); n > 0 {
				t.Errorf("%s, %s: %d of %d messages were missed", f.name, load, n, each*len(r.nodes))
			}
		}
	}
	measure("idle")
	f := r.traffic(false)
	for _, n := range r.nodes {
		f.publishers(n)
		f.subscriber(ctx, n)
	}
	f.begin(ctx)
	f.beat.wait(ctx, 100)
	measure("under load")
	if o := f.end(ctx); o.Wrong != "" {
		t.Errorf("the load: %+v", o)
	}
	reachTable(results).write(t)
}

// missedAfter is how long a message may take, twice, before it counts as missed:
// one timer may run out because the machine stood still.
const missedAfter = 10 * time.Second

// arrives returns the next packet, nil if none comes in time.
func (c *conn) arrives() (p packet.Packet, err error) {
	defer c.nc.SetReadDeadline(time.Time{})
	for range 2 {
		if err := c.nc.SetReadDeadline(time.Now().Add(missedAfter)); err != nil {
			return nil, err
		}
		if p, err = c.recv(); !errors.Is(err, os.ErrDeadlineExceeded) {
			return p, err
		}
	}
	return nil, nil
}

// reach subscribes n times on a and publishes on b. It returns how many
// messages did not come.
func (r *ring) reach(ctx context.Context, a, b *clustertest.Node, filter, topic, name string, n int) (missed int, err error) {
	var conns [2]*conn
	for i, node := range []*clustertest.Node{a, b} {
		c, _, err := r.h.connect(ctx, node.MQTT, &packet.Connect{
			Version: packet.V5, ClientID: fmt.Sprint("reach-", name, "-", i), CleanStart: true, ReceiveMaximum: 20,
		})
		if err != nil {
			return 0, err
		}
		defer c.nc.Close()
		conns[i] = c
	}
	sub, pub := conns[0], conns[1]
	for i := range n {
		id := fmt.Sprintf("%s-%d", name, i)
		if err := sub.send(&packet.Subscribe{PacketID: 1, Subscriptions: []message.Subscription{{Filter: fmt.Sprintf(filter, id)}}}); err != nil {
			return missed, err
		}
		p, err := sub.recv()
		if s, ok := p.(*packet.Suback); err != nil || !ok || s.Reasons[0].Failed() {
			return missed, fmt.Errorf("SUBACK %+v: %w", p, err)
		}
		if err := pub.send(&packet.Publish{Topic: fmt.Sprintf(topic, id), Payload: []byte(id)}); err != nil {
			return missed, err
		}
		p, err = sub.arrives()
		if p == nil && err == nil {
			missed++
			continue
		}
		if m, ok := p.(*packet.Publish); err != nil || !ok || string(m.Payload) != id {
			return missed, fmt.Errorf("got %+v for %s: %w", p, id, err)
		}
	}
	return missed, nil
}

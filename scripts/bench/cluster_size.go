package main

import (
	"bytes"
	"context"
	"encoding/binary"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/mqadmin/mqadmin/internal/mqtt/loadgen"
	"github.com/mqadmin/mqadmin/internal/mqtt/packet"
	"github.com/mqadmin/mqadmin/internal/test/clustertest"
)

// filtersEach is the number of subscriptions of each durable session; of all
// filters two fifths are distinct.
const filtersEach = 10

// snapshots counts running and finished snapshots by a node's log.
type snapshots struct{ running, seen atomic.Int64 }

func (s *snapshots) Write(lines []byte) (int, error) {
	begun, ended := bytes.Count(lines, []byte("starting snapshot up to")), bytes.Count(lines, []byte("snapshot complete up to"))
	s.seen.Add(int64(begun))
	s.running.Add(int64(begun - ended))
	return len(lines), nil
}

// ended waits until no node writes one, which takes memory.
func (s *snapshots) ended(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, clusterTime)
	defer cancel()
	return clustertest.Await(ctx, func() error {
		if n := s.running.Load(); n > 0 {
			return fmt.Errorf("%d nodes write a snapshot", n)
		}
		return nil
	})
}

// large fills a cluster with durable sessions, restarts a node, and moves a
// session with a long queue.
func (c *Cluster) large(ctx context.Context) error {
	var snaps snapshots
	c.output = &snaps
	nodes, stop, err := c.start(ctx, 3)
	c.output = nil
	if err != nil {
		return err
	}
	defer stop()
	size := fmt.Sprintf("%d subscriptions of %d durable sessions", c.Sizes.Sessions*filtersEach, c.Sizes.Sessions)
	begin := time.Now()
	quiet, busy, err := c.fill(ctx, nodes, &snaps, 0, c.Sizes.Sessions)
	if err != nil {
		return err
	}
	c.note("make "+size, time.Since(begin).Round(time.Millisecond).String())
	if n := snaps.seen.Load(); n > 0 {
		c.atMost(fmt.Sprintf("SUBACK p99 during %d snapshots, of that without", n), float64(busy.Quantile(0.99))/float64(quiet.Quantile(0.99)), 2, "%.2f ×")
	} else {
		c.note("SUBACK p99 during a snapshot", "no snapshot was due")
	}
	if err := snaps.ended(ctx); err != nil {
		return err
	}
	if err := c.memory(ctx, "a node with "+size, nodes...); err != nil {
		return err
	}
	if err := c.restart(ctx, nodes, size); err != nil {
		return err
	}
	return c.takeover(ctx, nodes[0], nodes[1])
}

// fill makes the sessions with numbers from first to below end. The histograms have
// the SUBACKs of times without and with a snapshot on some node.
func (c *Cluster) fill(ctx context.Context, nodes []*clustertest.Node, snaps *snapshots, first, end int) (quiet, busy *loadgen.Histogram, err error) {
	quiet, busy = new(loadgen.Histogram), new(loadgen.Histogram)
	var mu sync.Mutex
	err = parallel(ctx, 48, end-first, func(i int) error {
		i += first
		conn, err := dial(ctx, login{Address: nodes[i%len(nodes)].MQTT, Version: packet.V5, ID: fmt.Sprintf("bench-durable-%d", i), Durable: true})
		if err != nil {
			return err
		}
		defer conn.Abort()
		filters := make([]string, filtersEach)
		for k := range filters {
			filters[k] = fmt.Sprintf("bench/large/%d/+/value", (i*filtersEach+k)%(c.Sizes.Sessions*4))
		}
		before := snaps.running.Load()
		begin := time.Now()
		if err := conn.Subscribe(1, filters...); err != nil {
			return err
		}
		mu.Lock()
		defer mu.Unlock()
		if before+snaps.running.Load() > 0 {
			busy.Add(time.Since(begin))
		} else {
			quiet.Add(time.Since(begin))
		}
		return nil
	})
	return quiet, busy, err
}

// memory records the memory of the largest node at rest, and the highest value before.
func (c *Cluster) memory(ctx context.Context, what string, nodes ...*clustertest.Node) error {
	var group errgroup.Group
	settled, most := make([]int64, len(nodes)), make([]int64, len(nodes))
	for i, n := range nodes {
		group.Go(func() (err error) {
			if settled[i], err = settledBytes(ctx, n.PID()); err == nil {
				most[i], err = highWaterBytes(n.PID())
			}
			return err
		})
	}
	if err := group.Wait(); err != nil {
		return err
	}
	c.atMost("memory of "+what, float64(slices.Max(settled))/(1<<20), 600, "%.0f MiB")
	c.note("most that it had until then", fmt.Sprintf("%.0f MiB", float64(slices.Max(most))/(1<<20)))
	return nil
}

// restart stops a node that does not lead and starts it again.
func (c *Cluster) restart(ctx context.Context, nodes []*clustertest.Node, size string) error {
	_, rest, err := leader(ctx, nodes)
	if err != nil {
		return err
	}
	n := rest[0]
	if err := n.Stop(clusterTime); err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, growthTime)
	defer cancel()
	begin := time.Now()
	if err := n.Start(ctx); err != nil {
		return err
	}
	c.atMost("restart of a node with "+size, time.Since(begin).Seconds(), 2, "%.2f s")
	if err := complete(ctx, nodes); err != nil {
		return err
	}
	return c.memory(ctx, "that node after the restart", n)
}

// takeover queues messages for a durable session on one node and lets its
// client come to the other.
func (c *Cluster) takeover(ctx context.Context, from, to *clustertest.Node) error {
	l := login{Address: from.MQTT, Version: packet.V5, ID: "bench-mover", Durable: true, Filter: "bench/mover", QoS: 1, Buffer: 64 << 10}
	mover, err := dial(ctx, l)
	if err != nil {
		return err
	}
	mover.Abort()
	if err := c.queue(ctx, from, l.Filter); err != nil {
		return err
	}
	l.Address, l.Filter = to.MQTT, ""
	begin := time.Now()
	if mover, err = dial(ctx, l); err != nil {
		return err
	}
	defer mover.Abort()
	mover.SetDeadline(time.Now().Add(clusterTime))
	for i := range c.Sizes.Queued {
		got, pid, err := mover.message()
		if err != nil {
			return fmt.Errorf("message %d of a queue that moves: %w", i, err)
		}
		if n := binary.BigEndian.Uint64(got); n != uint64(i) {
			return fmt.Errorf("%w: message %d came instead of %d", loadgen.ErrMisbehaved, n, i)
		}
		if _, err := mover.Write(loadgen.AppendAck(nil, packet.TypePuback, pid)); err != nil {
			return err
		}
	}
	c.atMost(fmt.Sprintf("takeover of a session with %d queued messages, in order", c.Sizes.Queued), time.Since(begin).Seconds(), 1, "%.2f s")
	return nil
}

// queue publishes numbered messages; all are acknowledged when it returns.
func (c *Cluster) queue(ctx context.Context, n *clustertest.Node, topic string) error {
	conn, err := dial(ctx, login{Address: n.MQTT, Version: packet.V5, ID: "bench-queue", Buffer: 16 << 10})
	if err != nil {
		return err
	}
	defer conn.Abort()
	conn.SetDeadline(time.Now().Add(clusterTime))
	const window = 500
	for sent := 0; sent < c.Sizes.Queued; {
		var b []byte
		some := min(window, c.Sizes.Queued-sent)
		for range some {
			payload := binary.BigEndian.AppendUint64(nil, uint64(sent))
			payload = append(payload, make([]byte, Payload-len(payload))...)
			b = packet.Append(b, packet.V5, &packet.Publish{Topic: topic, QoS: 1, PacketID: uint16(sent%65535 + 1), Payload: payload})
			sent++
		}
		if err := conn.publishBatch(b, some); err != nil {
			return err
		}
	}
	return nil
}

// growth measures how the costs grow with the nodes, and on three of them with the
// subscriptions.
func (c *Cluster) growth(ctx context.Context) error {
	for _, n := range c.Sizes.Nodes {
		nodes, stop, err := c.start(ctx, n)
		if err == nil {
			err = c.costs(ctx, fmt.Sprintf("%d nodes", n), nodes)
			stop()
		}
		if err != nil {
			return fmt.Errorf("%d nodes: %w", n, err)
		}
	}
	nodes, stop, err := c.start(ctx, 3)
	if err != nil {
		return err
	}
	defer stop()
	made := 0
	for _, part := range []int{100, 10, 1} {
		sessions := c.Sizes.Sessions / part
		what := fmt.Sprintf("3 nodes, %d subscriptions", sessions*filtersEach)
		if _, _, err := c.fill(ctx, nodes, new(snapshots), made, sessions); err != nil {
			return fmt.Errorf("%s: %w", what, err)
		}
		made = sessions
		if err := c.costs(ctx, what, nodes); err != nil {
			return fmt.Errorf("%s: %w", what, err)
		}
	}
	return nil
}

// costs records the CPU of an idle cluster, of a SUBSCRIBE, and of messages.
func (c *Cluster) costs(ctx context.Context, what string, nodes []*clustertest.Node) error {
	if _, err := settledBytes(ctx, nodes[0].PID()); err != nil {
		return err
	}
	idle := Spec{PID: nodes[0].PID()}
	for _, o := range nodes[1:] {
		idle.Also = append(idle.Also, o.PID())
	}
	before, err := idle.cpu()
	if err != nil {
		return err
	}
	begin := time.Now()
	select {
	case <-time.After(c.Sizes.Measure):
	case <-ctx.Done():
		return ctx.Err()
	}
	after, err := idle.cpu()
	if err != nil {
		return err
	}
	share := (after - before) / time.Since(begin).Seconds()
	h, err := oneByOne(ctx, nodes, 60)
	if err != nil {
		return err
	}
	s := Spec{
		Kind: Flow, Shape: Pair, Version: packet.V5, QoS: 1, Publishers: 10, Subscribers: 10, Window: 100, Warmup: c.Sizes.Warmup, Measure: c.Sizes.Measure,
		Patience: 5 * time.Second, Address: nodes[len(nodes)-1].MQTT, PublishAt: nodes[0].MQTT, PID: idle.PID, Also: idle.Also,
	}
	r, err := Run(ctx, s)
	if err != nil {
		return err
	}
	c.note(what+": idle, SUBACK p50, pair QoS 1 from first to last", fmt.Sprintf("%.1f %% CPU, %.2f ms, %.2f s/100k",
		100*share, millis(h.Quantile(0.5)), r.PerUnits()))
	return nil
}

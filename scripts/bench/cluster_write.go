package main

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"sync"
	"sync/atomic"
	"time"

	"github.com/mqadmin/mqadmin/internal/mqtt/loadgen"
	"github.com/mqadmin/mqadmin/internal/mqtt/packet"
	"github.com/mqadmin/mqadmin/internal/test/clustertest"
)

// subacks measures how long one SUBSCRIBE takes while nothing else happens.
func (c *Cluster) subacks(ctx context.Context) error {
	nodes, stop, err := c.start(ctx, 3)
	if err != nil {
		return err
	}
	defer stop()
	sync, err := fsync(c.Dir)
	if err != nil {
		return err
	}
	c.note("fsync of this disk, p50", fmt.Sprintf("%.2f ms", millis(sync)))
	idle, err := oneByOne(ctx, nodes, 200)
	if err != nil {
		return err
	}
	c.atMost("SUBSCRIBE → SUBACK idle, p50 (3 fsyncs and 2 ms)", millis(idle.Quantile(0.5)), 3*millis(sync)+2, "%.2f ms")
	return nil
}

// subscribes measures SUBSCRIBEs that the cluster has to agree on.
func (c *Cluster) subscribes(ctx context.Context) error {
	nodes, stop, err := c.start(ctx, 3)
	if err != nil {
		return err
	}
	defer stop()
	pings, err := manyPings(ctx, nodes, c.Sizes.Rate)
	if err != nil {
		return err
	}
	c.note("PINGREQs per second, 256 connections on 3 nodes, each waits for PINGRESP", fmt.Sprintf("%.0f", pings))
	for _, s := range []struct {
		window int
		what   string
	}{
		{1, "each waits for SUBACK"},
		{subscribeWindow, fmt.Sprintf("%d under way on each", subscribeWindow)},
	} {
		perSecond, err := c.costing("SUBSCRIBE", nodes, func() (float64, error) {
			return manySubscribes(ctx, nodes, s.window, c.Sizes.Rate)
		})
		if err != nil {
			return err
		}
		c.atLeast("SUBSCRIBEs per second, 256 connections on 3 nodes, "+s.what, perSecond, 30_000, "%.0f")
	}
	return nil
}

// connects measures connections, which the cluster has to agree on.
func (c *Cluster) connects(ctx context.Context) error {
	nodes, stop, err := c.start(ctx, 3)
	if err != nil {
		return err
	}
	defer stop()
	perSecond, err := c.costing("connect", nodes, func() (float64, error) { return manyConnects(ctx, nodes, c.Sizes.Rate) })
	if err != nil {
		return err
	}
	c.atLeast("connects per second on 3 nodes, clean sessions", perSecond, 5000, "%.0f")
	return nil
}

// costing runs a measurement of operations per second and notes the CPU time
// that the brokers needed for one.
func (c *Cluster) costing(what string, nodes []*clustertest.Node, measure func() (float64, error)) (perSecond float64, err error) {
	before, err := cpuOfAll(nodes)
	if err != nil {
		return 0, err
	}
	begin := time.Now()
	if perSecond, err = measure(); err != nil {
		return 0, err
	}
	took := time.Since(begin).Seconds()
	after, err := cpuOfAll(nodes)
	if err != nil {
		return 0, err
	}
	c.note("CPU of all brokers for one "+what, fmt.Sprintf("%.0f µs", 1e6*(after-before)/(perSecond*took)))
	return perSecond, nil
}

// cpuOfAll is the CPU time of the nodes in seconds.
func cpuOfAll(nodes []*clustertest.Node) (sum float64, err error) {
	for _, n := range nodes {
		s, err := cpuSeconds(n.PID())
		if err != nil {
			return 0, err
		}
		sum += s
	}
	return sum, nil
}

// fsync is the median time to append and sync 4 KiB in dir.
func fsync(dir string) (time.Duration, error) {
	f, err := os.Create(filepath.Join(dir, "fsync"))
	if err != nil {
		return 0, err
	}
	defer f.Close()
	var h loadgen.Histogram
	for range 100 {
		begin := time.Now()
		if _, err := f.Write(make([]byte, 4<<10)); err != nil {
			return 0, err
		}
		if err := f.Sync(); err != nil {
			return 0, err
		}
		h.Add(time.Since(begin))
	}
	return h.Quantile(0.5), nil
}

// oneByOne subscribes n times, one after the other, on all nodes in turn.
func oneByOne(ctx context.Context, nodes []*clustertest.Node, n int) (*loadgen.Histogram, error) {
	var h loadgen.Histogram
	for i, node := range nodes {
		conn, err := dial(ctx, login{Address: node.MQTT, Version: packet.V5, ID: fmt.Sprintf("bench-suback-%d", i)})
		if err != nil {
			return nil, err
		}
		defer conn.Abort()
		for k := range n / len(nodes) {
			begin := time.Now()
			if err := conn.Subscribe(1, fmt.Sprintf("bench/idle/%d/%d", i, k)); err != nil {
				return nil, err
			}
			h.Add(time.Since(begin))
		}
	}
	return &h, nil
}

// each runs fn for connections 0 to n-1, each in its own goroutine, until d has
// passed or one fails; fn returns after one operation. It returns the
// operations per second.
func each(ctx context.Context, n int, d time.Duration, fn func(i, k int) error) (float64, error) {
	var (
		wg    sync.WaitGroup
		count atomic.Int64
		first atomic.Pointer[error]
	)
	begin := time.Now()
	for i := range n {
		wg.Go(func() {
			for k := 0; time.Since(begin) < d && ctx.Err() == nil && first.Load() == nil; k++ {
				if err := fn(i, k); err != nil {
					first.CompareAndSwap(nil, &err)
					return
				}
				count.Add(1)
			}
		})
	}
	wg.Wait()
	if err := first.Load(); err != nil {
		return 0, *err
	}
	return float64(count.Load()) / time.Since(begin).Seconds(), ctx.Err()
}

// subscribeWindow is the number of unanswered SUBSCRIBEs of a client that does not wait in between,
// as most do not when they connect.
const subscribeWindow = 16

// manySubscribes counts SUBSCRIBEs with a new filter each, of which each connection
// sends as many as window at once.
func manySubscribes(ctx context.Context, nodes []*clustertest.Node, window int, d time.Duration) (float64, error) {
	rounds, err := exchanges(ctx, nodes, d, func(c *connection, i, k int) error {
		return c.subscribeEach(1, window, func(w int) string { return fmt.Sprintf("bench/many/%d/%d/%d/%d", window, i, k, w) })
	})
	return rounds * float64(window), err
}

// manyPings counts PINGREQs: the rate of clients that wait for each answer, if the answer costs
// nothing.
func manyPings(ctx context.Context, nodes []*clustertest.Node, d time.Duration) (float64, error) {
	ping := packet.Append(nil, packet.V5, &packet.Pingreq{})
	return exchanges(ctx, nodes, d, func(c *connection, _, _ int) error {
		if _, err := c.Write(ping); err != nil {
			return err
		}
		_, err := c.Expect(packet.TypePingresp)
		return err
	})
}

// exchanges counts how often one of 256 connections sends something and is answered;
// exchange does that for the kth time on connection i.
func exchanges(ctx context.Context, nodes []*clustertest.Node, d time.Duration, exchange func(c *connection, i, k int) error) (float64, error) {
	conns := make([]*connection, 256)
	defer func() {
		for _, c := range conns {
			if c != nil {
				c.Abort()
			}
		}
	}()
	for i := range conns {
		var err error
		conns[i], err = dial(ctx, login{Address: nodes[i%len(nodes)].MQTT, Version: packet.V5, ID: fmt.Sprintf("bench-many-%d", i)})
		if err != nil {
			return 0, err
		}
	}
	return each(ctx, len(conns), d, func(i, k int) error { return exchange(conns[i], i, k) })
}

// connecting is how many clients connect at the same time.
const connecting = 256

// manyConnects counts connections of clean sessions, each with an id of its own.
func manyConnects(ctx context.Context, nodes []*clustertest.Node, d time.Duration) (float64, error) {
	return each(ctx, connecting, d, func(i, k int) error {
		c, err := dial(ctx, login{Address: nodes[(i+k)%len(nodes)].MQTT, Version: packet.V5, ID: fmt.Sprintf("bench-connect-%d-%d", i, k)})
		if err == nil {
			c.Abort()
		}
		return err
	})
}

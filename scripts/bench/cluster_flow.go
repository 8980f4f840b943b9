package main

import (
	"context"
	"fmt"
	"time"

	"github.com/mqadmin/mqadmin/internal/mqtt/packet"
	"github.com/mqadmin/mqadmin/internal/test/clustertest"
)

// flows compares messages that cross from node to node with messages that stay
// on a single node, in the same rounds.
func (c *Cluster) flows(ctx context.Context) error {
	single, stopSingle, err := c.start(ctx, 1)
	if err != nil {
		return err
	}
	defer stopSingle()
	nodes, stop, err := c.start(ctx, 3)
	if err != nil {
		return err
	}
	defer stop()
	for round := range nodes { // memory that a process uses for the first time costs more than the messages in it
		if _, _, err := c.runBoth(ctx, single[0], nodes, Spec{Kind: Flow, Window: 100}, round); err != nil {
			return err
		}
	}
	for _, f := range []struct {
		qos    byte
		factor float64
	}{{0, 1.6}, {1, 1.8}} {
		ratio, err := c.compare(ctx, single[0], nodes, Spec{Kind: Flow, QoS: f.qos, Window: 100}, Result.PerUnits)
		if err != nil {
			return err
		}
		c.atMost(fmt.Sprintf("cross-node pair 10→10 QoS %d, CPU of both nodes, of one node's", f.qos), ratio[0], f.factor, "%.2f ×")
	}
	latency, err := c.compare(ctx, single[0], nodes, Spec{Kind: Rate, QoS: 1, Window: 100, Rate: 2000},
		func(r Result) float64 { return float64(r.P50) }, func(r Result) float64 { return float64(r.P99) })
	if err != nil {
		return err
	}
	c.atMost("cross-node 2,000 msg/s QoS 1, p50, of one node's", latency[0], 2, "%.2f ×")
	c.atMost("cross-node 2,000 msg/s QoS 1, p99, of one node's", latency[1], 3, "%.2f ×")
	return nil
}

// publishAcross puts the publishers on one node and the subscribers on another.
func (s *Spec) publishAcross(from, to *clustertest.Node) {
	s.Address, s.PublishAt, s.PID, s.Also = to.MQTT, from.MQTT, to.PID(), []int{from.PID()}
}

// short summarizes a run for a log line.
func (r Result) short() string {
	return fmt.Sprintf("%.3f CPU s/100k, %.0f per second, p50 %.3f ms, p99 %.3f ms", r.PerUnits(), float64(r.Units)/r.Seconds, millis(r.P50), millis(r.P99))
}

// compare returns the medians of the rounds' ratios between publishers on one
// node with subscribers on another, and both on the single one.
func (c *Cluster) compare(
	ctx context.Context, single *clustertest.Node, nodes []*clustertest.Node, s Spec, figures ...func(Result) float64,
) ([]float64, error) {
	ratios := make([][]float64, len(figures))
	name := fmt.Sprintf("%s QoS %d", s.Kind, s.QoS)
	for round := range c.Sizes.Rounds {
		a, b, err := c.runBoth(ctx, single, nodes, s, round)
		if err != nil {
			return nil, err
		}
		for i, fn := range figures {
			ratios[i] = append(ratios[i], fn(b)/fn(a))
		}
		fmt.Fprintf(c.Log, "  %s, one node: %s; across: %s\n", name, a.short(), b.short())
	}
	out := make([]float64, len(figures))
	for i := range ratios {
		out[i], _ = middleOf(ratios[i])
	}
	return out, nil
}

// runBoth makes one run on the single node, and one from a node to the next.
func (c *Cluster) runBoth(ctx context.Context, single *clustertest.Node, nodes []*clustertest.Node, s Spec, round int) (stays, crosses Result, err error) {
	s.Shape, s.Version, s.Publishers, s.Subscribers = Pair, packet.V5, 10, 10
	s.Warmup, s.Measure, s.Patience = c.Sizes.Warmup, c.Sizes.Measure, 5*time.Second
	near, far := s, s
	near.Address, near.PID = single.MQTT, single.PID()
	from, to := nodes[round%len(nodes)], nodes[(round+1)%len(nodes)]
	far.publishAcross(from, to)
	if stays, err = Run(ctx, near); err != nil {
		return stays, crosses, fmt.Errorf("one node: %w", err)
	}
	if crosses, err = Run(ctx, far); err != nil {
		return stays, crosses, fmt.Errorf("from %s to %s: %w", from.Name, to.Name, err)
	}
	return stays, crosses, nil
}

package main

import (
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/mqadmin/mqadmin/internal/mqtt/packet"
	"github.com/mqadmin/mqadmin/internal/test/clustertest"
)

// copiesPair is two clusters of three nodes. The first keeps one copy of each message, and the second keeps two.
type copiesPair [2][]*clustertest.Node

// copies compares two copies of each message with one, for durable sessions at QoS 1.
func (c *Cluster) copies(ctx context.Context) error {
	var pair copiesPair
	for i := range pair {
		nodes, stop, err := c.start(ctx, 3)
		if err != nil {
			return err
		}
		defer stop()
		pair[i] = nodes
	}
	if !supportsCopies(ctx, pair[0][0]) {
		fmt.Fprintln(c.Log, "this build cannot keep two copies, so their cost is not measured")
		return nil
	}
	if err := keepOneCopy(ctx, pair[0]); err != nil {
		return err
	}
	if _, err := c.runCopies(ctx, pair, Spec{Kind: Flow}, 0); err != nil { // see the first runs of flows
		return err
	}
	cpu, _, err := c.compareCopies(ctx, pair, Spec{Kind: Flow})
	if err != nil {
		return err
	}
	c.atMost("two copies, durable 10→10 QoS 1, CPU of three nodes, of one copy's", cpu, 1.8, "%.2f ×")
	cpu, ack, err := c.compareCopies(ctx, pair, Spec{Kind: Rate, Rate: 2000})
	if err != nil {
		return err
	}
	c.atMost("two copies, 2,000 msg/s QoS 1, p50 of PUBACK, of one copy's", ack, 2, "%.2f ×")
	c.note("two copies, 2,000 msg/s QoS 1, CPU of three nodes, of one copy's", fmt.Sprintf("%.2f ×", cpu))
	return nil
}

// compareCopies returns the medians of the rounds' ratios for the CPU time per message and for the time to PUBACK.
func (c *Cluster) compareCopies(ctx context.Context, pair copiesPair, s Spec) (cpu, ack float64, err error) {
	var cpus, acks []float64
	for round := range c.Sizes.Rounds {
		got, err := c.runCopies(ctx, pair, s, round)
		if err != nil {
			return 0, 0, err
		}
		one, two := got[0], got[1]
		cpus, acks = append(cpus, two.PerUnits()/one.PerUnits()), append(acks, float64(two.AckP50)/float64(one.AckP50))
		fmt.Fprintf(c.Log, "  %s, one copy: %s, PUBACK %.3f ms; two: %s, PUBACK %.3f ms\n",
			s.Kind, one.short(), millis(one.AckP50), two.short(), millis(two.AckP50))
	}
	cpu, _ = middleOf(cpus)
	ack, _ = middleOf(acks)
	return cpu, ack, nil
}

// runCopies makes one run on each cluster. The subscribers stay on the first node. The publishers alternate between the
// other two, so they share their node with the second copy in every other round.
func (c *Cluster) runCopies(ctx context.Context, pair copiesPair, s Spec, round int) (got [2]Result, err error) {
	s.Shape, s.Version, s.Publishers, s.Subscribers, s.Window = Pair, packet.V5, 10, 10, 100
	s.QoS, s.Persistent = 1, true
	s.Warmup, s.Measure, s.Patience = c.Sizes.Warmup, c.Sizes.Measure, 5*time.Second
	if err := awaitCopies(ctx, pair[1], clustertest.CopyCurrent); err != nil {
		return got, err
	}
	before, err := countInterruptions(ctx, pair[1][0])
	if err != nil {
		return got, err
	}
	for i, nodes := range pair {
		s.publishAcross(nodes[1+round%2], nodes[0])
		s.Also = []int{nodes[1].PID(), nodes[2].PID()}
		if got[i], err = Run(ctx, s); err != nil {
			return got, fmt.Errorf("message_store.copies = %d: %w", i+1, err)
		}
	}
	after, err := countInterruptions(ctx, pair[1][0])
	if err == nil && after > before {
		fmt.Fprintln(c.Log, "  the second copy fell behind in the next round, which therefore understates its cost")
	}
	return got, err
}

func countInterruptions(ctx context.Context, n *clustertest.Node) (int64, error) {
	counters, err := n.Counters(ctx)
	return counters["message_store_copy_interruptions"], err
}

func supportsCopies(ctx context.Context, n *clustertest.Node) bool {
	return strings.Contains(n.Admin(ctx, "config", "show").Stdout, "message_store.copies")
}

// keepOneCopy turns the second copy off. It does nothing in a build that lacks the setting.
func keepOneCopy(ctx context.Context, nodes []*clustertest.Node) error {
	if !supportsCopies(ctx, nodes[0]) {
		return nil
	}
	if r := nodes[0].Admin(ctx, "set", "message_store.copies=1", "--all"); r.Code != 0 {
		return fmt.Errorf("setting message_store.copies: %s", r.Stderr)
	}
	return awaitCopies(ctx, nodes, clustertest.CopyNone)
}

func awaitCopies(ctx context.Context, nodes []*clustertest.Node, want clustertest.CopyState) error {
	ctx, cancel := context.WithTimeout(ctx, clusterTime)
	defer cancel()
	return clustertest.Await(ctx, func() error { return clustertest.CheckCopies(ctx, want, nodes...) })
}

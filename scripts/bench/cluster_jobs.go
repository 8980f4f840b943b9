package main

import (
	"context"
	"fmt"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/mqadmin/mqadmin/internal/mqtt/packet"
	"github.com/mqadmin/mqadmin/internal/test/clustertest"
)

// This file measures a shared group as a work queue: two nodes with two copies, QoS 2, durable publishers on one node, and
// durable members on the other.

const fewMembers = 20

// newJobSpec returns jobs at full load.
func newJobSpec(t Times) Spec {
	return Spec{
		Kind: Flow, Shape: Shared, Version: packet.V311, QoS: 2, Publishers: 10, Subscribers: fewMembers, Window: 100,
		Persistent: true, DurablePublishers: true, Warmup: t.Warmup, Measure: t.Measure, Patience: time.Minute,
	}
}

// startPair starts two nodes without queue limits, and enters them in the run.
func (c *Cluster) startPair(ctx context.Context, s *Spec) (stop func(), err error) {
	own := *c
	own.hasNoLimits = true
	nodes, stop, err := own.start(ctx, 2)
	if c.nodes = own.nodes; err != nil {
		return nil, err
	}
	if err := awaitCopies(ctx, nodes, clustertest.CopyCurrent); err != nil {
		stop()
		return nil, err
	}
	s.publishAcross(nodes[0], nodes[1])
	return stop, nil
}

// measureMembers uses a fixed rate. At full load, few members would get many jobs with each write to their sockets.
// Both groups run at the same time, so that other work of the machine affects them equally.
func (c *Cluster) measureMembers(ctx context.Context) error {
	const rate = 1000
	var specs [2]Spec
	for i, members := range []int{c.Sizes.Members, fewMembers} {
		specs[i] = newJobSpec(Times{c.Sizes.Warmup, c.Sizes.Rate})
		specs[i].Kind, specs[i].Rate, specs[i].Subscribers = Rate, rate, members
		stop, err := c.startPair(ctx, &specs[i])
		if err != nil {
			return err
		}
		defer stop()
	}
	var ratios []float64
	for range c.Sizes.Rounds {
		var group errgroup.Group
		var got [2]Result
		for i, s := range specs {
			group.Go(func() (err error) {
				got[i], err = Run(ctx, s)
				return err
			})
		}
		if err := group.Wait(); err != nil {
			return err
		}
		ratios = append(ratios, got[0].PerUnits()/got[1].PerUnits())
		fmt.Fprintf(c.Log, "  %d members: %s; %d members: %s\n", c.Sizes.Members, got[0].short(), fewMembers, got[1].short())
	}
	ratio, _ := middleOf(ratios)
	c.atMost(fmt.Sprintf("%d jobs/s, CPU with %d members, of that with %d", rate, c.Sizes.Members, fewMembers), ratio, 1.5, "%.2f ×")
	return nil
}

func (c *Cluster) measureBacklog(ctx context.Context) error {
	var got [2]Result
	for i, jobs := range []int{c.Sizes.Backlog / 10, c.Sizes.Backlog} {
		s := newJobSpec(c.Sizes.Times)
		stop, err := c.startPair(ctx, &s)
		if err != nil {
			return err
		}
		s.Publishers, s.Window, s.Waiting = 1, 1000, int64(jobs)
		got[i], err = runBacklog(ctx, s)
		if stop(); err != nil {
			return fmt.Errorf("a backlog of %d jobs: %w", jobs, err)
		}
		fmt.Fprintf(c.Log, "  %d jobs: %.1f µs of CPU per job, %d MB at most, %.0f s\n", jobs, got[i].microsPerUnit(), got[i].RSS>>20, got[i].Seconds)
	}
	what := fmt.Sprintf("backlog of %d jobs, against a tenth of it: ", c.Sizes.Backlog)
	c.atMost(what+"peak memory", float64(got[1].RSS)/float64(got[0].RSS), 1.3, "%.2f ×")
	c.atMost(what+"CPU per job", got[1].PerUnits()/got[0].PerUnits(), 1.3, "%.2f ×")
	return nil
}

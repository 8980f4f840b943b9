package bench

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

const (
	loneRate   = 40
	fewMembers = 20
)

// jobRun is a workload and the directory of the build that serves it.
type jobRun struct {
	bin  string
	spec Spec
}

func (c *Cluster) newJobRun(kind Kind, members int) jobRun {
	return jobRun{c.Bin, Spec{
		Kind: kind, Shape: Shared, Version: packet.V311, QoS: 2, Publishers: 10, Subscribers: members, Window: 100, Rate: loneRate,
		Persistent: true, DurablePublishers: true, Warmup: c.Sizes.Warmup, Measure: c.Sizes.Rate, Patience: time.Minute,
	}}
}

// startPair starts two nodes without queue limits, and enters them in the run.
func (c *Cluster) startPair(ctx context.Context, r *jobRun) (stop func(), err error) {
	own := *c
	own.Bin, own.hasNoLimits = r.bin, true
	nodes, stop, err := own.start(ctx, 2)
	if c.nodes = own.nodes; err != nil {
		return nil, err
	}
	if err := awaitCopies(ctx, nodes, clustertest.CopyCurrent); err != nil {
		stop()
		return nil, err
	}
	r.spec.publishAcross(nodes[0], nodes[1])
	r.spec.countSyncs = func() (sum int64, err error) {
		for _, n := range nodes {
			counters, err := n.Counters(ctx)
			if err != nil {
				return 0, err
			}
			sum += 2 * counters["message_store_groups"] // the store and its copy each sync a group once
		}
		return sum, nil
	}
	return stop, nil
}

// jobCost has the medians of the rounds of a jobRun. ratio is the CPU time of the first run, divided by that of this one.
type jobCost struct{ micros, syncs, ratio float64 }

// compareJobs makes its runs at the same time, so that other work of the machine affects them equally.
func (c *Cluster) compareJobs(ctx context.Context, runs ...jobRun) ([]jobCost, error) {
	for i := range runs {
		stop, err := c.startPair(ctx, &runs[i])
		if err != nil {
			return nil, err
		}
		defer stop()
	}
	samples := make([]struct{ micros, syncs, ratio []float64 }, len(runs))
	for range c.Sizes.Rounds {
		var group errgroup.Group
		got := make([]Result, len(runs))
		for i, r := range runs {
			group.Go(func() (err error) {
				got[i], err = Run(ctx, r.spec)
				return err
			})
		}
		if err := group.Wait(); err != nil {
			return nil, err
		}
		for i, r := range got {
			s := &samples[i]
			s.micros, s.syncs, s.ratio = append(s.micros, r.microsPerUnit()), append(s.syncs, r.Syncs), append(s.ratio, got[0].PerUnits()/r.PerUnits())
			fmt.Fprintf(c.Log, "  %s, %d members: %s, %.2f syncs per job\n", runs[i].bin, runs[i].spec.Subscribers, r.short(), r.Syncs)
		}
	}
	costs := make([]jobCost, len(runs))
	for i, s := range samples {
		costs[i].micros, _ = middleOf(s.micros)
		costs[i].syncs, _ = middleOf(s.syncs)
		costs[i].ratio, _ = middleOf(s.ratio)
	}
	return costs, nil
}

func (r Result) microsPerUnit() float64 { return 1e6 * r.CPU / float64(r.Units) }

// measureJobs notes the CPU time of a workload, and its ratio to that of Cluster.Against.
func (c *Cluster) measureJobs(ctx context.Context, what string, r jobRun) (jobCost, error) {
	runs := []jobRun{r}
	if c.Against != "" {
		runs = append(runs, jobRun{c.Against, r.spec})
	}
	costs, err := c.compareJobs(ctx, runs...)
	if err != nil {
		return jobCost{}, fmt.Errorf("%s: %w", what, err)
	}
	c.note(what+", CPU of both nodes per job", fmt.Sprintf("%.0f µs", costs[0].micros))
	if c.Against != "" {
		c.note(what+", CPU, of the other build's", fmt.Sprintf("%.2f ×", costs[1].ratio))
	}
	return costs[0], nil
}

func (c *Cluster) measureLoneJobs(ctx context.Context) error {
	what := fmt.Sprintf("durable group, %d QoS 2 jobs/s", loneRate)
	cost, err := c.measureJobs(ctx, what, c.newJobRun(Rate, fewMembers))
	if err == nil {
		c.atMost(what+", syncs of both nodes per job", cost.syncs, 8, "%.1f")
	}
	return err
}

func (c *Cluster) measureFullLoad(ctx context.Context) error {
	_, err := c.measureJobs(ctx, "durable group, QoS 2 at full load", c.newJobRun(Flow, fewMembers))
	return err
}

// measureMembers uses a fixed rate. At full load, few members would get many jobs with each write to their sockets.
func (c *Cluster) measureMembers(ctx context.Context) error {
	const rate = 1000
	many, few := c.newJobRun(Rate, c.Sizes.Members), c.newJobRun(Rate, fewMembers)
	many.spec.Rate, few.spec.Rate = rate, rate
	costs, err := c.compareJobs(ctx, many, few)
	if err == nil {
		c.atMost(fmt.Sprintf("%d jobs/s, CPU with %d members, of that with %d", rate, c.Sizes.Members, fewMembers), costs[1].ratio, 1.5, "%.2f ×")
	}
	return err
}

func (c *Cluster) measureBacklog(ctx context.Context) error {
	var got [2]Result
	for i, jobs := range []int{c.Sizes.Backlog / 10, c.Sizes.Backlog} {
		r := c.newJobRun(Flow, fewMembers)
		stop, err := c.startPair(ctx, &r)
		if err != nil {
			return err
		}
		got[i], err = runBacklog(ctx, r.spec, int64(jobs))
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

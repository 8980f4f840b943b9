package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/mqadmin/mqadmin/internal/test/clustertest"
)

// GoalRunner measures goals. The builds take turns, because a broker that competes for the processors forms other batches.
type GoalRunner struct {
	Launcher *Launcher
	// Against is the directory of the other build. Without it, the results have no ratios.
	Against string
	// Profiles is a directory that keeps the CPU profiles of this build's nodes. Without it, no shares are measured.
	Profiles string
	Rounds   int
	Log      io.Writer
}

// GoalResult has the measurements of a goal.
type GoalResult struct {
	Goal
	this, other series
	shares      map[*stage]float64
	// peers has the rounds of Launcher.Running by name. Each such broker has all clients on its one node.
	peers map[string]series
}

// series has the rounds of one build. The RSS of each is the sum of the nodes' peaks so far.
type series []Result

// deployment is the running nodes of one build, and the workload that is addressed to them.
type deployment struct {
	nodes []*clustertest.Node
	spec  Spec
	stop  func()
}

// Run measures the goals that want selects by their names. Even after an error, it returns each goal that has all its rounds.
func (g *GoalRunner) Run(ctx context.Context, goals []Goal, want func(name string) bool) (all []GoalResult, failures error) {
	for _, goal := range goals {
		if ctx.Err() != nil || !isWanted(want, TargetsName, goal.Name) {
			continue
		}
		r, err := g.measure(ctx, goal)
		if failures = errors.Join(failures, err); err != nil {
			fmt.Fprintln(g.Log, err)
		}
		if len(r.this) == g.Rounds && (g.Against == "" || len(r.other) == g.Rounds) {
			all = append(all, r)
		}
	}
	return all, failures
}

func (g *GoalRunner) measure(ctx context.Context, goal Goal) (GoalResult, error) {
	r := GoalResult{Goal: goal, shares: map[*stage]float64{}, peers: map[string]series{}}
	rounds := g.Rounds
	if goal.spec.Kind == Connects || goal.spec.Kind == Backlog { // a second round would reuse the memory and the tables of the first
		rounds = 1
	}
	for len(r.this) < g.Rounds {
		if err := g.measureRounds(ctx, &r, rounds); err != nil {
			return r, fmt.Errorf("%s %s: %w", TargetsName, goal.Name, err)
		}
	}
	return r, nil
}

// measureRounds starts the builds and adds rounds to r. The profile has a round of its own at the end, because profiling
// costs CPU time.
func (g *GoalRunner) measureRounds(ctx context.Context, r *GoalResult, rounds int) error {
	this, err := g.Launcher.deploy(ctx, g.Launcher.Bin, r.layout, r.spec)
	if err != nil {
		return err
	}
	defer this.stop()
	turns := []func() error{func() error { return g.addRound(ctx, &r.this, this) }}
	if g.Against != "" {
		other, err := g.Launcher.deploy(ctx, g.Against, r.layout, r.spec)
		if err != nil {
			return fmt.Errorf("the other build: %w", err)
		}
		defer other.stop()
		turns = append(turns, func() error { return g.addRound(ctx, &r.other, other) })
	}
	if len(r.this)%2 == 1 {
		slices.Reverse(turns)
	}
	for range rounds {
		for _, takeTurn := range turns {
			if err := takeTurn(); err != nil {
				return err
			}
		}
		slices.Reverse(turns)
		g.addPeerRounds(ctx, r)
		fmt.Fprintf(g.Log, "  %s: %s\n", r.Name, r.describeLastRound())
	}
	if len(r.this) < g.Rounds || g.Profiles == "" {
		return nil
	}
	return g.measureShares(ctx, r, this)
}

// addPeerRounds only logs a failure, because other brokers need not support each workload.
func (g *GoalRunner) addPeerRounds(ctx context.Context, r *GoalResult) {
	for _, peer := range g.Launcher.Running {
		s := r.spec
		s.Address, s.PID, s.Patience = peer.Address, peer.PID, 5*time.Second
		s.Measure = min(s.Measure, QuickTimes.Measure)
		if got, err := g.Launcher.load(ctx, s); err != nil {
			fmt.Fprintf(g.Log, "  %s: %s: %v\n", r.Name, peer.Name, err)
		} else {
			r.peers[peer.Name] = append(r.peers[peer.Name], got)
		}
	}
}

func (g *GoalRunner) addRound(ctx context.Context, results *series, d deployment) error {
	r, err := g.Launcher.load(ctx, d.spec)
	if err == nil && len(d.spec.Counted) > 0 && d.nodes[0].Bin == g.Launcher.Bin {
		err = checkCounts(r)
	}
	if err == nil {
		r.RSS, err = d.spec.sumOverProcesses(highWaterBytes)
	}
	if err != nil {
		return fmt.Errorf("%s: %w", d.nodes[0].Bin, err)
	}
	*results = append(*results, r)
	return nil
}

// measureShares profiles the nodes under load, and enters the shares of the busier node.
func (g *GoalRunner) measureShares(ctx context.Context, r *GoalResult, d deployment) error {
	if err := os.MkdirAll(g.Profiles, 0o755); err != nil {
		return err
	}
	d.spec.Counted = nil
	length := d.spec.Warmup + d.spec.Measure
	if d.spec.Kind == Backlog || d.spec.Kind == Connects { // these take as long as their work does
		length = time.Duration(1+r.this[len(r.this)-1].Seconds) * time.Second
	}
	group, ctx := errgroup.WithContext(ctx)
	group.Go(func() error {
		_, err := g.Launcher.load(ctx, d.spec)
		return err
	})
	var files []string
	for i, n := range d.nodes {
		file := filepath.Join(g.Profiles, fmt.Sprintf("%s-%d.pprof", r.Name, i+1))
		files = append(files, file)
		group.Go(func() error { return saveProfile(ctx, n, length, file) })
	}
	if err := group.Wait(); err != nil {
		return err
	}
	busiest, err := readBusiest(files)
	if err != nil {
		return err
	}
	fmt.Fprintf(g.Log, "  %s: the profile of the busier node has %d samples\n", r.Name, countSamples(busiest, anySample))
	for _, s := range r.stages {
		share, err := s.measureShare(busiest)
		if err != nil {
			return err
		}
		r.shares[s] = share
	}
	return nil
}

// deploy starts the nodes of a build. Publishers connect to the first node, and subscribers to the last.
func (l *Launcher) deploy(ctx context.Context, bin string, layout layout, s Spec) (deployment, error) {
	l.runs++
	c := Cluster{Bin: bin, Dir: filepath.Join(l.Dir, fmt.Sprintf("%d-cluster", l.runs)), hasNoLimits: layout == pairWithTwoCopies}
	size := 2
	if layout == oneNode {
		size = 1
	}
	nodes, stop, err := c.start(ctx, size)
	if err != nil {
		return deployment{}, err
	}
	switch layout {
	case oneNode:
		s.Address, s.PID = nodes[0].MQTT, nodes[0].PID()
	case pairWithOneCopy:
		s.publishAcross(nodes[0], nodes[1])
		err = keepOneCopy(ctx, nodes)
	case pairWithTwoCopies:
		s.publishAcross(nodes[0], nodes[1])
		s.Counted = []clustertest.Config{nodes[0].Config, nodes[1].Config}
		err = awaitCopies(ctx, nodes, clustertest.CopyCurrent)
	}
	if err != nil {
		stop()
		return deployment{}, err
	}
	return deployment{nodes, s, stop}, nil
}

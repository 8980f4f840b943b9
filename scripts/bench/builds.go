package main

import (
	"context"
	"fmt"
	"io"
	"math"
	"path/filepath"
	"time"

	"golang.org/x/sync/errgroup"
)

// Builds compares two builds of our broker. They run at the same time, each with a load of its own.
// Other work of the machine changes a run far more than small differences between builds do, and so
// it changes both.
type Builds struct {
	This, Other *Launcher
	Rounds      int
	Log         io.Writer
}

const (
	// buildTime is how long a round is measured.
	buildTime = 400 * time.Millisecond
	// buildRounds is after how many rounds both brokers are started anew: where
	// the memory of a process happens to lie makes a difference as well.
	buildRounds = 10
)

// quietTime is how long the brokers rest before the messages of Spec.First.
const quietTime = 10 * time.Second

// BuildScenarios returns the scenarios for comparing builds: all of Scenarios, messages after a rest,
// when a broker may have returned its memory, and messages that cross from one node to another.
func BuildScenarios(t Times) []Scenario {
	all := Scenarios(t)
	after := all[0]
	after.Name = fmt.Sprintf("first 300,000 messages after %v, %s", quietTime, after.Name)
	after.Spec.First = 300_000
	across := []Scenario{after}
	for _, sc := range all {
		s := sc.Spec
		isFewPairs := s.Shape == Pair && s.QoS < 2 && s.Window > 1 && s.Publishers == 10
		if sc.Over != "" && (isFewPairs || s.Persistent) {
			sc.Name, sc.Across = "across nodes, "+sc.Name, true
			across = append(across, sc)
		}
	}
	return append(all, across...)
}

// Run measures a scenario and prints the medians of the rounds' ratios.
func (b *Builds) Run(ctx context.Context, sc Scenario) error {
	spec := sc.Spec
	spec.Warmup, spec.Measure = buildTime/4, buildTime
	var cpu, latency []float64
	for len(cpu) < b.Rounds {
		c, l, err := b.some(ctx, spec, sc.Across, min(buildRounds, b.Rounds-len(cpu)))
		if err != nil {
			return fmt.Errorf("%s: %w", sc.Name, err)
		}
		cpu, latency = append(cpu, c...), append(latency, l...)
	}
	low, middle, high := interval(cpu)
	fmt.Fprintf(b.Log, "%s: CPU of this build, of the other's: %.3f × (95 %%: %.3f to %.3f; %d rounds)", sc.Name, middle, low, high, len(cpu))
	if _, middle, _ = interval(latency); middle > 0 {
		fmt.Fprintf(b.Log, ", p50 latency %.2f ×", middle)
	}
	fmt.Fprintln(b.Log)
	return nil
}

// some starts both brokers and returns the ratios of a few rounds. That of the latency is 0 where
// there are no messages.
func (b *Builds) some(ctx context.Context, spec Spec, across bool, rounds int) (cpu, latency []float64, err error) {
	var specs [2]Spec
	for i, l := range []*Launcher{b.This, b.Other} {
		start := l.startFor
		if across {
			start = l.startAcross
		}
		stop, err := start(ctx, &spec)
		if err != nil {
			return nil, nil, err
		}
		defer stop()
		specs[i] = spec
	}
	for range rounds {
		if spec.First > 0 {
			before := specs
			for i := range before {
				before[i].First = 0
			}
			if _, err := b.both(ctx, before); err != nil {
				return nil, nil, err
			}
			select {
			case <-time.After(quietTime):
			case <-ctx.Done():
				return nil, nil, ctx.Err()
			}
		}
		got, err := b.both(ctx, specs)
		if err != nil {
			return nil, nil, err
		}
		cpu = append(cpu, got[0].PerUnits()/got[1].PerUnits())
		latency = append(latency, float64(got[0].P50)/float64(max(got[1].P50, 1)))
	}
	return cpu, latency, nil
}

// startFor starts a broker and enters it in the run.
func (l *Launcher) startFor(ctx context.Context, s *Spec) (stop func(), err error) {
	server, err := l.Start(ctx, Ours)
	if err != nil {
		return nil, err
	}
	s.Address, s.PID = server.Address, server.PID()
	return server.Stop, nil
}

// startAcross starts a cluster of two brokers and enters one for publishers and one for subscribers.
// Durable sessions get one copy of their messages, because the other build may be unable to keep two.
func (l *Launcher) startAcross(ctx context.Context, s *Spec) (stop func(), err error) {
	l.runs++
	c := Cluster{Bin: l.Bin, Dir: filepath.Join(l.Dir, fmt.Sprintf("%d-cluster", l.runs))}
	nodes, stop, err := c.start(ctx, 2)
	if err != nil {
		return nil, err
	}
	if s.Persistent {
		if err := keepOneCopy(ctx, nodes); err != nil {
			stop()
			return nil, err
		}
	}
	s.publishAcross(nodes[0], nodes[1])
	return stop, nil
}

// both makes one run against each broker at the same time.
func (b *Builds) both(ctx context.Context, specs [2]Spec) (got [2]Result, err error) {
	group, ctx := errgroup.WithContext(ctx)
	for i, s := range specs {
		group.Go(func() (err error) {
			got[i], err = b.This.load(ctx, s)
			return err
		})
	}
	return got, group.Wait()
}

// interval returns the median, and the values between which the median of any
// number of rounds lies with a probability of 95 %, however they are distributed.
func interval(v []float64) (low, middle, high float64) {
	middle, _ = middleOf(v) // sorts them
	n := float64(len(v))
	out := int(max(0, math.Floor((n-1.96*math.Sqrt(n))/2)))
	return v[out], middle, v[len(v)-1-out]
}

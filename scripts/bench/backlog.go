package main

import (
	"context"
	"fmt"
	"math"
	"time"

	"github.com/mqadmin/mqadmin/internal/base/cadence"
	"github.com/mqadmin/mqadmin/internal/mqtt/loadgen"
)

// scaleBacklog returns the size of a backlog that has the given size with OrdinaryTimes.
func (t Times) scaleBacklog(ordinary int64) int64 {
	return ordinary * int64(t.Measure) / int64(OrdinaryTimes.Measure)
}

// runBacklog measures the arrival of a backlog, its delivery, and the CPU time of the compactions afterwards. The result has the sum of
// the brokers' peaks of memory since their start.
func runBacklog(ctx context.Context, s Spec) (r Result, err error) {
	cfg := s.configureFlow()
	cfg.Count, cfg.Backlog = s.Waiting, math.MaxInt
	flow := loadgen.New(cfg)
	defer flow.Close()
	if err := flow.Connect(ctx); err != nil {
		return r, err
	}
	countsBefore, err := s.readCounts(ctx)
	if err != nil {
		return r, err
	}
	began, busy := time.Now(), time.Duration(0)
	r, err = s.measureWork(flow, func() error {
		if err := flow.StartWithBacklog(ctx); err != nil {
			return err
		}
		if err := flow.Wait(ctx, nil); err != nil {
			return err
		}
		busy = time.Since(began)
		return s.awaitRest(ctx)
	})
	if err != nil {
		return r, fmt.Errorf("%w; messages: %+v", err, flow.Counts())
	}
	r.Seconds = busy.Seconds()
	if r.Counts, err = s.countPerDelivery(ctx, countsBefore, r.Units); err != nil {
		return r, err
	}
	if r.RSS, err = s.sumOverProcesses(highWaterBytes); err != nil || s.KeepsSessions {
		return r, err
	}
	flow.Close()
	return r, flow.DeleteSessions(ctx)
}

// awaitRest waits until the brokers have been nearly idle for twice Spec.Measure. It gives up on a broker that is never idle.
func (s Spec) awaitRest(ctx context.Context) error {
	const maxLooks, idleShare = 4, 0.05
	interval := 2 * s.Measure
	for range maxLooks {
		before, err := s.cpu()
		if err != nil {
			return err
		}
		cadence.Pause(ctx, interval)
		if after, err := s.cpu(); err != nil || after-before <= idleShare*interval.Seconds() {
			return err
		}
	}
	return nil
}

package main

import (
	"cmp"
	"context"
	"fmt"
	"time"

	"github.com/mqadmin/mqadmin/internal/mqtt/loadgen"
)

// configureFlow returns a closed loop, in which any fault is an error.
func (s Spec) configureFlow() loadgen.Config {
	cfg := loadgen.Config{
		PublishAt: []loadgen.Endpoint{{Address: cmp.Or(s.PublishAt, s.Address)}}, SubscribeAt: []loadgen.Endpoint{{Address: s.Address}},
		Login: login{Version: s.Version}, Name: "bench", Topic: "bench", Shape: s.Shape, QoS: s.QoS, PayloadBytes: cmp.Or(s.PayloadBytes, Payload),
		Publishers: s.Publishers, Subscribers: s.Subscribers, DurablePublishers: s.DurablePublishers, DurableSubscribers: s.Persistent,
		Window: s.Window, Backlog: s.Window, Patience: s.Patience, TimesFromWrite: true, TimesToSocket: s.AtSocket,
	}
	if s.Kind == Rate {
		cfg.Rate = s.Rate
	}
	return cfg
}

func runFlow(ctx context.Context, s Spec) (r Result, err error) {
	flow := loadgen.New(s.configureFlow())
	defer flow.Close()
	if err := flow.Connect(ctx); err != nil {
		return r, err
	}
	countsBefore, err := s.readCounts(ctx)
	if err != nil {
		return r, err
	}
	whole, err := s.measureWork(flow, func() (err error) {
		if r, err = s.measureSteadyPart(ctx, flow); err != nil {
			return err
		}
		flow.StopPublishing()
		return flow.Wait(ctx, nil)
	})
	if err != nil {
		return r, fmt.Errorf("%w; messages: %+v", err, flow.Counts())
	}
	if s.Whole {
		r = whole
	}
	if r.Counts, err = s.countPerDelivery(ctx, countsBefore, whole.Units); err != nil {
		return r, err
	}
	report := flow.Close()
	r.P50, r.P99, r.AckP50 = report.Latency.Quantile(0.50), report.Latency.Quantile(0.99), report.AckLatency.Quantile(0.50)
	if s.KeepsSessions {
		return r, nil
	}
	return r, flow.DeleteSessions(ctx)
}

// measureSteadyPart starts the flow, and measures the time after the warm-up, or else the first messages.
func (s Spec) measureSteadyPart(ctx context.Context, flow *loadgen.Flow) (Result, error) {
	await := func(d time.Duration, deliveries int64) error {
		end, want := time.Now().Add(d), flow.Counts().Received+deliveries
		return flow.Await(ctx, func(c loadgen.Counts) bool { return c.Received >= want && !time.Now().Before(end) })
	}
	if s.First > 0 {
		s.Warmup, s.Measure = 0, 0
	}
	flow.SetTiming(false)
	flow.Start()
	if err := await(s.Warmup, 0); err != nil {
		return Result{}, err
	}
	flow.SetTiming(true)
	defer flow.SetTiming(false)
	return s.measureWork(flow, func() error { return await(s.Measure, max(s.First, 1)) }) // a busy machine can miss a short measurement entirely
}

// measureWork returns the deliveries and the broker's costs while work runs.
func (s Spec) measureWork(flow *loadgen.Flow, work func() error) (r Result, err error) {
	began, received := time.Now(), flow.Counts().Received
	before, err := s.cpu()
	if err != nil {
		return r, err
	}
	if err := work(); err != nil {
		return r, err
	}
	after, err := s.cpu()
	if err != nil {
		return r, err
	}
	r = Result{Units: flow.Counts().Received - received, Seconds: time.Since(began).Seconds(), CPU: after - before}
	r.RSS, err = residentBytes(s.PID)
	return r, err
}

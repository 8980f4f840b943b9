package main

import (
	"bytes"
	"context"
	"sync"
	"sync/atomic"
	"time"

	"github.com/mqadmin/mqadmin/internal/mqtt/packet"
)

// floodTopic has one subscriber.
const floodTopic = "bench/flood"

// floodWrite is the number of messages in each write of a flood.
const floodWrite = 500

// runFlood publishes QoS 0 for Warmup and Measure, as fast as the broker reads. It costs little itself:
// all packets are the same, and its subscriber looks at none of them.
func runFlood(ctx context.Context, s Spec) (Result, error) {
	sub, err := dial(ctx, login{Address: s.Address, Version: s.Version, ID: "bench-flood-sub", Filter: floodTopic})
	if err != nil {
		return Result{}, err
	}
	var wg sync.WaitGroup
	defer wg.Wait()
	defer sub.Abort()
	pub, err := dial(ctx, login{Address: s.Address, Version: s.Version, ID: "bench-flood-pub"})
	if err != nil {
		return Result{}, err
	}
	defer pub.Abort()
	var received atomic.Int64
	wg.Go(func() {
		buf := make([]byte, 256<<10)
		for {
			n, err := sub.Read(buf)
			if received.Add(int64(n)); err != nil {
				return
			}
		}
	})
	one := packet.AppendPublish(nil, s.Version, &packet.Publish{Topic: floodTopic, Payload: make([]byte, Payload)})
	many := bytes.Repeat(one, floodWrite)
	began := time.Now()
	cpu, err := s.cpu()
	if err != nil {
		return Result{}, err
	}
	isOver := func() bool { // a busy machine can miss a short measurement entirely
		return time.Since(began) >= s.Warmup+s.Measure && received.Load() >= int64(len(one))
	}
	for !isOver() && ctx.Err() == nil {
		if _, err := pub.Write(many); err != nil {
			return Result{}, err
		}
	}
	end, err := s.cpu()
	return Result{Units: received.Load() / int64(len(one)), Seconds: time.Since(began).Seconds(), CPU: end - cpu}, err
}

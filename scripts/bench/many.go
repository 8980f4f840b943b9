package main

import (
	"context"
	"fmt"
	"sync"
	"sync/atomic"
	"time"
)

// runMany opens many connections and keeps them until the last is there.
func runMany(ctx context.Context, s Spec) (r Result, err error) {
	if s.Kind == Idle {
		if r.RSSBefore, err = settledBytes(ctx, s.PID); err != nil {
			return r, err
		}
	}
	cpu, err := settledCPU(ctx, s.PID)
	if err != nil {
		return r, err
	}
	began := time.Now()
	conns, err := openMany(ctx, s)
	defer abortAll(conns)
	if err != nil {
		return r, err
	}
	end, err := cpuSeconds(s.PID)
	if err != nil {
		return r, err
	}
	r.Units, r.Seconds, r.CPU = int64(s.Connections), time.Since(began).Seconds(), end-cpu
	if s.Kind == Idle {
		r.RSS, err = settledBytes(ctx, s.PID)
	} else {
		r.RSS, err = residentBytes(s.PID)
	}
	return r, err
}

// openMany opens the connections, Parallel at a time.
func openMany(ctx context.Context, s Spec) ([]*connection, error) {
	conns := make([]*connection, s.Connections)
	return conns, parallel(ctx, s.Parallel, len(conns), func(i int) (err error) {
		l := login{Address: s.Address, Version: s.Version, ID: fmt.Sprintf("bench-idle-%d", i)}
		if s.Kind == Idle {
			l.Filter, l.QoS = fmt.Sprintf("bench/idle/%d", i), s.QoS
		}
		c, err := dial(ctx, l)
		if err == nil {
			conns[i] = c
		}
		return err
	})
}

// abortAll closes the connections that openMany has opened.
func abortAll(conns []*connection) {
	for _, c := range conns {
		if c != nil {
			c.Abort()
		}
	}
}

// parallel calls fn with 0 to n-1 on so many goroutines. It returns the first
// error, after which no more calls begin, or that of ctx.
func parallel(ctx context.Context, workers, n int, fn func(i int) error) error {
	var (
		wg    sync.WaitGroup
		at    atomic.Int64
		first atomic.Pointer[error]
	)
	for range workers {
		wg.Go(func() {
			for i := int(at.Add(1)) - 1; i < n && ctx.Err() == nil && first.Load() == nil; i = int(at.Add(1)) - 1 {
				if err := fn(i); err != nil {
					first.CompareAndSwap(nil, &err)
				}
			}
		})
	}
	wg.Wait()
	if err := first.Load(); err != nil {
		return *err
	}
	return ctx.Err()
}

// settleSeconds is the least time for which settledBytes waits, because a broker gives memory back only when it has been
// quiet for five seconds. Tests shorten it.
var settleSeconds = 10

// settledBytes waits until the broker's memory has stopped changing, at most for forty seconds, and returns it.
func settledBytes(ctx context.Context, pid int) (int64, error) {
	return settledBytesAfter(ctx, pid, settleSeconds)
}

// settledBytesAfter is settledBytes with another least time.
func settledBytesAfter(ctx context.Context, pid, seconds int) (int64, error) {
	var last int64
	for i := range 40 {
		n, err := residentBytes(pid)
		if err != nil {
			return 0, err
		}
		if diff := n - last; i >= seconds && diff < 256<<10 && diff > -256<<10 {
			return n, nil
		}
		last = n
		select {
		case <-time.After(time.Second):
		case <-ctx.Done():
			return 0, ctx.Err()
		}
	}
	return last, nil
}

// settledCPU waits until the broker has finished the work of earlier runs, and returns its CPU time.
// It waits five seconds at most.
func settledCPU(ctx context.Context, pid int) (seconds float64, err error) {
	const interval, idle = 100 * time.Millisecond, 0.003
	last := -1.0
	for range 50 {
		if seconds, err = cpuSeconds(pid); err != nil || seconds-last < idle {
			break
		}
		last = seconds
		select {
		case <-time.After(interval):
		case <-ctx.Done():
			return 0, ctx.Err()
		}
	}
	return seconds, err
}

package main

import (
	"context"
	"fmt"
	"os/exec"
	"sync"
	"sync/atomic"
	"time"

	"github.com/mqadmin/mqadmin/internal/mqtt/loadgen"
	"github.com/mqadmin/mqadmin/internal/mqtt/packet"
)

const (
	// stormSyncDelay is added to each sync of the brokers. On a fast disk the limit is the CPU, and clients on the same
	// machine could not offer three times as much.
	stormSyncDelay = 100 * time.Millisecond
	// stormPatience is how long a client of the storm waits for CONNACK.
	stormPatience = 2 * time.Second
	// patientClients are enough to keep two nodes busy.
	patientClients = 4096
)

// storm measures how many durable clients two nodes register while three times as many try to connect.
func (c *Cluster) storm(ctx context.Context) error {
	if c.Sizes.Storm == 0 {
		return nil
	}
	if path, _ := exec.LookPath("strace"); path == "" {
		c.note("connection storm", "not measured: needs strace")
		return nil
	}
	c.hardware = hardware{sync: stormSyncDelay}
	defer func() { c.hardware = hardware{} }()
	nodes, stop, err := c.start(ctx, 2)
	if err != nil {
		return err
	}
	defer stop()
	var ids atomic.Int64
	connect := func(patience time.Duration) error {
		id := ids.Add(1)
		conn, err := dial(ctx, login{Address: nodes[id%2].MQTT, Version: packet.V311, ID: fmt.Sprint("bench-storm-", id), Durable: true, Patience: patience})
		if err == nil {
			conn.Abort()
		}
		return err
	}
	var refused atomic.Int64
	began := time.Now()
	attempts, err := each(ctx, patientClients, c.Sizes.Storm, func(int, int) error {
		if connect(loadgen.HandshakeTime) != nil {
			refused.Add(1)
		}
		return nil
	})
	if err != nil {
		return err
	}
	best := attempts - float64(refused.Load())/time.Since(began).Seconds()
	offered, accepted := offerAtRate(ctx, 3*best, c.Sizes.Storm, func() error { return connect(stormPatience) })
	c.note("connects per second on 2 nodes, durable sessions, 100 ms per sync", fmt.Sprintf("%.0f", best))
	c.atLeast(fmt.Sprintf("share of that rate in a storm of %.1f times as many", offered/best), 100*accepted/best, 70, "%.0f %%")
	return ctx.Err()
}

// offerAtRate starts attempts at a fixed rate, however many of them fail, and returns the attempts and the successes per
// second. It counts successes for d, and only after the first clients have given up, because a collapse begins then.
func offerAtRate(ctx context.Context, perSecond float64, d time.Duration, attempt func() error) (offered, accepted float64) {
	const warmUp = 2 * stormPatience
	var wg sync.WaitGroup
	var successes atomic.Int64
	began, started := time.Now(), 0.0
	for ; time.Since(began) < warmUp+d && ctx.Err() == nil; time.Sleep(time.Millisecond) {
		for due := perSecond * time.Since(began).Seconds(); started < due; started++ {
			wg.Go(func() {
				if attempt() == nil && time.Since(began) > warmUp {
					successes.Add(1)
				}
			})
		}
	}
	defer wg.Wait()
	took := time.Since(began)
	return started / took.Seconds(), float64(successes.Load()) / (took - warmUp).Seconds()
}

package main

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"time"

	"github.com/mqadmin/mqadmin/internal/mqtt/packet"
	"github.com/mqadmin/mqadmin/internal/test/clustertest"
)

// TablesName selects Tables among the scenarios.
const TablesName = "tables"

// largeTable is data that a node keeps for a long time.
type largeTable struct {
	name  string
	items int
	fill  func(ctx context.Context, addr string, items int) error
}

var largeTables = []largeTable{
	{"retained messages of 100 bytes", 1_000_000, retainMessages(100)},
	{"retained messages of 100 KB", 10_000, retainMessages(100_000)},
	{"offline sessions", 200_000, leaveSessions},
}

// Tables measures the CPU time and the memory of a node with many retained messages or offline sessions, and with a
// tenth of them. It divides all sizes by divisor.
func Tables(ctx context.Context, bin, dir string, divisor int, out io.Writer) (rows []GrowthRow, err error) {
	add := func(r GrowthRow) {
		rows = append(rows, r)
		r.print(out)
	}
	for _, t := range largeTables {
		for _, items := range []int{t.items / divisor / 10, t.items / divisor} {
			if err := t.measure(ctx, bin, filepath.Join(dir, TablesName), items, add); err != nil {
				return rows, fmt.Errorf("%d %s: %w", items, t.name, err)
			}
		}
	}
	return rows, nil
}

// measure fills a new node and restarts it.
func (t largeTable) measure(ctx context.Context, bin, dir string, items int, add func(GrowthRow)) (err error) {
	defer func() { err = errors.Join(err, os.RemoveAll(dir)) }()
	n, err := clustertest.New(clustertest.Config{Bin: bin, Dir: dir, Name: "tables@127.0.0.1"})
	if err != nil {
		return err
	}
	defer n.Kill()
	ctx, cancel := context.WithTimeout(ctx, growthTime)
	defer cancel()
	size := fmt.Sprintf("%d %s", items, t.name)
	measureStep := func(what string, since float64) error {
		cpu, errCPU := cpuSeconds(n.PID())
		rss, err := residentBytes(n.PID())
		spent := time.Duration((cpu - since) * float64(time.Second)).Round(10 * time.Millisecond)
		add(GrowthRow{What: what, Size: size, Time: spent.String() + " of CPU", Memory: formatMiB(rss)})
		return errors.Join(errCPU, err)
	}
	if err := n.Start(ctx); err != nil {
		return err
	}
	started, err := settledCPU(ctx, n.PID())
	if err != nil {
		return err
	}
	if err := t.fill(ctx, n.MQTT, items); err != nil {
		return err
	}
	if err := errors.Join(measureStep("fill a node", started), n.Stop(growthTime), n.Start(ctx)); err != nil {
		return err
	}
	if err := measureStep("restart it", 0); err != nil {
		return err
	}
	rss, err := settledBytesAfter(ctx, n.PID(), 2*settleSeconds) // the stores work for ten seconds after a restart
	add(GrowthRow{What: "at rest", Size: size, Memory: formatMiB(rss)})
	return err
}

// retainMessages returns a largeTable.fill that retains messages with payloads of a size.
func retainMessages(size int) func(context.Context, string, int) error {
	return func(ctx context.Context, addr string, items int) error {
		c, err := dial(ctx, login{Address: addr, Version: packet.V5, ID: "tables", Buffer: 16 << 10})
		if err != nil {
			return err
		}
		defer c.Abort()
		c.SetDeadline(time.Now().Add(growthTime))
		payload, window := make([]byte, size), min(500, 2<<20/size)
		_, _ = rand.Read(payload) // never fails; random bytes do not compress
		for sent := 0; sent < items; sent += window {
			var b []byte
			some := min(window, items-sent)
			for i := range some {
				topic := fmt.Sprintf("fleet/%d/device%d/state", (sent+i)%100, sent+i)
				b = packet.Append(b, packet.V5, &packet.Publish{Topic: topic, QoS: 1, Retain: true, PacketID: uint16(i + 1), Payload: payload})
			}
			if err := c.publishBatch(b, some); err != nil {
				return err
			}
		}
		return nil
	}
}

// leaveSessions is a largeTable.fill that leaves durable sessions with one subscription each.
func leaveSessions(ctx context.Context, addr string, items int) error {
	return parallel(ctx, 100, items, func(i int) error {
		c, err := dial(ctx, login{
			Address: addr, Version: packet.V5, ID: fmt.Sprint("device", i), Durable: true, Filter: fmt.Sprintf("fleet/device%d/cmd", i), QoS: 1,
		})
		if err == nil {
			c.Abort()
		}
		return err
	})
}

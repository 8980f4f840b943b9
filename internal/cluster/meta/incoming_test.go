package meta

import (
	"fmt"
	"io"
	"sync/atomic"
	"testing"
	"time"

	"github.com/hashicorp/raft"
)

// stuckSender sends only the beginning of one snapshot.
type stuckSender struct {
	*raft.InmemTransport
	next  *atomic.Bool  // shared by all senders: the next snapshot gets stuck
	stuck chan struct{} // closed when a snapshot is stuck
	end   waiter
}

// InstallSnapshot implements raft.Transport.
func (s stuckSender) InstallSnapshot(
	id raft.ServerID, at raft.ServerAddress, req *raft.InstallSnapshotRequest, resp *raft.InstallSnapshotResponse, data io.Reader,
) error {
	if s.next.CompareAndSwap(true, false) {
		data = io.MultiReader(io.LimitReader(data, 10), s.end)
		close(s.stuck)
	}
	return s.InmemTransport.InstallSnapshot(id, at, req, resp, data)
}

// waiter is a reader that blocks until it is closed, and then returns io.EOF.
type waiter chan struct{}

func (w waiter) Read([]byte) (int, error) {
	<-w
	return 0, io.EOF
}

// stuckSnapshot: a leader hangs while it sends a snapshot to a follower that was away. Raft reads
// the snapshot on the goroutine that votes and stops, without a deadline.
func stuckSnapshot(t *testing.T) {
	next, stuck, end := new(atomic.Bool), make(chan struct{}), make(waiter)
	defer close(end)
	nodes := cluster(t, 3, func(c *Config) {
		c.Transport = stuckSender{c.Transport.(*raft.InmemTransport), next, stuck, end}
		c.trailingLogs, c.SnapshotBytes = 4, 4<<10
	})
	lead := leaderOf(t, nodes)
	rest := except(nodes, lead)
	behind, other := rest[0], rest[1]
	behind.net.disconnect(behind)
	for i := range 200 {
		mustRegister(t, lead, durable(fmt.Sprint("c", i)), Options{})
	}
	time.Sleep(2 * checkEvery)
	mustRegister(t, lead, durable("last"), Options{})
	time.Sleep(2 * checkEvery)
	behind.net.rejoin(behind)
	next.Store(true)
	<-stuck
	time.Sleep(10 * time.Millisecond) // the reader has begun
	lead.net.disconnect(lead)
	begin := time.Now()
	mustRegister(t, other, durable("again"), Options{})
	if d := time.Since(begin); d > snapshotSilence+3*time.Second {
		t.Errorf("the two others went on after %v", d)
	}
}

package simulation

import (
	"maps"
	"math/rand/v2"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/mqadmin/mqadmin/internal/observe/loss"
)

// Kill ends the process as kill -9 does: written data stays.
func (n *Node) Kill() { n.crash("kill -9", false) }

// PowerOff ends the host: data that was not synced is lost, and its connections stay open.
func (n *Node) PowerOff() { n.crash("power off", true) }

// crash disconnects the node from the network, and then takes its disk. The process ends by itself,
// without an effect on others.
func (n *Node) crash(how string, power bool) {
	p := n.running.Load()
	if p == nil {
		return
	}
	n.detach(how, power)
	n.running.Store(nil)
	p.stop()
}

// detach takes the network and the disk from the process, which may still be starting.
func (n *Node) detach(how string, power bool) {
	n.c.History.Add(n.Name, "%s", how)
	// Nothing leaves the process from here on. Its connections end only after the disk is copied, or it could store its
	// reaction to that, such as the wills of its clients.
	n.host.dead.Store(true)
	rng := rand.New(rand.NewPCG(n.c.Net.schedule.find("crash of "+n.Name).bits(), 0))
	if power {
		n.disk = n.disk.AfterPowerLoss(rng)
	} else {
		n.disk = n.disk.AfterKill(rng)
	}
	n.host.hasLostDisk.Store(true)
	n.c.Net.kill(n.host, power)
}

// Wipe gives a node that is down an empty disk.
func (n *Node) Wipe() {
	n.c.History.Add(n.Name, "empty disk")
	n.disk = newDisk(vfs.NewCrashableMem(), n.defects)
}

// FillDisk leaves no room on the node's disk, and EmptyDisk some again.
func (n *Node) FillDisk() {
	n.c.History.Add(n.Name, "disk full")
	n.defects.full.Store(true)
}

// EmptyDisk undoes FillDisk.
func (n *Node) EmptyDisk() {
	n.c.History.Add(n.Name, "room on the disk")
	n.defects.full.Store(false)
}

// SetDiskUsage sets the figures that the disk reports until the next crash. A broker looks for them only if it has found some at its start.
func (n *Node) SetDiskUsage(freeBytes, totalBytes uint64) {
	n.disk.mem.TestingSetDiskUsage(vfs.DiskUsage{AvailBytes: freeBytes, TotalBytes: totalBytes, UsedBytes: totalBytes - freeBytes})
}

// FailStore lets percentages of the reads and writes of the message store fail with an I/O error.
func (n *Node) FailStore(reads, writes int32) {
	n.c.History.Add(n.Name, "%d %% of the reads and %d %% of the writes of the message store fail", reads, writes)
	n.defects.badReads.Store(reads)
	n.defects.badWrites.Store(writes)
}

// SlowDownMetadata adds a time to each synced write of the Raft log.
func (n *Node) SlowDownMetadata(by time.Duration) { n.defects.metadataDelay.Store(int64(by)) }

// SpareOpening suspends the errors of FailStore until the next start has opened the stores. Otherwise
// hardly any start would get as far as running with a bad disk.
func (n *Node) SpareOpening() { n.defects.suspended.Store(true) }

// StepClock moves the node's wall clock. Timers keep running on the clock of the simulation, as they do
// on the monotonic clock of a real host.
func (n *Node) StepClock(by time.Duration) {
	n.c.History.Add(n.Name, "clock steps by %v", by)
	n.clockAhead.Add(int64(by))
}

// Lost identifies a count of `losses show`. Client is empty for the total of a reason.
type Lost struct{ Client, Reason string }

// Losses returns the losses that all present and former processes have counted.
func (c *Cluster) Losses() map[Lost]int {
	c.mu.Lock()
	defer c.mu.Unlock()
	return maps.Clone(c.lost)
}

// countLosses follows the ledger of a process. Its totals are of no use, because they include what earlier ones saved.
func (c *Cluster) countLosses(host *endpoint, ledger *loss.Ledger) {
	ledger.Observe(func(x loss.Loss) {
		if host.dead.Load() {
			return
		}
		c.mu.Lock()
		defer c.mu.Unlock()
		c.lost[Lost{Reason: x.Reason.String()}] += max(x.Messages, 1)
		if x.Client.ClientID != "" {
			c.lost[Lost{x.Client.ClientID, x.Reason.String()}] += max(x.Messages, 1)
		}
	})
}

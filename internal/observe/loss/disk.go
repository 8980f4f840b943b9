package loss

import (
	"slices"
	"time"
)

// Disk is a node whose queues were lost. Only that node knew how many messages they had.
type Disk struct {
	Node string
	// Sessions is the number of durable sessions that may have had messages there.
	Sessions int
	At       time.Time
}

// AddDisk records that the queues of some sessions on a node were lost.
func (l *Ledger) AddDisk(node string, sessions int) {
	if l == nil {
		return
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.changes.Add(1)
	l.disks = append(l.disksSince(MaxSince), Disk{Node: node, Sessions: sessions, At: time.Now()})
}

// Disks returns the disks that were lost in the last time, MaxSince at most, the oldest first.
func (l *Ledger) Disks(since time.Duration) []Disk {
	if l == nil {
		return nil
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.disksSince(since)
}

// disksSince is Disks for a caller that holds mu.
func (l *Ledger) disksSince(since time.Duration) []Disk {
	return slices.DeleteFunc(slices.Clone(l.disks), func(d Disk) bool { return time.Since(d.At) > since })
}

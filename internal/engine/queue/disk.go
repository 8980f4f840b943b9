package queue

import "github.com/mqadmin/mqadmin/internal/engine/diskshare"

// When the disks have no more room, a queue that is too large refuses its publishers. If it is also at a limit that the user has set,
// that limit decides, as it would with free disks.

// recordSize adds a stored message to the mean size. The queue estimates its bytes as the mean times its length, because it often
// deletes a message without reading it, and so could not keep a sum. The caller has locked q.mu.
func (q *Queue) recordSize(size int32) {
	q.meanSize += (float32(size) - q.meanSize) / float32(max(q.countWaiting(), 1))
}

// estimateBacklog returns the class and the size of the waiting messages, without unpacking the queue. The caller has locked q.mu.
func (q *Queue) estimateBacklog() (diskshare.Class, int64) {
	bytes := int64(float64(q.meanSize) * float64(q.readLengths().waiting))
	if q.att == nil {
		return diskshare.Offline, bytes
	}
	return diskshare.Active, bytes
}

// lacksDiskRoom reports whether the queue is among the backlogs that must not grow. The caller has locked q.mu.
func (q *Queue) lacksDiskRoom() bool {
	return q.stored && q.m.cfg.Disk.IsShort() && q.m.cfg.Disk.IsReached(q.estimateBacklog())
}

// refusesForDisk reports whether the queue must not grow, and no limit would drop a message.
func (in *arrival) refusesForDisk() bool {
	return in.q.lacksDiskRoom() && !in.isAtLimit(0)
}

// EachBacklog lists the stored queues.
func (m *Manager) EachBacklog(yield func(diskshare.Backlog) bool) {
	for _, q := range m.everyQueue() {
		if !q.stored {
			continue
		}
		q.mu.Lock()
		class, bytes := q.estimateBacklog()
		id := q.sessionID()
		q.mu.Unlock()
		if !yield(diskshare.Backlog{Class: class, Kind: diskshare.Session, Mountpoint: id.Mountpoint, Name: id.ClientID, Bytes: bytes}) {
			return
		}
	}
}

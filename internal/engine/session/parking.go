package session

import (
	"slices"
	"sync"

	"github.com/mqadmin/mqadmin/internal/base/fifo"
	"github.com/mqadmin/mqadmin/internal/base/latch"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/mqtt/topic"
)

// A client with Traits.AcksOutOfOrder may publish for all groups of a program, and one full group must not stop the others. So a job for
// a full destination is parked in a lane, together with the later jobs for that destination. All other jobs pass it.

// parking has the lanes of one connection, one for each destination that is full.
type parking struct {
	mu     sync.Mutex // guards lanes, and the jobs and topics of each
	lanes  []*lane
	shrunk latch.Changes
}

// lane has the parked jobs for one destination, in order. Its goroutine publishes them, and ends with the last one. The first job stays
// in the lane while it is being published, so that no new job overtakes it.
type lane struct {
	roomWait
	full   *FullError
	jobs   fifo.Queue[*delayedPublish]
	topics map[string]int // the number of jobs for each
}

// isFor reports whether a job would overtake those in the lane.
func (l *lane) isFor(name string) bool {
	_, filter, isGroup := topic.SplitShare(l.full.Subscription)
	return l.topics[name] > 0 || isGroup && topic.Match(filter, name)
}

// parkBehindOthers reports whether a job has joined a lane.
func (c *conn) parkBehindOthers(m *message.Message, o *PublishOptions, slot *ackSlot) bool {
	p := &c.listener.parking
	p.mu.Lock()
	i := slices.IndexFunc(p.lanes, func(l *lane) bool { return l.isFor(m.Topic) })
	if i >= 0 {
		c.addToLane(p.lanes[i], c.delay(m, o, slot, p.lanes[i].full))
	}
	p.mu.Unlock()
	if i >= 0 {
		c.awaitParkingRoom()
	}
	return i >= 0
}

// park takes a job for which the router has had no room.
func (c *conn) park(job *delayedPublish) {
	p := &c.listener.parking
	p.mu.Lock()
	i := slices.IndexFunc(p.lanes, func(l *lane) bool { return l.full.Destination == job.full.Destination })
	if i < 0 {
		l := &lane{full: job.full, topics: map[string]int{}}
		i, p.lanes = len(p.lanes), append(p.lanes, l)
		c.spawn(func() { c.publishLane(p, l) })
	}
	c.addToLane(p.lanes[i], job)
	p.mu.Unlock()
	c.awaitParkingRoom()
}

// addToLane counts the job apart from Budget.Incoming, which would slow other clients down. The caller has locked parking.mu.
func (c *conn) addToLane(l *lane, job *delayedPublish) {
	job.slot.size = 0
	c.m.parkedBytes.Add(int64(job.msg.Size()))
	l.jobs.Push(job)
	l.topics[job.msg.Topic]++
}

// awaitParkingRoom stops reading a producer that has parked jobs, while those of the node take too much memory.
func (c *conn) awaitParkingRoom() {
	p := &c.listener.parking
	hasRoom := func() bool {
		p.mu.Lock()
		defer p.mu.Unlock()
		return len(p.lanes) == 0 || c.m.parkedBytes.Load() < c.m.cfg.Budget.ParkedBytes()
	}
	if !hasRoom() {
		c.round.Yield()
		p.shrunk.Await(c.ctx, hasRoom)
	}
}

func (c *conn) publishLane(p *parking, l *lane) {
	for isEmpty := false; !isEmpty; {
		p.mu.Lock()
		job := l.jobs.Front()
		p.mu.Unlock()
		name, size := job.msg.Topic, job.msg.Size()
		c.publishDelayed(&l.roomWait, job)
		c.m.parkedBytes.Add(-int64(size))
		p.mu.Lock()
		l.jobs.PopFront()
		l.topics[name]--
		if l.topics[name] == 0 {
			delete(l.topics, name)
		}
		isEmpty = l.jobs.Len() == 0
		if isEmpty {
			p.lanes = slices.DeleteFunc(p.lanes, func(other *lane) bool { return other == l })
		}
		p.mu.Unlock()
		p.shrunk.Wake()
	}
}

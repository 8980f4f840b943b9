package session

import (
	"context"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/mqadmin/mqadmin/internal/base/budget"
	"github.com/mqadmin/mqadmin/internal/base/cadence"
	"github.com/mqadmin/mqadmin/internal/base/fifo"
	"github.com/mqadmin/mqadmin/internal/base/latch"
	"github.com/mqadmin/mqadmin/internal/base/wake"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/mqtt/packet"
	"github.com/mqadmin/mqadmin/internal/mqtt/topic"
	"github.com/mqadmin/mqadmin/internal/observe/tap"
)

// A publisher is slowed down while a destination is full. Its PUBLISH is delayed before it is accepted, and its later ones are deferred.
// Acknowledgements and PINGREQ are still handled, because the client may be the one that has to make room.

const (
	// The pauses between two attempts of the first publisher in a line.
	firstRoomPoll = time.Millisecond
	maxRoomPoll   = 32 * time.Millisecond
	// waitPoll is the time after which keepsWaiting is asked again.
	waitPoll = time.Second
	// maxDeferredForConsumer replaces maxDeferred; see mustReadOn and tryPark.
	maxDeferredForConsumer = 8 << 20
)

// delayedPublish is an authorized message for which a destination has had no room. It has not been accepted, so the client is not
// acknowledged yet. full is the result of the last attempt.
type delayedPublish struct {
	msg     *message.Message
	options PublishOptions
	slot    *ackSlot
	full    *FullError
}

// publishOrDelay routes a QoS 1 or 2 message, at once if there is room.
func (c *conn) publishOrDelay(m *message.Message, o *PublishOptions, slot *ackSlot) {
	if c.listener.AcksOutOfOrder && c.parkBehindOthers(m, o, slot) {
		return
	}
	slot.full, o.Full = nil, &slot.full
	o.MayOverdraw = c.mayOverdraw
	c.m.cfg.Router.Publish(m, *o, slot.routedFn)
	if slot.full == nil {
		return
	}
	delayed := c.delay(m, o, slot, slot.full)
	if c.listener.AcksOutOfOrder {
		c.park(delayed)
		return
	}
	d := c.startDeferring()
	d.hasOthers, d.hasDelayed = true, true
	if c.version != packet.V5 && c.parkIfLarge(d, slot.size) {
		slot.size = 0
	}
	d.delayed.Store(delayed)
	c.attachment.SetPublishing(!c.isMemberOf(slot.full))
}

func (c *conn) delay(m *message.Message, o *PublishOptions, slot *ackSlot, full *FullError) *delayedPublish {
	c.m.count.overflowDelayed.Inc()
	c.traceMessage(m, tap.Waiting, full.Destination+" is full")
	o.Waker = wake.Waker{}
	return &delayedPublish{m, *o, slot, full}
}

// The message of an MQTT 3 client may wait for days. So neither it nor the packets behind it may stay in Budget.Incoming, which would slow
// all other publishers down. They count against Budget.ParkedBytes instead.

// tryPark counts some bytes against Budget.ParkedBytes, and reports whether there was room. The caller has taken packetsLock.
func (c *conn) tryPark(d *deferredPackets, size int) (hasRoom bool) {
	if c.m.parkedBytes.Add(int64(size)) > c.m.cfg.Budget.ParkedBytes() {
		c.m.parkedBytes.Add(-int64(size))
		return false
	}
	d.parked += size
	return true
}

// parkIfLarge is tryPark for a packet that has been read already. A small one needs no room, and a large one without room ends the wait.
func (c *conn) parkIfLarge(d *deferredPackets, size int) (hasRoom bool) {
	if size <= maxDeferred || c.tryPark(d, size) {
		return true
	}
	d.lacksMemory.Store(true)
	return false
}

// unpark stops counting the packets that have been handled. The caller has taken packetsLock.
func (c *conn) unpark(d *deferredPackets) {
	held := len(d.data)
	if delayed := d.delayed.Load(); delayed != nil {
		held += delayed.msg.Size()
	}
	if handled := d.parked - held; handled > 0 {
		d.parked -= handled
		c.m.parkedBytes.Add(-int64(handled))
	}
}

// isMemberOf reports whether the client works for the group that is full. It must then go on getting jobs, or no room would appear.
func (c *conn) isMemberOf(full *FullError) bool {
	_, ok := c.m.cfg.Router.Subscription(c.client.ID, full.Subscription)
	return ok
}

// mustReadOn reports whether acknowledgements that would make room may be behind the packets of a delayed publisher.
func (c *conn) mustReadOn(d *deferredPackets) bool {
	return d.hasDelayed && len(d.data) < maxDeferredForConsumer && c.m.cfg.Budget.Pressure() == budget.Normal &&
		c.m.cfg.Router.CountSubscriptions(c.client.ID) > 0
}

// roomWait is the state that the messages share which wait one behind the other.
type roomWait struct {
	reader      atomic.Uint32 // a readerState
	lacksMemory atomic.Bool   // see parkIfLarge
	// fullSince is the time since which none of them has found room. Only the goroutine that publishes them uses it.
	fullSince time.Time
}

// publishDelayed routes or refuses a delayed PUBLISH. The packets that have waited with a refused one do not wait again.
func (c *conn) publishDelayed(d *roomWait, delayed *delayedPublish) {
	if d.fullSince.IsZero() {
		d.fullSince = time.Now()
	}
	isRouted := c.awaitRoom(delayed, d.fullSince.Add(c.m.cfg.Settings().OverflowWait)) || c.overdraw(delayed)
	for !isRouted && c.keepsWaiting(d, delayed) {
		c.reportFull(delayed.full)
		isRouted = c.awaitRoom(delayed, time.Now().Add(waitPoll)) || c.overdraw(delayed)
	}
	if isRouted {
		d.fullSince = time.Time{}
		return
	}
	if c.isEnding() {
		c.intake.Store(intakeIgnoring)
		c.traceMessage(delayed.msg, tap.Refused, delayed.full.Explain())
		delayed.slot.routedFn(PublishResult{Err: delayed.full})
		return
	}
	c.reportFull(delayed.full)
	if c.version != packet.V5 {
		c.intake.Store(intakeIgnoring) // no later message may overtake this one
		time.AfterFunc(refusalGrace, func() { c.fail(packet.ServerBusy, delayed.full.Error()) })
	}
	delayed.options.Full = nil
	c.m.cfg.Router.Publish(delayed.msg, delayed.options, delayed.slot.routedFn)
}

func (c *conn) isEnding() bool { return c.closed.Load() || c.m.shuttingDown.Load() }

// overdraw reports whether the router has taken the message of an MQTT 3 worker beyond a limit. A worker may acknowledge its job only
// after it has published the next one, and with MQTT 3 it cannot be told to give up.
func (c *conn) overdraw(delayed *delayedPublish) (isRouted bool) {
	if c.version == packet.V5 || c.isEnding() {
		return false
	}
	c.mayOverdraw, delayed.options.MayOverdraw = true, true
	return c.retryPublish(delayed)
}

// keepsWaiting reports whether a PUBLISH goes on waiting after overflow_wait, instead of being refused.
func (c *conn) keepsWaiting(d *roomWait, delayed *delayedPublish) bool {
	reader := readerState(d.reader.Load())
	switch {
	case c.isEnding():
		return false
	case delayed.full.IsBehind:
		return true
	case c.version == packet.V5: // the message may be the result of a job, which a refusal would fail
		return reader == readerRuns && c.attachment.HasUnfinishedJobs() && !c.isMemberOf(delayed.full)
	}
	// MQTT 3 can refuse only by closing the connection. That would publish the will, and the client would return with the same message.
	mayHideAcks := reader == readerPaused && c.attachment.CountExchanges().Outbound > 0
	isHarmful := mayHideAcks || d.lacksMemory.Load()
	return reader != readerEnded && !isHarmful && c.intake.Load() == intakeOpen
}

// awaitRoom reports whether the router has taken the message before the deadline.
func (c *conn) awaitRoom(delayed *delayedPublish, deadline time.Time) (isRouted bool) {
	ctx, cancel := context.WithDeadline(c.ctx, deadline)
	defer cancel()
	for ctx.Err() == nil && !c.m.shuttingDown.Load() {
		name := delayed.full.Destination
		leave := c.m.lines.awaitTurn(ctx, name)
		for pause := firstRoomPoll; ctx.Err() == nil && !c.m.shuttingDown.Load(); pause = min(2*pause, maxRoomPoll) {
			if c.retryPublish(delayed) {
				leave()
				return true
			}
			cadence.Pause(ctx, pause)
			if delayed.full.Destination != name {
				break
			}
		}
		leave()
	}
	return false
}

func (c *conn) retryPublish(delayed *delayedPublish) (isRouted bool) {
	c.m.awaitPublishPause(c.ctx, c.settings)
	if c.closed.Load() {
		return false
	}
	delayed.full, delayed.options.Full = nil, &delayed.full
	c.m.cfg.Router.Publish(delayed.msg, delayed.options, delayed.slot.routedFn)
	return delayed.full == nil
}

// lines lets the publishers that wait for one destination take turns, so that only one of them polls it.
type lines struct {
	mu     sync.Mutex
	byName map[string]*line
}

type line struct {
	turn    chan struct{}
	waiters int
}

// awaitTurn returns when the caller is the first in a line, or ctx has ended.
func (ls *lines) awaitTurn(ctx context.Context, name string) (leave func()) {
	l := ls.addWaiters(name, 1)
	select {
	case l.turn <- struct{}{}:
		return func() { <-ls.addWaiters(name, -1).turn }
	case <-ctx.Done():
		return func() { ls.addWaiters(name, -1) }
	}
}

func (ls *lines) addWaiters(name string, n int) *line {
	ls.mu.Lock()
	defer ls.mu.Unlock()
	if ls.byName == nil {
		ls.byName = map[string]*line{}
	}
	l := ls.byName[name]
	if l == nil {
		l = &line{turn: make(chan struct{}, 1)}
		ls.byName[name] = l
	}
	l.waiters += n
	if l.waiters == 0 {
		delete(ls.byName, name)
	}
	return l
}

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

package session

import (
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	"github.com/mqadmin/mqadmin/internal/base/budget"
	"github.com/mqadmin/mqadmin/internal/base/cadence"
	"github.com/mqadmin/mqadmin/internal/base/wake"
	"github.com/mqadmin/mqadmin/internal/engine/outbox"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/mqtt/packet"
	"github.com/mqadmin/mqadmin/internal/observe/tap"
)

// This file slows a publisher down while a destination is full. Its PUBLISH is delayed before it is accepted, and its later ones are
// deferred. Acknowledgements and PINGREQ are still handled, because the client may be the one that has to make room.

// ErrFull is the reason for refusing a message because of the limit of a shared group or a queue.
var ErrFull = errors.New("a shared group or a queue is full")

// FullError is ErrFull with the name of the destination.
type FullError struct {
	Destination string
	// Subscription is the filter of the members if the destination is a group.
	Subscription string
	// Purge is the command that empties the destination, if it is a queue.
	Purge string
}

// Error implements error.
func (e *FullError) Error() string {
	if e.Purge == "" {
		return e.Destination + " is full; try again later"
	}
	return e.Destination + " is full; try again later, or have an operator delete its messages with: " + e.Purge
}

// IsLackOfRoom reports whether an error refuses a message because of a limit. The loss has then been counted as loss.PublishRefused.
func IsLackOfRoom(err error) bool {
	limits := [...]error{ErrFull, ErrNoMemory, ErrRetainTooLarge, ErrRetainFull, outbox.ErrFull}
	return slices.ContainsFunc(limits[:], func(limit error) bool { return errors.Is(err, limit) })
}

// Unwrap returns ErrFull.
func (*FullError) Unwrap() error { return ErrFull }

const (
	// The pauses between two attempts of the first publisher in a line.
	firstRoomPoll = time.Millisecond
	maxRoomPoll   = 32 * time.Millisecond
	// workerPoll is the time after which isWorking is asked again.
	workerPoll = time.Second
	// maxDeferredForConsumer replaces maxDeferred; see mustReadOn.
	maxDeferredForConsumer = 8 << 20
)

type delayedPublish struct {
	msg     *message.Message
	options PublishOptions
	slot    *ackSlot
	full    *FullError
}

// publishOrDelay routes a QoS 1 or 2 message, at once if there is room.
func (c *conn) publishOrDelay(m *message.Message, o *PublishOptions, slot *ackSlot) {
	slot.full, o.Full = nil, &slot.full
	o.MayOverdraw = c.mayOverdraw
	c.m.cfg.Router.Publish(m, *o, slot.routedFn)
	if slot.full == nil {
		return
	}
	c.m.count.overflowDelayed.Inc()
	c.traceMessage(m, tap.Waiting, slot.full.Destination+" is full")
	o.Waker = wake.Waker{}
	d := c.startDeferring()
	d.hasOthers, d.hasDelayed = true, true
	d.delayed.Store(&delayedPublish{m, *o, slot, slot.full})
	c.attachment.SetPublishing(!c.isMemberOf(slot.full))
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

// publishDelayed routes or refuses the delayed PUBLISH, if there is one. The packets that have waited with a refused one do not wait again.
func (c *conn) publishDelayed(d *deferredPackets) {
	delayed := d.delayed.Load()
	if delayed == nil {
		return
	}
	defer d.delayed.Store(nil)
	if d.fullSince.IsZero() {
		d.fullSince = time.Now()
	}
	isRouted := c.awaitRoom(delayed, d.fullSince.Add(c.m.cfg.Settings().OverflowWait))
	for !isRouted && !d.isAwaited.Load() && c.isWorking(delayed) {
		isRouted = c.awaitRoom(delayed, time.Now().Add(workerPoll))
	}
	if isRouted {
		d.fullSince = time.Time{}
		return
	}
	if c.closed.Load() || c.m.shuttingDown.Load() {
		c.intake.Store(intakeIgnoring)
		c.traceMessage(delayed.msg, tap.Refused, delayed.full.Error())
		delayed.slot.routedFn(PublishResult{Err: delayed.full})
		return
	}
	// A worker may acknowledge its job only after it has published the next one. With MQTT 3 it cannot be told to give up.
	if c.version != packet.V5 {
		c.mayOverdraw, delayed.options.MayOverdraw = true, true
		if c.retryPublish(delayed) {
			d.fullSince = time.Time{}
			return
		}
		c.intake.Store(intakeIgnoring) // no later message may overtake this one
		time.AfterFunc(refusalGrace, func() { c.fail(packet.ServerBusy, delayed.full.Error()) })
	}
	delayed.options.Full = nil
	c.m.cfg.Router.Publish(delayed.msg, delayed.options, delayed.slot.routedFn)
}

// isWorking reports whether a delayed PUBLISH may be the result of a job that the client still holds. A refusal would fail that job.
func (c *conn) isWorking(delayed *delayedPublish) bool {
	return c.ctx.Err() == nil && !c.m.shuttingDown.Load() && c.attachment.HasUnfinishedJobs() && !c.isMemberOf(delayed.full)
}

// awaitRoom reports whether the router has taken the message before the deadline.
func (c *conn) awaitRoom(delayed *delayedPublish, deadline time.Time) bool {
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

func (c *conn) retryPublish(delayed *delayedPublish) bool {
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

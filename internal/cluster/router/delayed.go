package router

import (
	"cmp"
	"context"
	"time"

	"github.com/mqadmin/mqadmin/internal/base/cadence"
	"github.com/mqadmin/mqadmin/internal/engine/group"
	"github.com/mqadmin/mqadmin/internal/engine/group/dispatch"
	"github.com/mqadmin/mqadmin/internal/engine/session"
	"github.com/mqadmin/mqadmin/internal/engine/txn"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/observe/loss"
	"github.com/mqadmin/mqadmin/internal/observe/metrics"
)

// This file stores the messages that have a due time, and publishes them when it has come.

const (
	// releaseRest is the shortest pause after a turn without work, because each batch of new messages asks for another.
	releaseRest = 10 * time.Millisecond
	// lateAfter is the lateness from which delayed_late counts a message.
	lateAfter = time.Second
)

type delayedCounters struct{ accepted, refused, published, late, unmatched *metrics.Counter }

func newDelayedCounters(m *metrics.Registry) delayedCounters {
	return delayedCounters{
		accepted:  m.Counter("delayed_accepted", "Messages that were stored to be published later."),
		refused:   m.Counter("delayed_refused", "Messages that were refused because of max_delayed_messages or max_delayed_bytes."),
		published: m.Counter("delayed_published", "Delayed messages that were published."),
		late:      m.Counter("delayed_late", "Delayed messages that were published more than a second after they were due."),
		unmatched: m.Counter("delayed_unmatched", "Delayed messages that had no subscriber when they were published."),
	}
}

// storeDelayed is routeMessage for a message with a due time.
func (r *Router) storeDelayed(m *message.Message, o *session.PublishOptions, p *pending) error {
	r.cfg.Txns.AwaitRoom(o.Waker)
	tx := r.cfg.Txns.Begin(o.Waker)
	defer tx.Commit()
	if err := r.checkDelayed(tx, m, o); err != nil {
		return err
	}
	if o.Inbound != nil {
		if err := o.Inbound.StoreInbound(tx); err != nil {
			return err
		}
	}
	m = r.recordDelay(m, o.Sender, o.Due)
	if o.Receipt != nil {
		o.Receipt.JobID = m.FindJobID(0)
		o.Receipt.Key.IsUnchecked = m.Properties.FindJobKey() != "" // its groups see it when it is due
	}
	r.groups.Delayed().Add(tx, m, o.Due, cmp.Or(dispatch.Policy(o.SharePolicy), r.cfg.Settings().Policy), o.Resent)
	r.counters.delayed.accepted.Inc()
	p.isAccepted = true
	p.addMatched(1)
	tx.Answer(p.finishFunc)
	return nil
}

func (r *Router) checkDelayed(tx *txn.Tx, m *message.Message, o *session.PublishOptions) error {
	if err := r.cfg.Txns.Admit(); err != nil {
		if m.QoS == 0 {
			r.recordLoss(loss.PublishFailed, m.Publisher, m)
		}
		return err
	}
	if o.IsFinal || r.groups.Delayed().HasRoom(tx) {
		return nil
	}
	if o.Full == nil { // otherwise the publisher waits for room
		r.counters.delayed.refused.Inc()
	}
	return &session.FullError{Destination: "the store for delayed messages (max_delayed_messages, max_delayed_bytes)"}
}

// Gate reports whether this node would handle the PUBLISH of a client now, and whether it would do so without a majority.
type Gate func() (isOpen, allowNetsplit bool)

// ReleaseDelayed publishes the delayed messages when they are due, until ctx ends.
func (r *Router) ReleaseDelayed(ctx context.Context, gate Gate) {
	timer := time.NewTimer(group.NoTurnNeeded)
	defer timer.Stop()
	for {
		select {
		case <-r.groups.Delayed().Changes():
		case <-timer.C:
		case <-ctx.Done():
			return
		}
		pause := time.Duration(0)
		for pause == 0 && ctx.Err() == nil {
			pause = r.runReleaseTurn(ctx, gate)
		}
		timer.Reset(pause)
		cadence.Pause(ctx, releaseRest)
	}
}

// releaseTurn publishes the messages of one turn. It waits for them as a publisher waits for its acknowledgements, so delayed messages
// never fill the way to the disk or to another node.
type releaseTurn struct {
	r             *Router
	allowNetsplit bool
	sent          []sentRelease
}

type sentRelease struct {
	*group.Release
	result chan session.PublishResult
}

// runReleaseTurn returns the time until the next turn.
func (r *Router) runReleaseTurn(ctx context.Context, gate Gate) time.Duration {
	isOpen, allowNetsplit := gate()
	hasMajority := r.quorum.Load()
	if !isOpen || !hasMajority && !allowNetsplit {
		return group.NoTurnNeeded
	}
	t := releaseTurn{r: r, allowNetsplit: allowNetsplit}
	pause := r.groups.Delayed().ReleaseDue(t.publish)
	for _, sent := range t.sent {
		select {
		case result := <-sent.result:
			t.finish(sent.Release, result)
		case <-ctx.Done():
			return group.NoTurnNeeded
		}
	}
	if pause == 0 && len(t.sent) == 0 && r.cfg.Txns.Flush(ctx) != nil { // the turn has only moved messages
		return group.NoTurnNeeded
	}
	return pause
}

// takeRelease takes the place of a publisher's packet identifier, so the message leaves its segment in the batch that routes it.
type takeRelease struct{ *group.Release }

func (t takeRelease) StoreInbound(tx *txn.Tx) error { return t.Take(tx) }

// publish returns the obstacle for a message that it has not taken.
func (t *releaseTurn) publish(d *group.Release) (obstacle string) {
	m := *t.r.recordDelay(d.Message, message.Sender{}, d.Due) // release 0.5 has stored it without an origin
	m.ID = t.r.cfg.NewID()                                    // the default expiry may change the message, and the store keeps only one for each id
	if t.r.awaitsSubscribers(&m) {
		return "the subscribers of " + m.Topic
	}
	var full *session.FullError
	o := session.PublishOptions{AllowNetsplit: t.allowNetsplit, SharePolicy: string(d.Policy), Inbound: takeRelease{d}, IsRepeat: d.IsRouted, Full: &full}
	result := make(chan session.PublishResult, 1)
	t.r.Publish(&m, o, func(res session.PublishResult) { result <- res })
	switch {
	case d.IsTaken() || d.IsRouted:
		t.sent = append(t.sent, sentRelease{d, result})
		return ""
	case full != nil:
		return full.Destination
	}
	return "the disk or the spool"
}

// awaitsSubscribers reports whether a message would reach nobody while clients may still be reconnecting after the failure of a node.
func (r *Router) awaitsSubscribers(m *message.Message) bool {
	if m.Retain || r.KnowsAllMembers() {
		return false
	}
	recent := r.matches.Get().(*recentMatches)
	defer r.matches.Put(recent)
	return r.findDestinations(recent, m, forAll).isEmpty()
}

// finish needs no error for a routed message, because a batch that has failed is written again.
func (t *releaseTurn) finish(d *group.Release, result session.PublishResult) {
	if d.NeedsRetaining() {
		d.FinishRetaining(result.Err)
	}
	if d.IsRouted {
		return
	}
	counters := &t.r.counters.delayed
	counters.published.Inc()
	if d.Lateness > lateAfter {
		counters.late.Inc()
	}
	if result.Matched == 0 {
		counters.unmatched.Inc()
	}
}

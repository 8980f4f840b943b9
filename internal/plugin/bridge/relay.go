package bridge

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/mqadmin/mqadmin/internal/base/cadence"
	"github.com/mqadmin/mqadmin/internal/mqtt/packet"
)

// relay forwards packets between the two connections of a bridge. A message in transit is always stored in the
// bridge's session at this broker or at the remote one. If one connection breaks, both are opened again, and both
// brokers repeat their unfinished messages.
type relay struct {
	b             *bridge
	local, remote *end
	remoteCluster string     // "" if the remote broker is of another kind
	failed        chan error // has the first error
	hasFailed     atomic.Bool

	mu sync.Mutex // guards the fields below
	*memory
	out, in    *flow
	unreleased unreleased
	replay     replay
	pings      pings
	marks      marks

	subscribing *subscription // awaits its SUBACK
	missing     int           // number of subscriptions that are not confirmed
	isStarted   bool          // the first subscriptions are answered, and messages may be sent

	backlog        int // number of messages that waited at the beginning
	isBacklogSent  bool
	backlogCheckAt time.Time

	state   State
	timer   *time.Timer
	timerAt time.Time // zero while the timer is stopped
}

// localError is a failure of the connection to this broker.
type localError struct{ error }

func (e localError) Error() string { return "this broker: " + e.error.Error() }

// disconnect is a DISCONNECT from a broker.
type disconnect struct {
	reason packet.Reason
	text   string
}

func (d *disconnect) Error() string {
	return strings.TrimSpace("the broker closed the connection: " + d.reason.String() + " " + d.text)
}

// errTwin is the error if a remote broker of MQTT 5 reports a takeover.
var errTwin = errors.New("another client connected with the bridge's client id: give either that client or the bridge a different client_id")

func newRelay(b *bridge, local, remote *end, window int) *relay {
	r := &relay{b: b, memory: b.memory, local: local, remote: remote, remoteCluster: clusterOf(remote.ack), failed: make(chan error, 1), marks: marks{}}
	r.out, r.in = newFlow(r, local, remote, window, &r.outBackoff), newFlow(r, remote, local, maxIncoming, &r.inBackoff)
	r.timer = time.NewTimer(0)
	return r
}

// fail ends the relay. Only the first error counts.
func (r *relay) fail(e *end, err error) {
	if e == r.local {
		err = localError{err}
	}
	if !r.hasFailed.Swap(true) {
		r.failed <- err
	}
}

// run relays until ctx ends or one of the connections breaks.
func (r *relay) run(ctx context.Context, keepAlive time.Duration) error {
	ctx, cancel := context.WithCancel(ctx)
	var wg sync.WaitGroup
	for _, e := range []*end{r.local, r.remote} {
		wg.Go(func() { r.fail(e, r.read(ctx, e)) })
		wg.Go(func() { r.fail(e, e.write()) })
	}
	defer func() {
		cancel()
		r.hasFailed.Store(true)
		r.advance() // forwards the acknowledgements that came before the error
		r.timer.Stop()
		r.remote.close()
		r.local.close()
		wg.Wait()
	}()
	var ping <-chan time.Time
	if keepAlive > 0 {
		t := time.NewTicker(keepAlive)
		defer t.Stop()
		ping = t.C
	}
	for {
		select {
		case <-ctx.Done():
			return ctx.Err()
		case err := <-r.failed:
			return err
		case <-ping:
			r.mu.Lock()
			r.ping()
		case <-r.timer.C:
			r.mu.Lock()
			r.timerAt = time.Time{}
		}
		r.mu.Unlock()
		r.advance()
	}
}

// read handles the packets from one connection. Those of a burst are forwarded together.
func (r *relay) read(ctx context.Context, e *end) error {
	for {
		p, err := e.next()
		if err != nil {
			return err
		}
		if p, ok := p.(*packet.Publish); ok && e == r.local && r.isOutdated(ctx, p) {
			p.Retain = false
		}
		r.mu.Lock()
		err = r.handle(e, p, time.Now())
		r.mu.Unlock()
		if err != nil {
			return err
		}
		if e.buffered() {
			continue
		}
		r.advance()
		if e == r.remote && !cadence.Await(ctx, pollInterval/10, r.mayReadRemote) {
			return ctx.Err()
		}
	}
}

// mayReadRemote reports whether there is room for more messages from the remote broker. The connection to this broker is
// always read, or each side could wait for the other.
func (r *relay) mayReadRemote() bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.in.isBehind() {
		r.remote.noteRead() // the remote broker is not silent
		return false
	}
	return true
}

// handle handles one packet from e.
func (r *relay) handle(e *end, p packet.Packet, now time.Time) error {
	sent, answered := r.out, r.in // the flow whose messages e sends, and the one that it answers
	if e == r.remote {
		sent, answered = r.in, r.out
	}
	switch p := p.(type) {
	case *packet.Publish:
		return r.onPublish(sent, p, false, now)
	case oversized:
		return r.onPublish(sent, p.Publish, true, now)
	case *packet.Ack:
		switch {
		case p.Kind == packet.TypePubrel:
			if e == r.remote {
				r.unreleased.onUsed(p.PacketID, true, now)
			}
			sent.onRelease(p.PacketID, now)
		case e == r.remote || !r.unreleased.takeAnswer(p):
			answered.onAnswer(p, now)
		}
	case *packet.Suback:
		if e == r.remote {
			r.onSuback(p, now)
		}
	case *packet.Pingresp:
		r.pings.answered++
	case *packet.Disconnect:
		if p.Reason == packet.SessionTakenOver && e == r.remote {
			return errTwin
		}
		return &disconnect{p.Reason, p.ReasonString}
	}
	return nil
}

// advance sends everything that may be sent now, and sets the timer for what has to wait.
func (r *relay) advance() {
	r.mu.Lock()
	now := time.Now()
	if len(r.unreleased.unrepeated) > 0 && !r.isAhead(now, r.unreleased.until) {
		r.unreleased.releaseAll(now)
	}
	r.checkBacklog(now)
	if !r.hasFailed.Load() {
		r.subscribeNext(now)
		// No message is sent beside the first SUBSCRIBEs, so that a closed connection has one possible cause.
		if r.isStarted = r.isStarted || r.subscribing == nil; r.isStarted {
			r.out.send(now)
			r.sendRetained(now)
		}
		if err := r.checkAnswers(now); err != nil {
			r.fail(r.remote, err)
		}
		r.showState()
	}
	r.in.send(now)
	r.mu.Unlock()
	r.remote.flush()
	r.local.flush()
}

// showState reports the bridge as connected once messages can flow.
func (r *relay) showState() {
	state := Connected
	switch {
	case r.out.isStalled() || r.in.isStalled():
		state = Stalled
	case !r.isStarted, r.state == "" && (r.subscribing != nil || r.missing > 0 && !r.unreleased.isEmpty()):
		return
	}
	if state == r.state {
		return
	}
	if r.state == "" && r.outBackoff.streak == 0 {
		r.b.log.Info("a bridge is connected", "remote", r.b.cfg.Address)
	}
	r.state = state
	r.b.setState(state, "")
}

// isAhead reports whether a time is still to come. If so, advance is called then.
func (r *relay) isAhead(now, at time.Time) bool {
	if !now.Before(at) {
		return false
	}
	r.wakeAt(at)
	return true
}

func (r *relay) wakeAt(at time.Time) {
	if r.timerAt.IsZero() || at.Before(r.timerAt) {
		r.timerAt = at
		r.timer.Reset(time.Until(at))
	}
}

// ending describes how a relay has ended.
type ending struct {
	err error
	// hadUnanswered: messages were on their way. isRetry: that was one message which had failed before, or a probe.
	hadUnanswered, isRetry bool
}

// conclude records what the end of the relay says about the packets that were unanswered.
func (r *relay) conclude(err error) ending {
	defer r.in.close()
	defer r.out.close()
	defer r.b.setMissing(nil)
	if _, isLocal := errors.AsType[localError](err); isLocal || errors.Is(err, context.Canceled) {
		return ending{err: err}
	}
	now, cause := time.Now(), describeError(err)
	isSuspicious := !errors.Is(err, errSilent) && !errors.Is(err, errTwin)
	if d, ok := errors.AsType[*disconnect](err); ok {
		isSuspicious = isFinal(d.reason) || d.reason >= packet.UnspecifiedError && d.reason <= packet.ImplementationSpecificError
	}
	if s := r.subscribing; s != nil {
		s.breaksConnection = true
		r.onSubscribeFailed(s, cause, now)
		isSuspicious = false
	}
	e := ending{err: fmt.Errorf("remote broker: %s", cause), hadUnanswered: r.out.unanswered > 0}
	e.isRetry = r.out.onBroken(cause, isSuspicious, now)
	return e
}

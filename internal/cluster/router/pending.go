package router

import (
	"errors"
	"fmt"
	"sync/atomic"

	"github.com/mqadmin/mqadmin/internal/base/wake"
	"github.com/mqadmin/mqadmin/internal/cluster/peer"
	"github.com/mqadmin/mqadmin/internal/engine/group"
	"github.com/mqadmin/mqadmin/internal/engine/queue"
	"github.com/mqadmin/mqadmin/internal/engine/session"
	"github.com/mqadmin/mqadmin/internal/engine/txn"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/observe/loss"
	"github.com/mqadmin/mqadmin/internal/observe/metrics"
)

// pending tracks the destinations of one message until all have answered.
type pending struct {
	waiting    atomic.Int32 // destinations without an answer
	matched    int          // destinations with a matching subscription; changed only by the caller of newPending
	isAccepted bool         // see session.PublishResult; changed only by the caller of newPending
	err        atomic.Pointer[error]
	done       func(session.PublishResult)
	// reply replaces done for a frame of the node named from.
	reply  func(peer.Code)
	from   string
	router *Router
	// These method values are allocated once.
	onDeliveredFunc func(error)
	finishFunc      txn.Done
}

// newPending returns a pending with the caller as its first destination, so that it cannot complete
// before the caller has added all others.
func (r *Router) newPending() *pending {
	p := r.pendings.Get().(*pending)
	p.matched, p.isAccepted = 0, false
	if p.waiting.Load() != 1 { // Store takes longer than Load
		p.waiting.Store(1)
	}
	return p
}

func (p *pending) addDestination() { p.waiting.Add(1) }

// addMatched adds n destinations with a matching subscription.
func (p *pending) addMatched(n int) {
	p.matched += n
	p.waiting.Add(int32(n))
}

// finishDestination records the answer of one destination. The last answer completes the message.
func (p *pending) finishDestination(err error) { p.finishDestinationIn(err, wake.Waker{}) }

// finishDestinationIn is finishDestination for a goroutine that handles many answers in one round.
func (p *pending) finishDestinationIn(err error, by wake.Waker) {
	if err != nil {
		first := err // the address of err would move it to the heap even without an error
		p.err.CompareAndSwap(nil, &first)
	}
	// Only a destination without an answer adds others, so the last one can skip the slow Add.
	if p.waiting.Load() == 1 || p.waiting.Add(-1) == 0 {
		p.complete(by)
	}
}

// complete reports the result after the last answer.
func (p *pending) complete(by wake.Waker) {
	var err error
	if first := p.err.Load(); first != nil {
		err = *first
		p.err.Store(nil)
	}
	matched, isAccepted := p.matched, p.isAccepted
	done, reply, from, r := p.done, p.reply, p.from, p.router
	p.done = nil
	p.reply = nil
	p.from = ""
	r.pendings.Put(p)
	if reply != nil {
		r.answerFrame(from, reply, err)
		return
	}
	done(session.PublishResult{Matched: matched, IsAccepted: isAccepted, Err: err, Waker: by})
}

// onDelivered handles the answer of a queue.
func (p *pending) onDelivered(err error) { p.finishDestination(ignoreDrop(err)) }

// ignoreDrop returns nil for a message that a queue has dropped because of a limit or an ended session. That does not fail the
// PUBLISH, and the queue counts it.
func ignoreDrop(err error) error {
	if err == nil || errors.Is(err, queue.ErrFull) || errors.Is(err, queue.ErrNoSession) {
		return nil
	}
	return err
}

// atMostOnce handles the answers to QoS 0 messages. Nothing waits for them, so a refusal is only
// counted.
type atMostOnce struct {
	failed *metrics.Counter
	losses *loss.Ledger
}

func (a *atMostOnce) Answer(code peer.Code, err error, _ wake.Waker) {
	if err != nil || code != peer.CodeAccepted {
		a.failed.Inc()
		a.losses.Add(loss.Loss{Reason: loss.NodeUnreachable})
	}
}

// Fail implements peer.FailedReply. The message counts as one loss, because the number of receivers
// on the other node is unknown.
func (a *atMostOnce) Fail(m *message.Message, _ error) {
	a.failed.Inc()
	a.losses.Add(loss.Loss{Reason: loss.NodeUnreachable, Client: message.SessionID{Mountpoint: m.Mountpoint}, Topic: m.Topic})
}

// Answer implements peer.Reply for the answer of another node.
func (p *pending) Answer(code peer.Code, err error, by wake.Waker) {
	if err == nil && code != peer.CodeAccepted {
		err = fmt.Errorf("another node answered %v", code)
	}
	if err != nil {
		p.router.counters.remoteFailed.Inc()
	}
	p.finishDestinationIn(err, by)
}

// The remaining functions fill in session.PublishOptions.Receipt. MQTT clients get no receipt, and pay nothing for it.

// needsReceiptTime reports whether the ID of the job has to be known, and depends on the time at which the groups receive it.
func (a *acceptance) needsReceiptTime() bool {
	return a.o.Receipt != nil && len(a.jobs) > 0 && a.m.FindJobID(0).UnixMicro == 0
}

// acceptWithReceipt adds the job to a group. A group that drops the job at once still counts as a match, but has not taken it.
func (a *acceptance) acceptWithReceipt(tx *txn.Tx, g *roster) {
	arrival := a.arrivalAt(g)
	arrival.KeyResult = &a.o.Receipt.Key
	if a.o.Receipt.Groups == 0 {
		*arrival.KeyResult = message.KeyResult{} // a producer presets it for a job that it has sent before
	}
	switch a.r.groups.Accept(tx, arrival) {
	case group.Taken:
		a.p.matched++
		a.o.Receipt.Groups++
		a.o.Receipt.JobID = a.m.FindJobID(int64(a.receivedAt))
	case group.Dropped:
		a.p.matched++
		a.droppedJobs++
	case group.Unmatched:
	}
}

// noteDiscard completes a receipt after the message has gone to all destinations. matched includes those that have not taken it.
func noteDiscard(receipt *session.Receipt, m *message.Message, to *scratch, matched, droppedJobs int) {
	isKept := m.Retain || len(to.histories) > 0
	switch {
	case isKept || matched > to.withheld+droppedJobs:
	case len(to.groups) > 0:
		receipt.Discarded = session.DiscardedDropped
	default:
		receipt.Discarded = session.DiscardedUnmatched
	}
}

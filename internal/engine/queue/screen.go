package queue

import (
	"slices"
	"sync"

	"github.com/mqadmin/mqadmin/internal/engine/group/fate"
	"github.com/mqadmin/mqadmin/internal/engine/txn"
	"github.com/mqadmin/mqadmin/internal/observe/loss"
)

// A connection can have each message checked just before it is sent. A message that fails is withheld. Unlike a blocked message, a
// withheld one leaves the queue. It does not count as sent, so a withheld job returns to its group as if the member had never had it.
//
// The check may have to wait for a plugin, which is not allowed under Queue.mu. Pull therefore stops at the first undecided message,
// collects the questions for the next few, releases the lock, asks them in resolveScreen, and continues with the answers.

// Subject is the part of a message on which a DeliveryCheck decides. Group and Filter are those of Delivery.
type Subject struct{ Group, Filter, Topic string }

// Verdict is the answer of a DeliveryCheck.
type Verdict uint8

// The verdicts.
const (
	Undecided Verdict = iota
	Allowed
	Withheld
	// Unsubscribed is Withheld for a message whose subscription has ended. The client may get such a job after it has subscribed again.
	Unsubscribed
)

func (v Verdict) isRefusal() bool { return v == Withheld || v == Unsubscribed }

// DeliveryCheck decides which messages a connection is sent.
type DeliveryCheck interface {
	// TryDecide is called under the lock of the queue. It returns Undecided if it would have to wait.
	TryDecide(Subject) Verdict
	// Decide is called by Pull without a lock, and may wait. It returns Undecided only if the connection has ended.
	Decide(Subject) Verdict
}

// screen applies a DeliveryCheck to the packets of one connection. Only the goroutine that calls Pull uses the fields
// after check. A nil *screen allows everything.
type screen struct {
	check DeliveryCheck
	// inquiry is nil unless the current call of Pull has needed Decide.
	inquiry *inquiry
	// hasWithheldInWindow says that the next packet of the window is withheld. Removing it needs a transaction.
	hasWithheldInWindow bool
}

// inquiry has the subjects that need Decide, and its results. They apply until the end of the call of Pull.
type inquiry struct {
	questions []Subject
	answers   map[Subject]Verdict
}

// inquiryPool has empty inquiries, so that a pull allocates nothing and an idle connection keeps nothing.
var inquiryPool = sync.Pool{New: func() any { return &inquiry{answers: map[Subject]Verdict{}} }}

func (i *inquiry) dropQuestions() {
	if i != nil {
		clear(i.questions)
		i.questions = i.questions[:0]
	}
}

// CheckDeliveries has each further message of the connection checked. Only the first call has an effect.
func (a *Attachment) CheckDeliveries(check DeliveryCheck) {
	a.q.mu.Lock()
	defer a.q.mu.Unlock()
	if a.screen == nil {
		a.screen = &screen{check: check}
	}
}

// isWithheld reports whether the connection is known to refuse a message. Such a message does not enter the queue, where it
// would take the place of others. The caller has locked q.mu.
func (q *Queue) isWithheld(s Subject) bool {
	return q.att != nil && q.att.screen != nil && q.att.screen.check.TryDecide(s) == Withheld
}

// isArrivalWithheld is isWithheld for the session's own subscriptions, also while it is offline. The caller has locked q.mu.
func (q *Queue) isArrivalWithheld(d *Delivery) bool {
	if d.Group != "" {
		return false
	}
	if q.hasOfflineRules() {
		return q.m.cfg.OfflineRules.IsWithheld(q.sessionID(), d.Message.Topic)
	}
	return q.isWithheld(d.subject())
}

func (e *entry) subject() Subject { return Subject{e.group, e.filter, e.msg.Topic} }

func (d *Delivery) subject() Subject { return Subject{d.Group, d.Filter, d.Message.Topic} }

func (s *screen) findVerdict(e *entry) Verdict {
	if v := s.check.TryDecide(e.subject()); v != Undecided || s.inquiry == nil {
		return v
	}
	return s.inquiry.answers[e.subject()]
}

// isStopped reports whether the pull cannot continue before resolveScreen.
func (s *screen) isStopped() bool { return s != nil && (s.hasQuestions() || s.hasWithheldInWindow) }

func (s *screen) hasQuestions() bool { return s.inquiry != nil && len(s.inquiry.questions) > 0 }

func (s *screen) addQuestion(e *entry) {
	if s.inquiry != nil && slices.Contains(s.inquiry.questions, e.subject()) {
		return
	}
	if s.findVerdict(e) != Undecided {
		return
	}
	if s.inquiry == nil {
		s.inquiry = inquiryPool.Get().(*inquiry)
	}
	s.inquiry.questions = append(s.inquiry.questions, e.subject())
}

// revealsMessage is false for a PUBREL, and for a PUBLISH that this connection has been sent before.
func (e *entry) revealsMessage() bool { return e.state < entryReceived && !e.sentHere }

// admitQueued reports whether the first packet of w.toSend may be sent. If not, it notes what resolveScreen has to do.
func (s *screen) admitQueued(w *inflight, limit int) bool {
	e := w.toSend.Front().e
	if !e.revealsMessage() {
		return true
	}
	switch s.findVerdict(e) {
	case Allowed:
		return true
	case Withheld, Unsubscribed:
		s.hasWithheldInWindow = true
	case Undecided:
		for _, o := range w.toSend.All()[:min(w.toSend.Len(), w.countFreePlaces(limit))] {
			if o.e.revealsMessage() {
				s.addQuestion(o.e)
			}
		}
	}
	return false
}

// countFreePlaces returns the number of messages that the connection could be sent now, between 1 and limit.
func (w *inflight) countFreePlaces(limit int) int {
	if w.maxMessages == 0 {
		return limit
	}
	return max(min(w.maxMessages-w.sentHere.messages, limit), 1)
}

// admitWaiting removes the withheld messages from the front of the backlog, and reports whether the next one may leave it.
// The caller has locked q.mu.
func (s *screen) admitWaiting(q *Queue, limit int) bool {
	b := &q.backlog
	for b.memory.Len() > 0 && !s.isStopped() {
		e := b.order.next(&b.memory)
		switch v := s.findVerdict(e); v {
		case Allowed:
			return true
		case Withheld, Unsubscribed:
			q.withholdEntry(b.order.popNext(&b.memory), v)
		case Undecided:
			if e.qos == 0 {
				s.addWaitingQuestions(q, limit)
			} else if q.inflight.hasRoom() {
				s.addWaitingQuestions(q, q.inflight.countFreePlaces(limit))
			}
			return false
		}
	}
	return false
}

// addWaitingQuestions asks about the next n messages of the backlog, so that they can be written together. The caller has locked q.mu.
func (s *screen) addWaitingQuestions(q *Queue, n int) {
	list := q.backlog.memory.All()
	for i := range min(n, len(list)) {
		if q.opts.LIFO {
			s.addQuestion(list[len(list)-1-i])
		} else {
			s.addQuestion(list[i])
		}
	}
}

// withholdEntry ends a message that has left the backlog or the window. A job returns to its group. The caller has locked q.mu.
func (q *Queue) withholdEntry(e *entry, v Verdict) {
	e.state = entryRemoved
	q.m.withheld.Inc()
	if v == Unsubscribed {
		q.finishJob(e, fate.Unavailable)
	} else {
		q.finishJob(e, fate.Forbidden)
	}
	q.deleteStored(e.seq)
	switch {
	case e.isJob():
	case v == Withheld:
		q.reportWithheld(e.msg)
	default:
		q.reportLoss(loss.NotAuthorized, e.msg)
	}
}

// withholdInWindow removes the withheld messages that have a packet identifier. A former connection may have received
// some of them, so their identifiers are retired. The caller has locked q.mu.
func (s *screen) withholdInWindow(tx *txn.Tx, q *Queue) {
	for _, e := range q.inflight.entries() {
		if !e.revealsMessage() {
			continue
		}
		v := s.findVerdict(e)
		if !v.isRefusal() {
			continue
		}
		was := *e
		if e.isJob() {
			e.job.IsBound = e.isBound()
		}
		q.inflight.removeEntry(e)
		q.withholdEntry(e, v)
		q.retireID(tx, &was)
	}
}

// resolveScreen does the work that has stopped a pull, and reports whether that may continue. The caller has not locked q.mu.
func (a *Attachment) resolveScreen(p *pull) (mayContinue bool) {
	s := p.screen
	if s.hasWithheldInWindow {
		s.hasWithheldInWindow = false
		s.inquiry.dropQuestions()
		a.q.commit(func(tx *txn.Tx) {
			if a.q.att == a {
				s.withholdInWindow(tx, a.q)
			}
		})
		return true
	}
	// Packets that count as sent must not wait for a slow check, and neither must the answers to the client.
	if len(p.packets) > 0 || len(s.inquiry.answers) > 0 {
		a.consumer.Wake()
		return false
	}
	for _, subject := range s.inquiry.questions {
		s.inquiry.answers[subject] = s.check.Decide(subject)
	}
	s.inquiry.dropQuestions()
	return true
}

// reset forgets the questions and answers at the end of a pull, so that the next one gets current verdicts.
func (s *screen) reset() {
	if s == nil {
		return
	}
	s.hasWithheldInWindow = false
	if i := s.inquiry; i != nil {
		s.inquiry = nil
		i.dropQuestions()
		clear(i.answers)
		inquiryPool.Put(i)
	}
}

package router

import (
	"errors"
	"sync"
	"time"

	"github.com/mqadmin/mqadmin/internal/base/cadence"
	"github.com/mqadmin/mqadmin/internal/cluster/meta/state"
	"github.com/mqadmin/mqadmin/internal/cluster/peer"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/mqtt/topic"
	"github.com/mqadmin/mqadmin/internal/observe/loss"
)

// This file delivers a message to a durable session that is not, or no longer, where the message was sent.

// recipientOf returns the name of a session for a frame.
func recipientOf(s *state.Session) peer.Recipient {
	return peer.Recipient{ClientID: s.ID.ClientID, Stamp: s.Stamp.Time}
}

// hasBegunAfter reports whether s began with a clean start that the node which named the recipient did not know.
func hasBegunAfter(s *state.Session, to peer.Recipient) bool { return s.CleanStartStamp > to.Stamp }

// errUnknownRecipient: the metadata has no such session, or the session has no subscription of the message.
var errUnknownRecipient = errors.New("the session or its subscription does not exist")

// followSession delivers m to a recipient on any node, and finishes one destination of p.
func (r *Router) followSession(to peer.Recipient, m *message.Message, isRepeated bool, p *pending) {
	r.sendToRecipient(to, m, isRepeated, func(err error) {
		switch {
		case errors.Is(err, errUnknownRecipient):
			r.recordUnknown(to, m)
			p.finishDestination(nil)
		case err != nil && p.mustStore:
			r.retryLater(func() { r.followSession(to, m, isRepeated, p) })
		default:
			p.finishDestination(err)
		}
	})
}

// recordUnknown counts m as lost if the session of a recipient has ended. If it exists, it has unsubscribed and
// does not want m.
func (r *Router) recordUnknown(to peer.Recipient, m *message.Message) {
	id := message.SessionID{Mountpoint: m.Mountpoint, ClientID: to.ClientID}
	if _, ok := r.cfg.Metadata.Session(id); !ok {
		r.recordLoss(loss.SessionEnded, id, m)
	}
}

// sendToRecipient delivers m to the present owner of a session. done gets nil when the owner has stored m or its
// loss is counted. It is not called if this node stops.
func (r *Router) sendToRecipient(to peer.Recipient, m *message.Message, isRepeated bool, done func(error)) {
	id := message.SessionID{Mountpoint: m.Mountpoint, ClientID: to.ClientID}
	s, ok := r.cfg.Metadata.Session(id)
	if !ok {
		done(errUnknownRecipient)
		return
	}
	if hasBegunAfter(s, to) {
		r.recordLoss(loss.SessionEnded, id, m)
		done(nil)
		return
	}
	hits := r.matchSession(id, m)
	if len(hits) == 0 {
		done(errUnknownRecipient)
		return
	}
	f := peer.Direct{Message: m, Session: id, QoS: hits[0].sub.qos, SubscriptionIDs: hits[0].ids, Repeated: isRepeated && m.QoS == 2}
	r.forwardToOwner(f, nil, func(code peer.Code) {
		if code == peer.CodeError {
			done(errNotStored)
			return
		}
		if code == peer.CodeNoSession {
			r.recordLoss(loss.SessionEnded, id, m)
		}
		done(nil)
	})
}

// matchSession returns one hit if a durable session receives m, and none otherwise.
func (r *Router) matchSession(id message.SessionID, m *message.Message) []hit {
	return matchSubscriptions(id, r.cfg.Subscriptions.Subscriptions(id), m)
}

// matchSubscriptions is matchSession for the given subscriptions of the session.
func matchSubscriptions(id message.SessionID, subs []message.Subscription, m *message.Message) []hit {
	var s scratch
	for _, sub := range subs {
		if !topic.IsShared(sub.Filter) && topic.Match(sub.Filter, m.Topic) {
			s.addUnlessOwn(m, id, subOptionsOf(sub, nil))
		}
	}
	return s.hits
}

// retries are the deliveries that have failed although the publisher has its acknowledgement. Their frames are not
// answered, so the senders keep them, and the window of a link limits their number.
type retries struct {
	mu      sync.Mutex
	waiting []func()
}

// retryPause is the time after which a failed delivery is tried again.
const retryPause = 500 * time.Millisecond

// retryLater calls retry after a pause, in the order of the calls, unless the router is closed before.
func (r *Router) retryLater(retry func()) {
	r.retries.mu.Lock()
	r.retries.waiting = append(r.retries.waiting, retry)
	isFirst := len(r.retries.waiting) == 1
	r.retries.mu.Unlock()
	if isFirst {
		r.startTask(r.runRetries)
	}
}

func (r *Router) runRetries() {
	if !cadence.Sleep(r.ctx, retryPause) {
		return
	}
	r.retries.mu.Lock()
	waiting := r.retries.waiting
	r.retries.waiting = nil
	r.retries.mu.Unlock()
	r.counters.retried.Add(len(waiting))
	for _, retry := range waiting {
		retry()
	}
}

package router

import (
	"context"
	"errors"
	"testing"

	"github.com/mqadmin/mqadmin/internal/cluster/meta/state"
	"github.com/mqadmin/mqadmin/internal/cluster/peer"
	"github.com/mqadmin/mqadmin/internal/engine/queue"
	"github.com/mqadmin/mqadmin/internal/engine/session"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
)

// TestRepeatedMessageGoesToTheFormerOwner: a former owner that is still a source checks whether the
// session received a repeated message. A message published for the first time goes to the new owner
// directly.
func TestRepeatedMessageGoesToTheFormerOwner(t *testing.T) {
	w := newWorld(t, nil)
	receive := func(repeated bool) (here, there int) {
		w.queues.got, w.links.sent = map[string][]queue.Delivery{}, nil
		code := peer.Code(99)
		f := &peer.Publish{Applied: 20, Repeated: repeated, Message: &message.Message{Topic: "t", QoS: 2}}
		w.Receive(context.Background(), peer.Identity{Node: 7}, f, func(c peer.Code) { code = c })
		if code != peer.CodeAccepted {
			t.Errorf("answered %v", code)
		}
		for _, f := range w.links.sent {
			if f.Session != clientID("d") {
				t.Errorf("sent %+v", f)
			}
		}
		return len(w.queues.got["d"]), len(w.links.sent)
	}
	w.meta.subs[clientID("d")] = []message.Subscription{{Filter: "t", QoS: 2}}
	w.changeSession(10, state.Session{Owner: other})
	w.changeSession(20, state.Session{Owner: self, Since: 20, Sources: []state.Source{{Node: other, Until: 20}}})
	if here, there := receive(false); here != 1 || there != 0 {
		t.Errorf("a new message: %d here, %d to the former owner", here, there)
	}
	if here, there := receive(true); here != 0 || there != 1 {
		t.Errorf("a repeated one: %d here, %d to the former owner", here, there)
	}
	w.changeSession(30, state.Session{Owner: self, Since: 20})
	if here, there := receive(true); here != 1 || there != 0 {
		t.Errorf("when that has told: %d here, %d to the former owner", here, there)
	}
}

// TestRepeatedMessageAsksAllFormerOwners: the session may have received a repeated message on any
// former owner that is still a source. One after the other checks it, and the last one without a
// record delivers it.
func TestRepeatedMessageAsksAllFormerOwners(t *testing.T) {
	const first, last = message.NodeID(21), message.NodeID(22)
	m := &message.Message{ID: message.ID{Origin: 9, Sequence: 1}, Topic: "t", QoS: 2}
	for _, c := range []struct {
		what    string
		session state.Session
		knows   bool
		frame   peer.Frame
		here    int
		to      message.NodeID // 0: no node
	}{
		{"the owner", state.Session{Owner: self, Sources: sourcesAt(last, first, self, last)}, false, &peer.Publish{Applied: 20, Repeated: true}, 0, first},
		{"an owner that knows it", state.Session{Owner: self, Sources: sourcesAt(first, self, last)}, true, &peer.Publish{Applied: 20, Repeated: true}, 0, 0},
		{"a former owner", state.Session{Owner: other, Sources: sourcesAt(first, self, last)}, false, &peer.Direct{Applied: 19, Session: clientID("d"), QoS: 2}, 0, last},
		{"a former owner that knows it", state.Session{Owner: other, Sources: sourcesAt(first, self, last)}, true, &peer.Direct{Applied: 19, Session: clientID("d"), QoS: 2}, 1, 0},
		{"a former owner that the message was matched for", state.Session{Owner: other, Sources: sourcesAt(self, last)}, false, &peer.Publish{Applied: 0, Repeated: true}, 0, other},
		{"one that knows it", state.Session{Owner: other, Sources: sourcesAt(self, last)}, true, &peer.Publish{Applied: 0, Repeated: true}, 0, 0},
		{"the owner, told by that", state.Session{Owner: self, Sources: sourcesAt(first, self, last)}, false, &peer.Direct{Applied: 20, Session: clientID("d"), QoS: 2, Repeated: true}, 0, first},
		{"the owner, without others", state.Session{Owner: self}, false, &peer.Direct{Applied: 20, Session: clientID("d"), QoS: 2, Repeated: true}, 1, 0},
		{"an owner that has lost the session since", state.Session{Owner: other, Sources: sourcesAt(first, self)}, false, &peer.Direct{Applied: 15, Session: clientID("d"), QoS: 2, Repeated: true}, 0, other},
		{"the last", state.Session{Owner: other, Sources: sourcesAt(first, last, self)}, false, &peer.Direct{Applied: 19, Session: clientID("d"), QoS: 2}, 1, 0},
	} {
		w := newWorld(t, nil)
		w.meta.subs[clientID("d")] = []message.Subscription{{Filter: "t", QoS: 2}}
		c.session.Since = 20
		w.changeSession(20, c.session)
		w.queues.has = map[message.ID]bool{m.ID: c.knows}
		var to message.NodeID
		w.links.answer = func(n message.NodeID, _ sentFrame) (peer.Code, error) {
			to = n
			return peer.CodeAccepted, nil
		}
		code := peer.Code(99)
		switch f := c.frame.(type) {
		case *peer.Publish:
			f.Message = m
		case *peer.Direct:
			f.Message = m
		}
		w.Receive(context.Background(), peer.Identity{Node: 7}, c.frame, func(got peer.Code) { code = got })
		if here := len(w.queues.got["d"]); here != c.here || to != c.to || code != peer.CodeAccepted {
			t.Errorf("%s: %d to the queue here, sent to %v, answered %v", c.what, here, to, code)
		}
	}
}

// TestRepeatedMessageThatNobodyTakes: a message whose session has moved is not acknowledged while
// the new owner is unreachable.
func TestRepeatedMessageThatNobodyTakes(t *testing.T) {
	w := newWorld(t, nil)
	w.meta.subs[clientID("d")] = []message.Subscription{{Filter: "t", QoS: 2}}
	w.changeSession(20, state.Session{Owner: other, Since: 20, Sources: sourcesAt(self)})
	w.queues.deliver = func(message.SessionID, queue.Delivery) error { return queue.ErrNoSession }
	w.links.answer = func(message.NodeID, sentFrame) (peer.Code, error) { return 0, peer.ErrBufferFull }
	code := peer.Code(99)
	f := &peer.Publish{Addressed: true, Recipients: []peer.Recipient{{ClientID: "d"}}, Repeated: true, Message: &message.Message{Topic: "t", QoS: 2}}
	w.Receive(context.Background(), peer.Identity{Node: 7}, f, func(c peer.Code) { code = c })
	if code != peer.CodeError {
		t.Errorf("answered %v", code)
	}
}

func sourcesAt(nodes ...message.NodeID) (list []state.Source) {
	for i, n := range nodes {
		list = append(list, state.Source{Node: n, Since: uint64(i), Until: uint64(i) + 1})
	}
	return list
}

// TestRepeatedMessageFollowsItsSession: the former owner cannot be asked, and the session moves on while the message
// waits for its queue here.
func TestRepeatedMessageFollowsItsSession(t *testing.T) {
	const removed = message.NodeID(21)
	w := newWorld(t, nil)
	w.meta.subs[clientID("d")] = []message.Subscription{{Filter: "t", QoS: 2}}
	w.changeSession(20, state.Session{Owner: self, Since: 20, Sources: sourcesAt(removed)})
	w.queues.deliver = func(message.SessionID, queue.Delivery) error {
		w.changeSession(30, state.Session{Owner: other, Since: 30, Sources: sourcesAt(removed, self)})
		return queue.ErrNoSession
	}
	var last message.NodeID
	w.links.answer = func(n message.NodeID, _ sentFrame) (peer.Code, error) {
		if last = n; n == removed {
			return 0, peer.ErrUnknownNode
		}
		return peer.CodeAccepted, nil
	}
	code := peer.Code(99)
	f := &peer.Direct{Applied: 20, Session: clientID("d"), QoS: 2, Repeated: true, Message: &message.Message{Topic: "t", QoS: 2}}
	w.Receive(context.Background(), peer.Identity{Node: 7}, f, func(c peer.Code) { code = c })
	if code != peer.CodeAccepted || last != other {
		t.Errorf("answered %v, after sending to %v", code, last)
	}
}

// TestRepeatedMessageAfterMoveWithoutQuorum: such a move has no index. The former owner still checks the message,
// instead of sending it back to the owner.
func TestRepeatedMessageAfterMoveWithoutQuorum(t *testing.T) {
	w := newWorld(t, nil)
	w.changeSession(20, state.Session{Owner: other, Sources: sourcesAt(self)})
	f := &peer.Direct{Session: clientID("d"), QoS: 2, Relayed: true, Message: &message.Message{Topic: "t", QoS: 2}}
	w.Receive(context.Background(), peer.Identity{Node: other}, f, func(peer.Code) {})
	if len(w.queues.got["d"]) != 1 || len(w.links.sent) != 0 {
		t.Errorf("%d deliveries here, %d frames sent", len(w.queues.got["d"]), len(w.links.sent))
	}
}

// A node that cannot read its records must not pass a repeated message on, because the session may have received it there.
func TestRepeatedMessageStaysWhileRecordsAreUnreadable(t *testing.T) {
	const third = 7
	m := &message.Message{ID: message.ID{Sequence: 1}, Topic: "t", QoS: 2}
	for name, c := range map[string]struct {
		session state.Session
		frame   peer.Frame
	}{
		"the owner": {
			state.Session{Owner: self, Since: 20, Sources: sourcesAt(other)}, &peer.Publish{Applied: 20, Repeated: true, Message: m},
		},
		"a former owner": {
			state.Session{Owner: third, Since: 20, Sources: sourcesAt(self, other)}, &peer.Direct{Applied: 19, Session: clientID("d"), QoS: 2, Message: m},
		},
		"a group": {state.Session{Owner: self}, &peer.GroupQuery{ID: m.ID, Topic: "t", Group: "g", Filter: "t"}},
	} {
		w := newWorld(t, nil)
		w.meta.subs[clientID("d")] = []message.Subscription{{Filter: "t", QoS: 2}}
		w.changeSession(20, c.session)
		w.queues.readErr = errors.New("input/output error")
		w.Receive(t.Context(), peer.Identity{Node: third}, c.frame, func(code peer.Code) { // the owner waits instead
			if code != peer.CodeError {
				t.Errorf("%s: answered %v", name, code)
			}
		})
		if w.Close(); len(w.links.sent)+len(w.queues.got) > 0 {
			t.Errorf("%s: sent %d frames and delivered %v", name, len(w.links.sent), w.queues.names())
		}
	}
}

func TestResumedSharedMessageIsRefusedWhileRecordsAreUnreadable(t *testing.T) {
	for where, readErr := range map[string]error{"here": errors.New("input/output error"), "on the other node": nil} {
		w := newWorld(t, nil)
		w.joinGroup(self, true, "here")
		w.joinGroup(other, true, "there")
		w.queues.readErr = readErr
		w.links.answer = func(message.NodeID, sentFrame) (peer.Code, error) { return peer.CodeError, nil }
		var err error
		w.Publish(&message.Message{ID: message.ID{Sequence: 7}, Topic: "t", QoS: 2}, session.PublishOptions{Resumed: true}, func(r session.PublishResult) { err = r.Err })
		if err == nil || len(w.queues.got) > 0 {
			t.Errorf("%s: the result is %v, and %v got the message", where, err, w.queues.names())
		}
	}
}

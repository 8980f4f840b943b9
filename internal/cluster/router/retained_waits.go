package router

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/mqadmin/mqadmin/internal/base/fields"
	"github.com/mqadmin/mqadmin/internal/base/latch"
	"github.com/mqadmin/mqadmin/internal/cluster/peer"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
)

// retainedWaits makes new subscribers wait for retained messages that are not committed yet. A
// message is matched before it is committed. A client that subscribes in between was not matched,
// and would not find the message among the retained ones either. So AwaitRetained waits for all
// retained messages that any member had matched but not committed at the time of the call.
type retainedWaits struct {
	queries   coalescedWait
	lastQuery uint32 // number of the last query to the other members; only awaitAllRetained uses it
	answers   chan retainedAnswer
}

// retainedAnswer says that a node has committed all retained messages that it had matched before a query.
type retainedAnswer struct {
	from  message.NodeID
	query uint32
}

// maxRetainedAnswers is the room for answers that arrive while this node waits for its own messages.
const maxRetainedAnswers = 256

// linkCheckInterval is the pause between checks whether the nodes that have not answered are still
// reachable.
const linkCheckInterval = 100 * time.Millisecond

// retainedRepeat is the time after which a member that has not answered is asked again, because notes can be lost.
const retainedRepeat = 500 * time.Millisecond

// The kinds of note. noteAwaitRetained asks for noteRetainedCommitted as soon as every member has the retained messages that the
// receiver has matched.
const (
	noteAwaitRetained     = 7
	noteRetainedCommitted = 8
)

// AwaitRetained waits until Retained returns every message published before the call, so that a
// subscription added before the call misses none. It does not wait for unreachable members.
func (r *Router) AwaitRetained(ctx context.Context) {
	if r.HasCommittedRetained() && len(r.cfg.Links.Linked()) == 0 {
		return
	}
	select {
	case <-r.retainedWaits.queries.join(r.awaitAllRetained):
	case <-ctx.Done():
	}
}

// HasCommittedRetained reports whether every member has all retained messages that this node has routed. It is
// meta.Config.HasCommittedRetained.
func (r *Router) HasCommittedRetained() bool { return r.retain.uncommitted.Load() == 0 }

// isRetainedComplete reports whether a session that subscribed with the command at index can skip
// AwaitRetained.
func (r *Router) isRetainedComplete(index uint64) bool {
	return r.HasCommittedRetained() && r.cfg.Retained.HasCommittedRetainedAt(index)
}

// awaitAllRetained waits for the uncommitted retained messages of this node and of all reachable
// nodes.
func (r *Router) awaitAllRetained() {
	a, nodes := &r.retainedWaits, slices.Clone(r.cfg.Links.Linked())
	a.lastQuery++
	number := a.lastQuery
	r.sendNote(noteAwaitRetained, number, nodes...)
	repeat := time.NewTicker(retainedRepeat)
	defer repeat.Stop()
	r.retain.awaitCommitted()
	for len(nodes) > 0 {
		select {
		case answer := <-a.answers:
			nodes = slices.DeleteFunc(nodes, func(n message.NodeID) bool { return answer == retainedAnswer{n, number} })
		case <-time.After(linkCheckInterval):
			nodes = slices.DeleteFunc(nodes, func(n message.NodeID) bool { return !r.cfg.Links.IsUp(n) })
		case <-repeat.C:
			r.sendNote(noteAwaitRetained, number, nodes...)
		case <-r.ctx.Done():
			return
		}
	}
}

// sendNote sends a question or an answer. The format also has a message id and two strings, which are unused.
func (r *Router) sendNote(kind uint64, number uint32, to ...message.NodeID) {
	b := fields.AppendStrings(message.ID{}.AppendBinary(fields.AppendNumbers(nil, kind, uint64(number))), "", "")
	for _, node := range to {
		r.cfg.Links.Forward(node, peer.Publish{Message: &message.Message{Payload: b}}, peer.ReplyFunc(nil))
	}
}

func (r *Router) receiveNote(from message.NodeID, b []byte) error {
	in := fields.Reader{Rest: b}
	switch kind, number := in.Number(), uint32(in.Number()); kind {
	case noteAwaitRetained:
		r.startTask(func() {
			r.retain.awaitCommitted()
			r.sendNote(noteRetainedCommitted, number, from)
		})
	case noteRetainedCommitted:
		select {
		case r.retainedWaits.answers <- retainedAnswer{from, number}:
		default: // the node is asked again
		}
	}
	return in.Err
}

// coalescedWait runs one wait for many callers. Callers that arrive during a run share the next
// run.
type coalescedWait struct {
	runs latch.Serial
	mu   sync.Mutex
	next chan struct{} // closed at the end of the next run; nil if no caller needs one
}

// join returns a channel that is closed at the end of a run of wait that began after the call.
func (s *coalescedWait) join(wait func()) <-chan struct{} {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.next == nil {
		done := make(chan struct{})
		s.next = done
		s.runs.Add(func() {
			s.mu.Lock()
			s.next = nil
			s.mu.Unlock()
			wait()
			close(done)
		})
	}
	return s.next
}

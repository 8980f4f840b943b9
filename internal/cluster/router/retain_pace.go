package router

import (
	"context"
	"sync/atomic"
	"time"

	"github.com/mqadmin/mqadmin/internal/base/latch"
	"github.com/mqadmin/mqadmin/internal/engine/session"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
)

// This file keeps large retained messages from leaving a slow voter behind. No commit waits for that voter until another one fails, and
// then all clients wait until it has caught up. So the publishers of such messages go at its pace. Small messages never wait, because
// one client could otherwise stop the others.

const (
	// largeRetained is the size of the payload from which a retained message is paced.
	largeRetained = 64 << 10
	// maxUnfollowed is the size of a node's large messages that a voter may lack, before the next one has to wait.
	maxUnfollowed = 4 << 20
	// maxAckDelay limits the delay of an acknowledgement, for which client libraries commonly allow 30 s.
	maxAckDelay = 20 * time.Second
)

// retainPace counts the bytes of the large messages that this node has accepted, and that some voter lacks.
type retainPace struct {
	unfollowed atomic.Int64
	shrunk     latch.Changes
}

// measurePaced returns the bytes with which a message counts.
func measurePaced(m *message.Message) int64 {
	if len(m.Payload) < largeRetained {
		return 0
	}
	return int64(len(m.Payload))
}

func (p *retainPace) hasRoom() bool { return p.unfollowed.Load() < maxUnfollowed }

func (p *retainPace) release(m *message.Message) {
	if size := measurePaced(m); size > 0 {
		p.unfollowed.Add(-size)
		p.shrunk.Wake()
	}
}

// checkPace returns the error for which a publisher has to wait. One of QoS 0 cannot be refused, so it waits here, as it does for a slow disk.
func (r *Router) checkPace(m *message.Message, o *session.PublishOptions) error {
	pace := &r.retain.pace
	switch {
	case measurePaced(m) == 0 || o.IsFinal || o.IsRepeat || pace.hasRoom():
		return nil
	case m.QoS > 0:
		return &session.FullError{Destination: "the buffer for large retained messages to the slowest voter"}
	}
	o.Waker.BeforeWait()
	pace.shrunk.Await(r.ctx, pace.hasRoom)
	return nil
}

// followVoters counts a committed message until all voters have it, and then calls acknowledge. It does that earlier if the next message
// would have room, so a publisher that waits for each acknowledgement is slowed down, and is refused only on a very slow line.
func (t *retainTable) followVoters(m *message.Message, index uint64, acknowledge func()) {
	t.r.wg.Go(func() {
		t.r.cfg.Retained.AwaitVoters(t.r.ctx, index)
		t.pace.release(m)
	})
	ctx, cancel := context.WithTimeout(t.r.ctx, maxAckDelay)
	t.r.wg.Go(func() {
		defer cancel()
		t.pace.shrunk.Await(ctx, t.pace.hasRoom)
		acknowledge()
	})
}

package gaps

import (
	"context"
	"slices"
	"time"

	"github.com/mqadmin/mqadmin/internal/base/cadence"
	"github.com/mqadmin/mqadmin/internal/cluster/meta/state"
	"github.com/mqadmin/mqadmin/internal/engine/queue"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
)

const (
	flushPoll  = 5 * time.Millisecond
	returnPoll = time.Second
)

// FlushSession has all nodes offer their entries for a session of this node. It returns false if a node may still have some.
func (t *Tracker) FlushSession(ctx context.Context, id message.SessionID) (isWhole bool) {
	now := t.advanceClock()
	t.flushAll()
	next := queue.Candidate{Session: id, Message: &message.Message{}, Issued: now, Arrived: now}
	if !cadence.Await(ctx, flushPoll, func() bool { return t.FindAwaited(next) == 0 }) {
		return false
	}
	members := t.cfg.Meta.DataNodes()
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, m := range members {
		if u := t.nodes[m.ID]; u == nil || !u.isWhole {
			return false
		}
	}
	return true
}

// AwaitAllNodes pauses until another FlushSession can succeed. It returns false if ctx ends first.
func (t *Tracker) AwaitAllNodes(ctx context.Context) (areRunning bool) {
	isDown := func(m *state.Member) bool { return !t.cfg.IsRunning(m.ID) }
	return cadence.Pause(ctx, returnPoll) && cadence.Await(ctx, returnPoll, func() bool { return !slices.ContainsFunc(t.cfg.Meta.DataNodes(), isDown) })
}

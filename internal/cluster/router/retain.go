package router

import (
	"context"
	"errors"
	"log/slog"
	"sync"
	"sync/atomic"

	"github.com/mqadmin/mqadmin/internal/base/tuning"
	"github.com/mqadmin/mqadmin/internal/cluster/meta"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/observe/loss"
)

// RetainedStore replicates retained messages.
type RetainedStore interface {
	SetRetained(ctx context.Context, m *message.Message, o meta.Options) (index uint64, err error)
	DeleteRetained(ctx context.Context, mountpoint, topic string, o meta.Options) (index uint64, err error)
	// AwaitVoters returns when all voters that respond have applied an index.
	AwaitVoters(ctx context.Context, index uint64)
	// HasCommittedRetainedAt reports whether no member had uncommitted retained messages at index.
	HasCommittedRetainedAt(index uint64) bool
}

// retainTable proposes retained messages, one at a time per topic. A message that is overwritten
// during the proposal of its predecessor is never proposed.
type retainTable struct {
	r  *Router
	mu sync.Mutex
	// next has the next message to propose for each topic with a running proposal; nil if there is none.
	next map[routeKey]*retainedValue
	// uncommitted counts the messages that not every member has, unless they have failed or were overwritten. recent counts those since
	// the last awaitCommitted.
	uncommitted atomic.Int64
	recent      *sync.WaitGroup
	// bytes and memory apply Settings.MaxRetainedBytes and MaxRetainedMemory.
	bytes, memory retainedLimit
	limitLog      *slog.Logger
	pace          retainPace
}

// retainedValue is a message to propose. waiters get the result.
type retainedValue struct {
	message   *message.Message
	countedIn *sync.WaitGroup
	reserved  retainedGrowth
	options   meta.Options
	waiters   []func(error)
}

// storeRetained proposes m as the retained message of its topic. With QoS 1 and 2 the PUBLISH is
// acknowledged only when no member answers a SUBSCRIBE with the former message any more. QoS 0 does
// not wait. If m exceeds a limit, the result names that limit, and the former message stays.
func (r *Router) storeRetained(m *message.Message, o meta.Options, p *pending) (exceeded error) {
	reserved, err := r.retain.reserveRoom(m)
	if err != nil {
		r.counters.retainTooLarge.Inc()
		r.retain.limitLog.Warn("a message cannot be retained, and its topic keeps the former one", "topic", m.Topic, "client", m.Publisher, "reason", err)
		return err
	}
	var wait func(error)
	if m.QoS > 0 {
		p.addDestination()
		wait = p.finishDestination
	}
	r.retain.enqueueValue(m, reserved, o, wait)
	return nil
}

// enqueueValue makes m the next message to propose for its topic. wait, if not nil, gets the
// result.
func (t *retainTable) enqueueValue(m *message.Message, reserved retainedGrowth, o meta.Options, wait func(error)) {
	key := routeKey{m.Mountpoint, m.Topic}
	t.mu.Lock()
	defer t.mu.Unlock()
	t.pace.unfollowed.Add(measurePaced(m))
	t.uncommitted.Add(1)
	t.recent.Add(1)
	v := &retainedValue{message: m, countedIn: t.recent, reserved: reserved, options: o}
	old, isRunning := t.next[key]
	if old != nil { // it is never proposed
		t.uncount(old)
		t.releaseRoom(old.reserved)
		t.pace.release(old.message)
		v.waiters = old.waiters
	}
	if wait != nil {
		v.waiters = append(v.waiters, wait)
	}
	t.next[key] = v
	if !isRunning {
		t.r.wg.Go(func() { t.proposeValues(key) })
	}
}

func (t *retainTable) uncount(v *retainedValue) {
	t.uncommitted.Add(-1)
	v.countedIn.Done()
}

// awaitCommitted waits for the messages that are uncommitted now, and not for later ones.
func (t *retainTable) awaitCommitted() {
	later := new(sync.WaitGroup)
	later.Add(1) // the next call has to wait for the earlier messages too
	defer later.Done()
	t.mu.Lock()
	earlier := t.recent
	t.recent = later
	t.mu.Unlock()
	earlier.Wait()
}

// takeValue removes the next message of a topic. Without one the proposals of the topic end.
func (t *retainTable) takeValue(key routeKey) *retainedValue {
	t.mu.Lock()
	defer t.mu.Unlock()
	v := t.next[key]
	t.next[key] = nil
	if v == nil {
		delete(t.next, key)
	}
	return v
}

// proposeValues proposes the messages of one topic until none is left.
func (t *retainTable) proposeValues(key routeKey) {
	tuning.GrowStack()
	for v := t.takeValue(key); v != nil; v = t.takeValue(key) {
		index, err := t.proposeValue(v)
		t.uncount(v)
		if err == nil && measurePaced(v.message) > 0 {
			t.followVoters(v.message, index, func() { v.answer(nil) })
			continue
		}
		t.pace.release(v.message)
		v.answer(err)
		if err != nil && !errors.Is(err, context.Canceled) {
			t.r.counters.retainUnavailable.Inc()
			t.r.recordLoss(loss.NotRetained, v.message.Publisher, v.message)
			t.r.cfg.Logger.Warn("a message was routed to its subscribers, but could not be stored as a retained message",
				"topic", key.filter, "error", err)
		}
	}
}

func (v *retainedValue) answer(err error) {
	for _, w := range v.waiters {
		w(err)
	}
}

// proposeValue returns when every data node has the message of v.
func (t *retainTable) proposeValue(v *retainedValue) (index uint64, err error) {
	m, o := v.message, v.options
	if len(m.Payload) == 0 {
		index, err = t.r.cfg.Retained.DeleteRetained(t.r.ctx, m.Mountpoint, m.Topic, o)
	} else {
		index, err = t.r.cfg.Retained.SetRetained(t.r.ctx, m, o)
	}
	t.releaseRoom(v.reserved) // the tables count the message now
	if err == nil {
		err = t.r.cfg.Metadata.WaitVisible(t.r.ctx, index)
	}
	return index, translate(err)
}

// Retained calls fn with each retained message that matches filter and has not expired. It first
// waits until no member answers with an older message: a client that has seen a message must not
// get its predecessor from another node.
func (r *Router) Retained(mountpoint, filter string, fn func(*message.Packed)) {
	t := r.tables.lookup(mountpoint)
	if t == nil {
		return
	}
	var list []*message.Packed
	now := r.cfg.Clock.Millis()
	r.version.readTables(func() {
		list = list[:0]
		t.retained.MatchFilter(filter, func(_ string, m *message.Packed) bool {
			if !m.Expired(now) {
				list = append(list, m)
			}
			return true
		})
	})
	if len(list) == 0 || r.cfg.Metadata.WaitVisible(r.ctx, r.retainedIndex.Load()) != nil {
		return // AwaitRetained makes sure that no message is missing
	}
	for _, m := range list {
		fn(m)
	}
}

package router

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"github.com/mqadmin/mqadmin/internal/base/latch"
	"github.com/mqadmin/mqadmin/internal/base/tuning"
	"github.com/mqadmin/mqadmin/internal/cluster/meta"
	"github.com/mqadmin/mqadmin/internal/engine/session"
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

// updateReserve is the divisor for the room beyond a limit that only updates may use. A client that fills the limit with new topics
// thus does not stop other devices from updating their state.
const updateReserve = 10

var errRetainTooLarge = fmt.Errorf("%w; see max_retained_message_size", session.ErrRetainTooLarge)

// retainedLimit applies one limit to the sum of all retained messages. retainTable.mu guards its plain fields.
type retainedLimit struct {
	limit int64
	// full is the sum at which the reserve for updates begins. It exceeds limit while more is stored from before that limit
	// applied. Otherwise an upgrade or a lower setting would refuse each value that grows by a byte.
	full int64
	// reserved is the growth by messages that are being proposed.
	reserved atomic.Int64
}

// admitGrowth reports whether the sum may grow from used. A limit of 0 admits everything.
func (l *retainedLimit) admitGrowth(limit, used, growth int64, isUpdate bool) bool {
	if limit != l.limit {
		l.limit, l.full = limit, used
	}
	l.full = max(limit, min(l.full, used))
	after := used + l.reserved.Load() + growth
	switch {
	case limit <= 0 || growth == 0:
		return true
	case isUpdate:
		return after-l.full <= l.full/updateReserve
	}
	return after <= limit
}

// retainedGrowth is what one message adds to the two sums. It is never negative.
type retainedGrowth struct{ bytes, memory int64 }

// isTooLarge reports whether the payload exceeds MaxRetainedMessage, or the message with its
// properties exceeds the limit of the metadata.
func (r *Router) isTooLarge(m *message.Message) bool {
	limit := r.cfg.Settings().MaxRetainedMessage
	exceedsSetting := limit > 0 && len(m.Payload) > limit
	return len(m.Payload) > 0 && (exceedsSetting || m.Size() > meta.MaxRetainedSize)
}

// reserveRoom counts m against the limits until releaseRoom, or returns the limit that it exceeds.
func (t *retainTable) reserveRoom(m *message.Message) (retainedGrowth, error) {
	r, s := t.r, t.r.cfg.Settings()
	// Without a quorum, large payloads stay in memory too.
	g := retainedGrowth{bytes: int64(m.Size()), memory: int64(message.EstimatePacked(m, r.quorum.Load()))}
	t.mu.Lock()
	defer t.mu.Unlock()
	_, isUpdate := t.next[routeKey{m.Mountpoint, m.Topic}] // the topic is about to get a retained message
	if tb := r.tables.lookup(m.Mountpoint); tb != nil {
		if old, ok := tb.retained.Get(m.Topic); ok {
			isUpdate = true
			g.bytes = max(g.bytes-int64(old.Size()), 0)
			g.memory = max(g.memory-int64(old.EstimateMemory()), 0)
		}
	}
	fitsBytes := t.bytes.admitGrowth(s.MaxRetainedBytes, r.tables.retainedBytes.Load(), g.bytes, isUpdate)
	fitsMemory := t.memory.admitGrowth(s.MaxRetainedMemory, r.tables.retainedMemory.Load(), g.memory, isUpdate)
	switch {
	case len(m.Payload) == 0:
		return retainedGrowth{}, nil
	case r.isTooLarge(m):
		return retainedGrowth{}, errRetainTooLarge
	case !fitsBytes:
		return retainedGrowth{}, fmt.Errorf("%w max_retained_bytes", session.ErrRetainFull)
	case !fitsMemory:
		return retainedGrowth{}, fmt.Errorf("%w max_retained_memory", session.ErrRetainFull)
	}
	t.bytes.reserved.Add(g.bytes)
	t.memory.reserved.Add(g.memory)
	return g, nil
}

func (t *retainTable) releaseRoom(g retainedGrowth) {
	t.bytes.reserved.Add(-g.bytes)
	t.memory.reserved.Add(-g.memory)
}

// MeasureRetained returns the sums that Settings.MaxRetainedBytes and MaxRetainedMemory limit.
func (r *Router) MeasureRetained() (bytes, memory int64) {
	return r.tables.retainedBytes.Load(), r.tables.retainedMemory.Load()
}

// The remaining functions keep large retained messages from leaving a slow voter behind. Raft does not wait for that voter until another
// one fails, and then all clients wait until it has caught up. So the publishers of such messages go at its pace. Small messages never
// wait, because one client could otherwise stop the others.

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

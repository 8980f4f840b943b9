package router

import (
	"fmt"
	"sync/atomic"

	"github.com/mqadmin/mqadmin/internal/cluster/meta"
	"github.com/mqadmin/mqadmin/internal/engine/session"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
)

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

package session

import (
	"context"
	"sync/atomic"

	"github.com/mqadmin/mqadmin/internal/engine/hook"
	"github.com/mqadmin/mqadmin/internal/engine/queue"
)

// Screen lets the router pass over a wide filter whose client may not read a message, without a visit to its queue. It only saves
// time: the queue decides about every message that a screen does not withhold. It ends with its connection, or with the filter's grant.
type Screen struct {
	conn   atomic.Pointer[conn] // nil after the end, so that the router keeps no connection in memory
	filter hook.WideFilter
	stop   func() bool
}

// Withholds reports whether the queue would certainly withhold the messages of a topic from this filter. It does not wait. s may be nil.
func (s *Screen) Withholds(name string) bool {
	if s == nil {
		return false
	}
	c := s.conn.Load()
	return c != nil && c.listener.Chain.Withholds(&c.client, &s.filter, name) && c.ctx.Err() == nil
}

// findScreen returns nil unless the rules alone decide about a filter of the session, and for all its connections. k may be nil.
func (k *deliveryCheck) findScreen(f sharedFilter) *Screen {
	if k == nil || f.group != "" || k.c.mode != queue.Exclusive {
		return nil
	}
	k.mu.Lock()
	defer k.mu.Unlock()
	if s := k.screens[f]; s != nil || k.grants[f] != hook.GrantedInPart {
		return s
	}
	s := &Screen{filter: hook.WideFilter{Filter: f.filter}}
	s.conn.Store(k.c)
	s.stop = context.AfterFunc(k.c.ctx, func() { s.conn.Store(nil) })
	if k.screens == nil {
		k.screens = map[sharedFilter]*Screen{}
	}
	k.screens[f] = s
	return s
}

// endScreen follows each change of a grant. The caller has locked k.mu.
func (k *deliveryCheck) endScreen(f sharedFilter) {
	if s := k.screens[f]; s != nil {
		s.conn.Store(nil)
		s.stop()
		delete(k.screens, f)
	}
}

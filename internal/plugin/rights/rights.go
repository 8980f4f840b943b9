// Package rights caches the publish and subscribe permissions that connected clients got at login from a database, a
// script or a token. It corresponds to VerneMQ's auth_cache.
//
// An entry belongs to a connection and is removed when the connection ends. There are therefore never more entries than
// connections, and a client that takes over a session does not inherit the permissions of the previous client.
package rights

import (
	"context"
	"hash/maphash"
	"slices"
	"sync"
	"time"

	"github.com/mqadmin/mqadmin/internal/engine/hook"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/mqtt/packet"
)

// Entry has the rights of one client.
type Entry struct {
	ACL *ACL
	// Username is the value of %u, if HasUsername is set.
	Username    string
	HasUsername bool
	// Since is the time at which the rights were read. Origin is for the plugin that reads them
	// again.
	Since  time.Time
	Origin any
}

// shards let connections look up their rights without waiting for each other.
const shards = 32

// Cache holds the entries of the clients of this node. It implements the hooks that
// entries decide: for a client without entry it answers Next.
type Cache struct {
	seed   maphash.Seed
	shards [shards]shard
}

type shard struct {
	mu      sync.RWMutex // guards entries and their targets
	entries map[message.SessionID]*slot
}

// slot is the entry of one connection. A session has several while a new connection
// takes it over, or if they share it.
type slot struct {
	connection *hook.Connection // nil: for all of the session
	entry      Entry
	ctx        context.Context // the slot is removed soon after its end
	next       *slot
}

// New returns an empty Cache.
func New() *Cache { return &Cache{seed: maphash.MakeSeed()} }

func (c *Cache) shard(id message.SessionID) *shard {
	return &c.shards[maphash.Comparable(c.seed, id)%shards]
}

// Insert sets the rights of a client until ctx ends, which has to be that of auth_on_register, as
// it ends with the connection. It replaces former rights of the connection. Without a Connection
// the entry applies to all connections of the session without one of their own, until ctx ends or
// Remove.
func (c *Cache) Insert(ctx context.Context, client *hook.Client, e Entry) {
	id, connection := client.ID, client.Connection
	if c.Replace(client, e) {
		return
	}
	s := c.shard(id)
	s.mu.Lock()
	if s.entries == nil {
		s.entries = map[message.SessionID]*slot{}
	}
	s.entries[id] = &slot{connection: connection, entry: e, ctx: ctx, next: s.entries[id]}
	s.mu.Unlock()
	context.AfterFunc(ctx, func() { c.remove(id, connection) })
}

// Replace changes the rights of a connection that has an entry, and reports whether it
// has one.
func (c *Cache) Replace(client *hook.Client, e Entry) bool {
	s := c.shard(client.ID)
	s.mu.Lock()
	defer s.mu.Unlock()
	for l := s.entries[client.ID]; l != nil; l = l.next {
		if l.connection == client.Connection {
			l.entry = e
			return true
		}
	}
	return false
}

// Remove ends the entry of a session that belongs to no connection.
func (c *Cache) Remove(id message.SessionID) { c.remove(id, nil) }

func (c *Cache) remove(id message.SessionID, connection *hook.Connection) {
	s := c.shard(id)
	s.mu.Lock()
	defer s.mu.Unlock()
	first := s.entries[id]
	for at := &first; *at != nil; at = &(*at).next {
		if (*at).connection == connection {
			*at = (*at).next
			break
		}
	}
	if first == nil {
		delete(s.entries, id)
		return
	}
	s.entries[id] = first
}

// Lookup returns the rights of a client: those of its connection, or else of its
// session. A call that is about no connection gets the newest entry that has not ended.
func (c *Cache) Lookup(client *hook.Client) (e Entry, ok bool) {
	s := c.shard(client.ID)
	s.mu.RLock()
	defer s.mu.RUnlock()
	for l := s.entries[client.ID]; l != nil; l = l.next {
		if client.Connection == nil && l.ctx.Err() != nil {
			continue
		}
		if l.connection == client.Connection || client.Connection == nil {
			return l.entry, true
		}
		if l.connection == nil {
			e, ok = l.entry, true
		}
	}
	return e, ok
}

// Len returns the number of sessions that have entries.
func (c *Cache) Len() int {
	n := 0
	for i := range c.shards {
		s := &c.shards[i]
		s.mu.RLock()
		n += len(s.entries)
		s.mu.RUnlock()
	}
	return n
}

// AuthOnPublish lets the client's entry decide; Next without one.
func (c *Cache) AuthOnPublish(_ context.Context, p *hook.Publish) (*hook.PublishModifiers, hook.Result) {
	e, ok := c.Lookup(&p.Client)
	if !ok {
		return nil, hook.Pass()
	}
	return e.Publish(p)
}

// AuthOnSubscribe lets the client's entry decide; Next without one.
func (c *Cache) AuthOnSubscribe(_ context.Context, s *hook.Subscribe) (*hook.SubscribeModifiers, hook.Result) {
	e, ok := c.Lookup(&s.Client)
	if !ok {
		return nil, hook.Pass()
	}
	return e.Subscribe(s)
}

// OnUnsubscribe rewrites filters as they were when the client subscribed; Next if there
// is nothing to rewrite.
func (c *Cache) OnUnsubscribe(_ context.Context, u *hook.Unsubscribe) ([]string, hook.Result) {
	e, ok := c.Lookup(&u.Client)
	if !ok {
		return nil, hook.Pass()
	}
	n := e.names(&u.Client)
	filters := slices.Clone(u.Filters)
	for i, f := range u.Filters {
		for j, m := range e.ACL.rewritten(&n, f) {
			if j == 0 { // UNSUBACK answers this one
				filters[i] = m.Subscription.Filter
			} else {
				filters = append(filters, m.Subscription.Filter)
			}
		}
	}
	if slices.Equal(filters, u.Filters) {
		return nil, hook.Pass()
	}
	return filters, hook.Allow()
}

func (e *Entry) names(c *hook.Client) names {
	return names{mountpoint: c.ID.Mountpoint, client: c.ID.ClientID, user: e.Username, hasUser: e.HasUsername}
}

// Publish decides about a message.
func (e *Entry) Publish(p *hook.Publish) (*hook.PublishModifiers, hook.Result) {
	n := e.names(&p.Client)
	r := e.ACL.allowPublish(&n, p)
	if r == nil {
		return nil, hook.Deny(packet.NotAuthorized, "").Because("no entry in the client's publish_acl allows this topic")
	}
	return r.modifiers, hook.Allow()
}

// Subscribe decides about each filter for itself.
func (e *Entry) Subscribe(s *hook.Subscribe) (*hook.SubscribeModifiers, hook.Result) {
	const cause = "no entry in the client's subscribe_acl allows this filter"
	n := e.names(&s.Client)
	m := &hook.SubscribeModifiers{Topics: make([]hook.TopicModifier, len(s.Subscriptions))}
	refused, changed := 0, false
	for i, sub := range s.Subscriptions {
		var further []hook.TopicModifier
		m.Topics[i], further = e.ACL.allowSubscribe(&n, sub)
		m.Additional = append(m.Additional, further...)
		if m.Topics[i].Refuse != 0 {
			refused++
		}
		changed = changed || m.Topics[i] != (hook.TopicModifier{Subscription: sub})
	}
	switch {
	case refused == len(m.Topics) && len(m.Additional) == 0:
		return nil, hook.Deny(m.Topics[0].Refuse, "").Because(cause)
	case refused > 0:
		return m, hook.Allow().Because(cause)
	case changed || len(m.Additional) > 0:
		return m, hook.Allow()
	}
	return nil, hook.Allow()
}

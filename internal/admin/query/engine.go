// Package query evaluates the list requests of the admin API: sessions, queued messages, retained messages
// and routes. It selects fields, applies filters, sorts, and splits the result into pages. Rows are streamed,
// so a list may be much larger than the memory that its call uses. DESIGN.md in package admin has the details.
package query

import (
	"context"
	"time"

	"google.golang.org/grpc"

	"github.com/mqadmin/mqadmin/internal/admin/search"
	"github.com/mqadmin/mqadmin/internal/base/steady"
	"github.com/mqadmin/mqadmin/internal/engine/queue"
	"github.com/mqadmin/mqadmin/internal/engine/session"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/storage/msgstore"
)

// Engine evaluates queries against the data of one node. Its sources must not hold a lock while they run a
// callback, because a callback blocks for as long as the client does not read.
type Engine struct {
	// Node is the name of this node.
	Node     string
	Sessions Sessions
	Queues   Queues
	Retained Retained
	Routes   Routes
	// Peers is nil if there are no other nodes.
	Peers Peers
	// PeerTimeout returns how long to wait for the next response of another node.
	PeerTimeout func() time.Duration
	// Recover runs fn and turns a panic into an error. The Engine uses it in the goroutines that it starts.
	Recover func(ctx context.Context, method string, fn func(context.Context) error) error
	// Clock measures expiry; nil stands for the wall clock.
	Clock *steady.Clock
}

// Sessions finds the sessions whose queue is on this node. It is implemented by search.Finder.
type Sessions interface {
	// Each calls fn for the sessions of this node in the order of SessionID.Key, until fn returns false.
	// It may skip sessions outside scope; the Engine filters those that it does not skip.
	Each(ctx context.Context, scope search.Scope, fn func(*session.Info) bool) error
	// Locate returns the names of the nodes that may have sessions of scope.ClientID, which is not nil.
	// ok is false if the registry may be stale.
	Locate(scope search.Scope) (nodes []string, ok bool)
	// Subscriptions returns the subscriptions of a session in a stable order, and none if the session has ended.
	Subscriptions(ctx context.Context, id message.SessionID) ([]message.Subscription, error)
	// Messages returns the stored messages of a queue, oldest first. It returns search.ErrTooLarge if
	// together they exceed maxBytes, unless that is 0.
	Messages(ctx context.Context, id message.SessionID, how msgstore.Inspection, maxBytes int) ([]msgstore.Stored, error)
	// Missing returns the names of the nodes that previously had a session and may still have part of its
	// queue, oldest first.
	Missing(id message.SessionID) []string
}

// Queues gives access to the queues on this node. It is implemented by queue.Manager.
type Queues interface {
	// Messages calls fn with the messages of a queue in delivery order, starting at a position, until fn
	// returns false. It returns queue.ErrNoSession if this node does not have the session.
	Messages(id message.SessionID, from uint64, how msgstore.Inspection, fn func(queue.WaitingMessage) bool) error
	Info(id message.SessionID) (queue.Info, bool)
}

// Retained gives access to the retained messages of the cluster.
type Retained interface {
	// Each calls fn with the retained messages, including expired ones, until fn returns false. They are
	// ordered by mountpoint and topic, starting at the given ones. storedAt is in Unix milliseconds of the steady clock.
	Each(ctx context.Context, mountpoint, topic string, fn func(m *message.Packed, storedAt int64) bool) error
}

// Routes gives access to the routes of the cluster. It is implemented by search.Finder.
type Routes interface {
	// EachRoute calls fn with the routes, starting at a mountpoint and filter, until fn returns false. They are
	// ordered by mountpoint, filter, group and node. Routes without a group come after those with one.
	EachRoute(ctx context.Context, mountpoint, filter string, fn func(search.Route) bool) error
}

// Peers connects to the other nodes of the cluster.
type Peers interface {
	// Names returns the names of all other nodes, including unreachable ones.
	Names() []string
	// DataNames is Names without the witnesses, which have no sessions and no messages.
	DataNames() []string
	// Conn returns a connection to the admin API of a node.
	Conn(ctx context.Context, name string) (grpc.ClientConnInterface, error)
}

// toWall converts an optional time of the steady clock, in Unix milliseconds.
func (e *Engine) toWall(ms *int64) *int64 {
	if ms == nil {
		return nil
	}
	return new(e.Clock.MillisToWall(*ms))
}

// Package local describes this node to the packages that make it a member of a cluster. They all need its identity, its
// view of the other members, calls to and from those members, and goroutines that end when the node stops.
package local

import (
	"context"
	"log/slog"
	"sync"
	"time"

	"github.com/mqadmin/mqadmin/internal/base/cadence"
	"github.com/mqadmin/mqadmin/internal/base/latch"
	"github.com/mqadmin/mqadmin/internal/cluster/meta"
	"github.com/mqadmin/mqadmin/internal/cluster/meta/state"
	"github.com/mqadmin/mqadmin/internal/cluster/peer"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
)

// Config identifies a node, and has its metadata and its cluster port.
type Config struct {
	Self                   message.NodeID
	Name, Address, Version string
	Meta                   *meta.Store
	Port                   *peer.Port
	Log                    *slog.Logger
	// Offset shifts the periodic tasks that wait with Context.
	Offset cadence.Offset
}

// Node is this node. Its fields never change, and its methods may be called from any goroutine.
type Node struct {
	Config
	Started time.Time

	ctx        context.Context
	stop       context.CancelFunc
	goroutines goroutineSet
	tasks      latch.Serial
}

// New returns a node that runs no task before Start.
func New(cfg Config) *Node {
	n := &Node{Config: cfg, Started: time.Now()}
	n.ctx, n.stop = context.WithCancel(cfg.Offset.Attach(context.Background()))
	return n
}

// Start begins to run the tasks.
func (n *Node) Start() { n.tasks.Start(n.Go) }

// Close ends Context and waits for all goroutines.
func (n *Node) Close() {
	n.stop()
	n.goroutines.Close()
}

// Context returns a context that ends when the node stops.
func (n *Node) Context() context.Context { return n.ctx }

// Go runs fn on a goroutine that Close waits for. After Close, it runs fn on the calling goroutine.
func (n *Node) Go(fn func()) { n.goroutines.Go(fn) }

// AddTask runs fn after all earlier tasks, unless the node stops first. It is for the work that a change of the metadata
// causes, which must keep its order and must not delay the next change.
func (n *Node) AddTask(fn func()) {
	n.tasks.Add(func() {
		if n.ctx.Err() == nil {
			fn()
		}
	})
}

// NameOf returns the name of a member, or the id of any other node.
func (n *Node) NameOf(node message.NodeID) string { return n.Meta.NameOf(node) }

// IsRunning reports whether a node is this one, or has a link to it.
func (n *Node) IsRunning(node message.NodeID) bool { return node == n.Self || n.Port.IsUp(node) }

// IsWitness reports whether this node is a witness.
func (n *Node) IsWitness() bool { return n.Meta.IsWitness(n.Self) }

// ListLinkedDataNodes returns the other members that have a link to this node, except for witnesses.
func (n *Node) ListLinkedDataNodes() []message.NodeID { return n.Meta.OmitWitnesses(n.Port.Linked()) }

// ReachesMajority reports whether a majority of the voters is running.
func (n *Node) ReachesMajority() bool { return n.HasMajority(n.Meta.Status().Voters, n.Port.IsUp) }

// HasMajority reports whether this node and the voters for which isReached is true are a majority.
func (n *Node) HasMajority(voters []message.NodeID, isReached func(message.NodeID) bool) bool {
	reached := 0
	for _, id := range voters {
		if id == n.Self || isReached(id) {
			reached++
		}
	}
	return 2*reached > len(voters)
}

// FindSessions returns the sessions of the cluster for which matches returns true.
func (n *Node) FindSessions(matches func(*state.Session) bool) (found []*state.Session) {
	n.Meta.View().Sessions(message.SessionID{}, func(s *state.Session) bool {
		if matches(s) {
			found = append(found, s)
		}
		return true
	})
	return found
}

// CountDurableOn returns the number of durable sessions that may have messages on a node.
func (n *Node) CountDurableOn(node message.NodeID) int {
	return len(n.FindSessions(func(s *state.Session) bool { return s.Durable && (s.Owner == node || s.HasSource(node)) }))
}

// goroutineSet is a set of goroutines that Close waits for. In contrast to sync.WaitGroup, functions may be
// added after that, because connections can end after the cluster has stopped.
type goroutineSet struct {
	mu      sync.Mutex // guards closed, and precedes a wait for running
	running sync.WaitGroup
	closed  bool
}

// Go runs fn on a goroutine. Once the set is closed it runs fn at once, on the calling
// goroutine.
func (g *goroutineSet) Go(fn func()) {
	g.mu.Lock()
	if g.closed {
		g.mu.Unlock()
		fn()
		return
	}
	g.running.Go(fn)
	g.mu.Unlock()
}

// Close prevents new goroutines and waits for the running ones.
func (g *goroutineSet) Close() {
	g.mu.Lock()
	g.closed = true
	g.mu.Unlock()
	g.running.Wait()
}

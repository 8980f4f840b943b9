// Package reach sends the clients of a node away if a network cut keeps it from serving them, while other nodes can.
//
// Raft notices only the cuts between the leader and a follower. So a node that lacks a link asks the other members which nodes
// they work with (survey.go), and decides whether it has to give way (choice.go). Only availability depends on that decision:
// to the rest of the cluster, a node that gives way is one whose clients or links have failed.
package reach

import (
	"context"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"github.com/mqadmin/mqadmin/internal/base/cadence"
	"github.com/mqadmin/mqadmin/internal/cluster/meta"
	"github.com/mqadmin/mqadmin/internal/cluster/peer"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
)

// Host is the rest of the node.
type Host interface {
	// ServesAlone reports whether any of the netsplit settings is on.
	ServesAlone() bool
	// EvictClients tells the clients to use another server.
	EvictClients()
}

// Config holds the settings and dependencies of a Monitor.
type Config struct {
	Self message.NodeID
	Meta *meta.Store
	Port *peer.Port
	Host Host
	Log  *slog.Logger
	// Limit is how long a cut may last before this node gives way. With 0 it never does.
	Limit time.Duration
}

// Monitor follows the links of one node. Its zero value is Open.
type Monitor struct {
	cfg     Config
	service atomic.Uint32

	mu      sync.Mutex // guards surveys
	surveys map[message.NodeID]*survey
	asking  sync.WaitGroup
}

// Configure must precede Run and RegisterGRPC.
func (m *Monitor) Configure(cfg Config) { m.cfg, m.surveys = cfg, map[message.NodeID]*survey{} }

// Service returns what the node does for clients now.
func (m *Monitor) Service() Service { return Service(m.service.Load()) }

// GivesWay reports whether the node refuses clients because it cannot reach a member of the majority.
func (m *Monitor) GivesWay() bool { return m.Service() >= CutOff }

// pollInterval is the time between two decisions.
const pollInterval = 500 * time.Millisecond

// Run takes a decision at each interval until ctx ends. The node gives way after the limit, and returns at once.
func (m *Monitor) Run(ctx context.Context) {
	defer m.asking.Wait()
	var waited time.Duration // counted in intervals, so that a stall of this process adds nothing
	var oneWay map[message.NodeID]int
	for m.cfg.Limit > 0 && cadence.Sleep(ctx, pollInterval) {
		v := m.updateView(ctx)
		oneWay = m.completeCuts(oneWay)
		next := v.chooseService()
		switch {
		case next == Open:
			waited = 0
		case waited < m.cfg.Limit:
			waited += pollInterval
			continue
		case next == Withdrawn && m.Service() == Open && v.leader != 0:
			next = CutOff // for one interval, in which the node can still record the ends of its connections
		}
		m.enter(next, v)
	}
}

// oneWayPolls is the number of polls in a row after which a link that works in one direction only is closed.
const oneWayPolls = 3

// completeCuts turns cuts in one direction into complete ones. Otherwise a node that cannot connect to the leader would never be
// declared down, and a leader to which nobody can connect would keep its votes. A pair needs neither, and keeps the remaining
// direction as a sign of life. The argument and the result count the polls for each member.
func (m *Monitor) completeCuts(before map[message.NodeID]int) map[message.NodeID]int {
	polls, members := map[message.NodeID]int{}, m.cfg.Meta.Members()
	for _, other := range members {
		if len(members) < 3 || !m.cfg.Port.IsOneWay(other.ID) {
			continue
		}
		polls[other.ID] = before[other.ID] + 1
		if polls[other.ID] == oneWayPolls {
			m.cfg.Log.Warn("a member can connect to this node, but this node cannot connect to it; check the firewall", "node", other.Name)
			m.cfg.Port.CompleteCut(other.ID)
		}
	}
	return polls
}

func (m *Monitor) enter(next Service, v view) {
	before := Service(m.service.Swap(uint32(next)))
	if next == before {
		return
	}
	m.cfg.Port.SetWithdrawn(next == Withdrawn)
	if next == Open {
		m.cfg.Log.Info("this node no longer sends its clients to other nodes")
		return
	}
	m.cfg.Host.EvictClients()
	var unreachable []string
	for _, other := range v.others {
		if !other.isReached {
			unreachable = append(unreachable, m.cfg.Meta.NameOf(other.id))
		}
	}
	m.cfg.Log.Warn("this node cannot reach some members, and sends its clients to other nodes; check the network between them",
		"unreachable", unreachable, "state", next.String())
}

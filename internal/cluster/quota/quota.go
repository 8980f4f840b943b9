// Package quota applies the limits that count for the whole cluster: the connections, sessions and message rate of each user, and
// the memory of durable sessions. It also finds the user or the topics that fill a limit.
//
// Sessions are counted in the metadata. A node checks its copy before it registers a client, so that most refusals cost the cluster
// nothing. Concurrent clients can all pass that check. The log then orders their registrations, and those beyond the quota are
// refused before their CONNACK. Message rates are not in the metadata; see rate.go.
package quota

import (
	"cmp"
	"context"
	"fmt"
	"sync/atomic"
	"time"

	"google.golang.org/grpc"

	"github.com/mqadmin/mqadmin/internal/base/cadence"
	"github.com/mqadmin/mqadmin/internal/cluster/account"
	"github.com/mqadmin/mqadmin/internal/cluster/liveness"
	"github.com/mqadmin/mqadmin/internal/cluster/meta/state"
	"github.com/mqadmin/mqadmin/internal/engine/session"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/observe/metrics"
)

const (
	// A client waits up to roomWait for a place, because the metadata learns of a closed connection a moment late.
	roomWait = 250 * time.Millisecond
	roomPoll = 25 * time.Millisecond
	// filterReserve is the divisor for the memory beyond Settings.SessionMemory that only subscriptions may use. The
	// session that was admitted last can thus still subscribe.
	filterReserve = 10
)

// Metadata is the replicated metadata. *meta.Store implements it.
type Metadata interface {
	Session(id message.SessionID) (*state.Session, bool)
	Usage(user string) state.Usage
	Members() []*state.Member
	CountConnections(user string, node message.NodeID) int32
	SessionMemory() int64
}

// Peers are the other members. *peer.Port implements it.
type Peers interface {
	Linked() []message.NodeID
	StateOf(node message.NodeID) liveness.State
	Conn(ctx context.Context, node message.NodeID) (*grpc.ClientConn, error)
}

// Settings can change while the node runs. 0 means no limit.
type Settings struct {
	Defaults      account.Quotas
	SessionMemory int64
}

// Keeper implements session.Quotas, and follows the users as a meta.Observer. It is safe for concurrent use.
type Keeper struct {
	self     message.NodeID
	meta     Metadata
	peers    Peers
	settings atomic.Pointer[Settings]
	accounts atomic.Pointer[account.Table]
	rates    rates
	hits     hits

	exceeded         [account.NumResources]*metrics.Counter
	refusedForMemory *metrics.Counter
}

// New returns a Keeper; Run starts its reports to the other members.
func New(self message.NodeID, meta Metadata, peers Peers, s *Settings, r *metrics.Registry) *Keeper {
	k := &Keeper{self: self, meta: meta, peers: peers}
	k.rates.inUse = make(chan struct{}, 1)
	k.settings.Store(s)
	k.accounts.Store(account.NewTable())
	for resource := range account.NumResources {
		k.exceeded[resource] = r.Counter("user_quota_exceeded",
			"Clients that were refused, and messages that were delayed or refused, because of a quota of their user.",
			metrics.Label{Name: "quota", Value: resource.Key()})
	}
	k.refusedForMemory = r.Counter("memory_sessions_refused", "New durable sessions that were refused because of max_session_memory.")
	r.Gauge("memory_sessions_bytes", "Estimated memory of the durable sessions of the cluster, in bytes. max_session_memory limits it.", meta.SessionMemory)
	return k
}

// Settings returns the settings in force.
func (k *Keeper) Settings() *Settings { return k.settings.Load() }

// SetSettings replaces them.
func (k *Keeper) SetSettings(s *Settings) { k.settings.Store(s) }

// Apply implements meta.Observer.
func (k *Keeper) Apply(_ uint64, events []state.Event) {
	for _, e := range events {
		if e, ok := e.(state.AccountsChanged); ok {
			k.accounts.Store(e.Table)
		}
	}
}

// Reset implements meta.Observer.
func (k *Keeper) Reset(_ uint64, v *state.View) { k.accounts.Store(v.Accounts()) }

// Quorum implements meta.Observer.
func (k *Keeper) Quorum(bool) {}

// findLimit returns the quota that applies to a user, or 0 if there is none.
func (k *Keeper) findLimit(user string, r account.Resource) int32 {
	if user == "" {
		return 0
	}
	return int32(max(cmp.Or(k.accounts.Load().Quotas(user)[r], k.Settings().Defaults[r]), 0))
}

// AdmitClient implements session.Quotas.
func (k *Keeper) AdmitClient(ctx context.Context, id message.SessionID, user string, isDurable bool) error {
	if isDurable && !k.hasMemoryFor(id) {
		k.refusedForMemory.Inc()
		return newMemoryError(k.Settings().SessionMemory)
	}
	if k.findLimit(user, account.Connections) == 0 && k.findLimit(user, account.Sessions) == 0 {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, roomWait)
	defer cancel()
	var rank session.Rank
	cadence.Await(ctx, roomPoll, func() bool {
		rank = k.predictRank(id, user)
		_, isExceeded := k.findExceeded(user, rank)
		return !isExceeded
	})
	return k.CheckRank(user, rank)
}

// predictRank returns the rank that a client would get if it registered now.
func (k *Keeper) predictRank(id message.SessionID, user string) session.Rank {
	former, _ := k.meta.Session(id)
	u := k.meta.Usage(user)
	u.Connections++
	u.Sessions++
	return session.Rank(u.SelectRaised(former, user))
}

// CheckRank implements session.Quotas.
func (k *Keeper) CheckRank(user string, rank session.Rank) error {
	h, isExceeded := k.findExceeded(user, rank)
	if !isExceeded {
		return nil
	}
	k.recordHit(h)
	return k.explainHit(h)
}

func (k *Keeper) findExceeded(user string, rank session.Rank) (hit, bool) {
	exceeds := func(count, limit int32) bool {
		return limit > 0 && count > limit && count-k.countOutOfReach(user) > limit
	}
	if limit := k.findLimit(user, account.Connections); exceeds(rank.Connections, limit) {
		return hit{user, account.Connections, limit}, true
	}
	limit := k.findLimit(user, account.Sessions)
	return hit{user, account.Sessions, limit}, exceeds(rank.Sessions, limit)
}

// countOutOfReach counts a user's clients on the nodes that do not answer. They are likely to return here, perhaps with new client IDs,
// long before a pair declares their node down.
func (k *Keeper) countOutOfReach(user string) (clients int32) {
	for _, m := range k.meta.Members() {
		if m.ID != k.self && k.peers.StateOf(m.ID).IsOutOfReach() {
			clients += k.meta.CountConnections(user, m.ID)
		}
	}
	return clients
}

// hasMemoryFor reports whether a session may be durable.
func (k *Keeper) hasMemoryFor(id message.SessionID) bool {
	if limit := k.Settings().SessionMemory; limit == 0 || k.meta.SessionMemory() < limit {
		return true
	}
	former, exists := k.meta.Session(id)
	return exists && former.Durable
}

// AdmitFilters implements session.Quotas.
func (k *Keeper) AdmitFilters() func(filter string) error {
	limit, used := k.Settings().SessionMemory, k.meta.SessionMemory()
	var refusal error // one for all filters, of which a packet can have very many
	return func(filter string) error {
		used += state.EstimateSubscription(filter)
		if refusal == nil && limit > 0 && used-limit > limit/filterReserve {
			refusal = newMemoryError(limit)
		}
		return refusal
	}
}

func newMemoryError(limit int64) error {
	return fmt.Errorf("%w: durable sessions have reached max_session_memory (%d bytes)", session.ErrQuota, limit)
}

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
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"google.golang.org/grpc"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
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

// A node reports its last maxHits different hits for hitMemory. A user who only uses a whole quota is not a problem.
const (
	maxHits   = 5
	hitMemory = 10 * time.Minute
)

// hit is a quota that has refused or delayed something.
type hit struct {
	user     string
	resource account.Resource
	limit    int32
}

type timedHit struct {
	hit
	at time.Time
}

type hits struct {
	mu     sync.Mutex
	recent []timedHit // the oldest first
}

func (k *Keeper) recordHit(h hit) {
	k.exceeded[h.resource].Inc()
	k.hits.mu.Lock()
	defer k.hits.mu.Unlock()
	list := slices.DeleteFunc(k.hits.recent, func(old timedHit) bool { return old.hit == h })
	if len(list) == maxHits {
		list = slices.Delete(list, 0, 1)
	}
	list = append(list, timedHit{h, time.Now()})
	k.hits.recent = list
}

// nameQuota returns the argument of "user set" if the user has an own value, and otherwise the setting.
func (k *Keeper) nameQuota(h hit) string {
	if k.accounts.Load().Quotas(h.user)[h.resource] == account.DefaultQuota {
		return h.resource.Setting()
	}
	return strings.ReplaceAll(h.resource.Key(), "_", "-")
}

func (k *Keeper) explainHit(h hit) error {
	return fmt.Errorf("%w: the user has reached %s (%d)", session.ErrQuota, k.nameQuota(h), h.limit)
}

// ListExceeded returns the quotas that have recently applied on this node, and have not been changed since.
func (k *Keeper) ListExceeded() (list []*pb.FullLimit) {
	k.hits.mu.Lock()
	defer k.hits.mu.Unlock()
	for _, h := range k.hits.recent {
		if time.Since(h.at) < hitMemory && k.findLimit(h.user, h.resource) == h.limit {
			list = append(list, &pb.FullLimit{
				Kind: pb.FullLimit_KIND_QUOTA, Name: k.nameQuota(h.hit), Limit: int64(h.limit), Consumer: strings.ToValidUTF8(h.user, "?"),
			})
		}
	}
	return list
}

// Consumer is a user, or a topic filter with its mountpoint, and the amount that it has of a limit.
type Consumer struct {
	Mountpoint, Name string
	Amount           int64
}

// FindLargestUser returns the user with the largest amount, and of several the first by name.
func FindLargestUser(amounts map[string]int64) (largest Consumer) {
	for name, amount := range amounts {
		if amount > largest.Amount || amount == largest.Amount && name < largest.Name {
			largest = Consumer{Name: name, Amount: amount}
		}
	}
	return largest
}

// MeasureSessions returns the memory of the durable sessions of each user.
func MeasureSessions(v *state.View) map[string]int64 {
	amounts := map[string]int64{}
	v.Sessions(message.SessionID{}, func(s *state.Session) bool {
		if s.Durable {
			amounts[s.CountedUser()] += v.MemoryOf(s)
		}
		return true
	})
	return amounts
}

// maxPrefixLevels bounds the passes of FindLargestPrefix over the messages.
const maxPrefixLevels = 5

// FindLargestPrefix returns a filter for the first topic level with the largest retained messages in total. It adds further
// levels while one of them has three quarters of that, because all topics may begin with the name of a site.
func FindLargestPrefix(v *state.View, measure func(*message.Packed) int) Consumer {
	largest := findLargestChild(v, Consumer{}, measure)
	enough := largest.Amount * 3 / 4
	for levels := 1; strings.HasSuffix(largest.Name, "/"); levels++ {
		child := findLargestChild(v, largest, measure)
		if child.Amount < enough || levels == maxPrefixLevels {
			largest.Name += "#"
			break
		}
		largest = child
	}
	return largest
}

// findLargestChild returns the largest prefix with one more level than parent. It ends with a slash unless it is a whole topic.
// The zero parent stands for all mountpoints. Topics with the same prefix are adjacent, so the search needs no table.
func findLargestChild(v *state.View, parent Consumer, measure func(*message.Packed) int) (largest Consumer) {
	var current Consumer
	v.RetainedFrom(parent.Mountpoint, parent.Name, func(r *state.Retained) bool {
		m := &r.Message
		mountpoint, prefix := m.Mountpoint(), m.Topic()
		rest, isBelow := strings.CutPrefix(prefix, parent.Name)
		if parent.Name != "" && (!isBelow || mountpoint != parent.Mountpoint) {
			return false
		}
		if i := strings.IndexByte(rest, '/'); i >= 0 {
			prefix = prefix[:len(parent.Name)+i+1]
		}
		if mountpoint != current.Mountpoint || prefix != current.Name {
			current = Consumer{Mountpoint: mountpoint, Name: prefix}
		}
		current.Amount += int64(measure(m))
		if current.Amount > largest.Amount {
			largest = current
		}
		return true
	})
	return largest
}

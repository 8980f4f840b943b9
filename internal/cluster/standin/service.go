// Package standin serves the queues of a node that is down, from the replica of its message store.
//
// The holder of the replica opens a checkpoint of it as a message store of its own, the stand-in. New owners read their queues
// from it, its outboxes are sent, and its jobs are dispatched. The replica stays unchanged, so the stand-in can be discarded at any moment.
package standin

import (
	"context"
	"log/slog"
	"slices"
	"sync"

	"github.com/cockroachdb/pebble/v2/vfs"
	"golang.org/x/sync/semaphore"

	"github.com/mqadmin/mqadmin/internal/base/budget"
	"github.com/mqadmin/mqadmin/internal/base/cadence"
	"github.com/mqadmin/mqadmin/internal/base/latch"
	"github.com/mqadmin/mqadmin/internal/base/steady"
	"github.com/mqadmin/mqadmin/internal/cluster/clusterpb"
	"github.com/mqadmin/mqadmin/internal/cluster/failover/phase"
	"github.com/mqadmin/mqadmin/internal/cluster/handover"
	"github.com/mqadmin/mqadmin/internal/cluster/meta"
	"github.com/mqadmin/mqadmin/internal/cluster/meta/state"
	"github.com/mqadmin/mqadmin/internal/cluster/peer"
	"github.com/mqadmin/mqadmin/internal/cluster/replica"
	"github.com/mqadmin/mqadmin/internal/engine/group"
	"github.com/mqadmin/mqadmin/internal/engine/outbox"
	"github.com/mqadmin/mqadmin/internal/engine/queue"
	"github.com/mqadmin/mqadmin/internal/engine/txn"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/mqtt/ticket"
	"github.com/mqadmin/mqadmin/internal/mqtt/topic"
	"github.com/mqadmin/mqadmin/internal/observe/loss"
	"github.com/mqadmin/mqadmin/internal/storage/msgstore"
)

// Config holds the dependencies of a Service.
type Config struct {
	Self    message.NodeID
	FS      vfs.FS
	Meta    *meta.Store
	Port    *peer.Port
	Holder  *replica.Holder
	Network outbox.Network
	// StoreID identifies this node's own message store, as in state.Replica.
	StoreID uint64
	// Upgrade converts a checkpoint of the replica of a node, which an older version may have written.
	Upgrade func(*msgstore.Store, message.NodeID) error
	// ReassignsOnReconnect returns message_store.reassign_on_reconnect.
	ReassignsOnReconnect func() bool
	// HasOutlived is replica.Primary.HasOutlived.
	HasOutlived func(message.NodeID) bool
	// Txns, Outboxes and Groups are this node's own.
	Txns     *txn.Manager
	Outboxes *outbox.Manager
	Groups   *group.Manager
	Budget   *budget.Budget // may be nil
	Losses   *loss.Ledger
	Logger   *slog.Logger
	// Clock measures expiry; nil stands for the wall clock.
	Clock *steady.Clock
}

// Service runs the stand-ins of one node, and reaches those of other nodes. Its methods may be called from any goroutine.
type Service struct {
	cfg  Config
	ctx  context.Context // ends with Run
	stop context.CancelFunc
	// opening is locked while a stand-in is looked up or opened. It guards standIns.
	opening  *semaphore.Weighted
	standIns map[message.NodeID]*standIn
	open     sync.Map    // its keys are the stand-ins that are not closed
	running  latch.Tasks // the stand-ins until they are closed
}

// New returns a Service.
func New(cfg Config) *Service {
	s := &Service{cfg: cfg, opening: semaphore.NewWeighted(1), standIns: map[message.NodeID]*standIn{}}
	s.ctx, s.stop = context.WithCancel(context.Background())
	return s
}

// Run empties the replicas of removed nodes until ctx ends, and then closes the stand-ins.
func (s *Service) Run(ctx context.Context) {
	defer context.AfterFunc(ctx, s.stop)()
	emptied := map[state.Replica]bool{}
	for cadence.Sleep(ctx, removedInterval) {
		s.finishRemoved(emptied)
		s.cfg.Groups.ReturnCounters(s.listMemberIDs())
	}
	_ = s.opening.Acquire(context.Background(), 1) // no stand-in is opened afterwards
	s.running.Wait()
	s.opening.Release(1)
}

// ReadQueue implements handover.StandIns.
func (s *Service) ReadQueue(ctx context.Context, owner message.NodeID, req *clusterpb.ReadQueueRequest) (*clusterpb.ReadQueueResponse, error) {
	node, epoch := message.NodeID(req.GetReplicaOf()), req.GetClaim().GetEpoch()
	// The record is read after the registration. If it does not say Behind then, the source was waiting for its replica
	// for as long as it had the client.
	if err := handover.AwaitRegistration(ctx, s.cfg.Meta, epoch); err != nil {
		return nil, err
	}
	if s.isReachable(ctx, node) {
		return nil, errStillReachable
	}
	// A restart makes the replica stale, although the client would have got its session from it before. Without the session, the
	// owner would accept the client's resent QoS 2 messages a second time.
	in, record, err := s.find(ctx, replica.TakeoverRequest{Node: node, AcceptsStale: s.cfg.HasOutlived(node)})
	if err != nil {
		return nil, err
	}
	defer in.release()
	isWorker := func() bool {
		return slices.ContainsFunc(s.cfg.Meta.Subscriptions(handover.SessionOf(req.GetClaim())), isShared)
	}
	if phase.FollowsWorker(record.MayGoAlone, s.cfg.ReassignsOnReconnect()) && isWorker() {
		_ = in.dispatchJobs() // a worker has lost the node too; the takeover tries again after an error
	}
	resp, err := in.readQueue(ctx, owner, req)
	if err != nil {
		return nil, err
	}
	resp.Store, resp.Log = record.Store, record.Log // no position; see state.CopiedQueue
	// A registration that is only in a journal has no order with the record.
	isExact := record.IsExact() && epoch < state.OverlayIndex(0)
	isSealed := !record.Behind && s.cfg.Holder.Describe(node).IsSealed
	resp.Exact = record.Log == in.frozen.Log && (isExact || isSealed)
	return resp, nil
}

func isShared(s message.Subscription) bool { return topic.IsShared(s.Filter) }

func (s *Service) eachOpen(fn func(*standIn)) {
	for key := range s.open.Range {
		if in, ok := key.(*standIn); ok && in.acquire() {
			fn(in)
			in.release()
		}
	}
}

// Settle implements group.StandIns.
func (s *Service) Settle(node message.NodeID, id ticket.ID) {
	go s.eachOpen(func(in *standIn) { in.txns.Do(func(tx *txn.Tx) { in.outboxes.Settle(tx, node, id) }) })
}

// FindInheritedJobs implements group.StandIns.
func (s *Service) FindInheritedJobs(givenUp []message.NodeID, found func(group.Key)) {
	s.eachOpen(func(in *standIn) { in.outboxes.FindInheritedJobs(givenUp, found) })
}

// HasResent implements queue.ResentKeeper.
func (s *Service) HasResent() (has bool) {
	s.eachOpen(func(in *standIn) { has = has || in.outboxes.HasResent() })
	return has
}

// ListResent implements queue.ResentKeeper.
func (s *Service) ListResent() (list []queue.Attempt) {
	s.eachOpen(func(in *standIn) { list = append(list, in.outboxes.ListResent()...) })
	return list[:min(len(list), queue.MaxAttempts)]
}

// SettleResent implements queue.ResentKeeper.
func (s *Service) SettleResent(repeats queue.Repeats) {
	s.eachOpen(func(in *standIn) { in.outboxes.SettleResent(repeats) })
}

// Package standin does the work of a node that is down, from the replica of that node's message store.
//
// The holder of the replica takes a checkpoint of it, and opens the checkpoint as a separate message store with its own queues and
// outboxes. That is the stand-in. It does three things in place of the node:
//
//   - It hands the queues of the node's sessions to their new owners (Service.ReadQueue).
//   - It offers the entries in the node's outboxes to their receivers.
//   - It lets the holder's groups dispatch the node's waiting jobs (group.Manager.AdoptReplica).
//
// The stand-in writes only to its checkpoint, never syncs it, and leaves the replica unchanged. Everything that has to last is stored
// elsewhere: the receiving queues remember the tickets that they have seen, and the holder's own store records the jobs that it has
// taken. A stand-in can therefore be discarded at any moment, and a new one can begin from the same replica.
//
// Package failover decides when a takeover begins, and package replica stops the node from writing to its replica meanwhile.
package standin

import (
	"context"
	"errors"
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

// Service runs the stand-ins of one node. There is at most one for each node whose replica this node holds. Its methods may be called
// from any goroutine.
type Service struct {
	cfg  Config
	ctx  context.Context // ends with Run
	stop context.CancelFunc
	// opening is locked while a stand-in is looked up or opened, and guards standIns. It is a semaphore because opening can take long, and a
	// caller must be able to give up.
	opening *semaphore.Weighted
	// standIns has the last stand-in of each node, which may have ended since.
	standIns map[message.NodeID]*standIn
	// The keys of open are the stand-ins that are not closed. Unlike standIns, it can be read while another stand-in is being opened.
	open sync.Map
	// running has one goroutine for each stand-in, which closes it when it has ended.
	running latch.Tasks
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

// ReadQueue implements handover.StandIns. It returns a page of a session's queue to the session's new owner, and begins a takeover if
// there is none yet. The response says whether the replica was exact. If it was not, the former owner may have delivered entries that the
// replica still shows as waiting.
func (s *Service) ReadQueue(ctx context.Context, owner message.NodeID, req *clusterpb.ReadQueueRequest) (*clusterpb.ReadQueueResponse, error) {
	node, epoch := message.NodeID(req.GetReplicaOf()), req.GetClaim().GetEpoch()
	// The record of the replica is read only after this node has applied the client's new registration. If the record does not say Behind
	// even then, the former owner has acknowledged nothing without its replica while it had the client.
	if err := handover.AwaitRegistration(ctx, s.cfg.Meta, epoch); err != nil {
		return nil, err
	}
	if s.isReachable(ctx, node) {
		return nil, errStillReachable
	}
	// A restart of this node makes the replica stale. If this node has outlived the former owner, that restart has added no doubt, so the
	// replica is still used. Without the session's state, the new owner would accept the client's resent QoS 2 messages a second time.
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
	// A registration that was made without a majority is not in the Raft log, so nothing shows whether it came before or after a change of
	// the record. Only a seal makes the queue exact then.
	isExact := record.IsExact() && epoch < state.OverlayIndex(0)
	isSealed := !record.Behind && s.cfg.Holder.Describe(node).IsSealed
	resp.Exact = record.Log == in.frozen.Log && (isExact || isSealed)
	return resp, nil
}

func isShared(s message.Subscription) bool { return topic.IsShared(s.Filter) }

// eachOpen calls fn for each stand-in that has not ended, and keeps it open during the call.
func (s *Service) eachOpen(fn func(*standIn)) {
	for key := range s.open.Range {
		if in, ok := key.(*standIn); ok && in.acquire() {
			fn(in)
			in.release()
		}
	}
}

// Settle implements group.StandIns. The caller is inside a transaction of this node, and a stand-in takes that lock inside its own
// transactions. The work therefore runs on another goroutine.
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

// FlushReplica implements gaps.StandIns. It offers an owner the entries that a node which is down has left for it in its outboxes. The
// newer messages of that owner's sessions wait for these entries.
func (s *Service) FlushReplica(ctx context.Context, node, owner message.NodeID, mayTakeOver bool) (isComplete bool, err error) {
	if s.needsNewTakeover(node) {
		if !mayTakeOver {
			return false, errNoReplica
		}
		if s.isReachable(ctx, node) {
			return false, errStillReachable
		}
	}
	in, _, err := s.find(ctx, replica.TakeoverRequest{Node: node})
	if err != nil {
		return false, err
	}
	defer in.release()
	return in.flushTo(ctx, owner)
}

// FlushRemoved implements gaps.StandIns. It is FlushReplica for the open stand-ins of all removed nodes.
func (s *Service) FlushRemoved(ctx context.Context, owner message.NodeID) (err error) {
	s.eachOpen(func(in *standIn) {
		if !s.cfg.Meta.IsMember(in.node) {
			_, failure := in.flushTo(ctx, owner)
			err = errors.Join(err, failure)
		}
	})
	return err
}

func (in *standIn) flushTo(ctx context.Context, owner message.NodeID) (isComplete bool, err error) {
	ctx, cancel := in.whileOpen(ctx)
	defer cancel()
	return in.outboxes.FlushTo(ctx, owner, handover.MaxStall)
}

// CountCopy counts the messages in the replica of a node that no other node has taken over yet.
func (s *Service) CountCopy(node message.NodeID) (*clusterpb.CountCopyResponse, error) {
	record, _ := s.cfg.Meta.Replica(node)
	counts := &clusterpb.CountCopyResponse{}
	err := s.readCopy(node, func(store *msgstore.Store) error {
		jobs, deadLetters, err := s.cfg.Groups.CountInReplica(store)
		for _, n := range jobs {
			counts.Jobs += uint64(n)
		}
		counts.DeadLetters = uint64(deadLetters)
		return errors.Join(err, store.Queues(func(id message.SessionID, on msgstore.QueueInfo) bool {
			if session, ok := s.cfg.Meta.Session(id); ok && session.NeedsReplica(record) {
				counts.Messages += uint64(on.Messages)
			}
			return true
		}))
	})
	return counts, err
}

// CountJobs implements failover.StandIns.
func (s *Service) CountJobs(node message.NodeID) (jobs map[group.Key]int64, err error) {
	err = s.readCopy(node, func(store *msgstore.Store) (err error) {
		jobs, _, err = s.cfg.Groups.CountInReplica(store)
		return err
	})
	return jobs, err
}

// readCopy calls read with a temporary checkpoint of the replica of a node. Unlike find, it begins no takeover, so the node can keep
// writing to its replica.
func (s *Service) readCopy(node message.NodeID, read func(*msgstore.Store) error) error {
	record, _ := s.cfg.Meta.Replica(node)
	dir, err := s.cfg.Holder.Checkpoint(node, record.Store)
	if err != nil {
		return err
	}
	store, err := s.openCheckpoint(dir, nil, s.cfg.Logger)
	if err == nil {
		err = errors.Join(read(store), store.Close())
	}
	return errors.Join(err, s.cfg.FS.RemoveAll(dir))
}

package standin

import (
	"fmt"
	"log/slog"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/mqadmin/mqadmin/internal/base/wake"
	"github.com/mqadmin/mqadmin/internal/cluster/replica"
	"github.com/mqadmin/mqadmin/internal/cluster/replica/protocol"
	"github.com/mqadmin/mqadmin/internal/engine/disklist"
	"github.com/mqadmin/mqadmin/internal/engine/group"
	"github.com/mqadmin/mqadmin/internal/engine/outbox"
	"github.com/mqadmin/mqadmin/internal/engine/queue"
	"github.com/mqadmin/mqadmin/internal/engine/txn"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/observe/metrics"
	"github.com/mqadmin/mqadmin/internal/storage/msgstore"
	"github.com/mqadmin/mqadmin/internal/test/kit/poll"
	"github.com/mqadmin/mqadmin/internal/test/nodetest"
	"github.com/mqadmin/mqadmin/internal/test/storetest"
)

const (
	failed     message.NodeID = 2
	replicaDir                = "replica"
)

// emptyCluster has no group member, and no other node that runs.
type emptyCluster struct{ outbox.Readers }

func (emptyCluster) Locate(t outbox.Target) (message.NodeID, bool) { return t.Node, false }
func (emptyCluster) HasEnded(outbox.Target, msgstore.Address) bool { return true }
func (emptyCluster) FindRoster(group.Key) group.Roster             { return nil }
func (emptyCluster) ClusterID() message.ClusterID                  { return 1 }
func (emptyCluster) EachRoster(func(group.Key, group.Roster) bool) {}
func (emptyCluster) CanDispatchTo(message.NodeID) bool             { return false }
func (emptyCluster) CountDispatch(message.NodeID)                  {}
func (emptyCluster) KnowsAllMembers() bool                         { return true }
func (emptyCluster) MustHoldResent(message.SessionID) bool         { return false }
func (emptyCluster) HasCurrentView() bool                          { return true }

func (emptyCluster) SendOffer(message.NodeID, *outbox.Offer, wake.Waker, *outbox.Parcel) bool {
	return false
}
func (emptyCluster) SendNotes(message.NodeID, []byte, wake.Waker, func()) bool { return false }

// holder has the replica of a failed node, which had dispatched some jobs to its own clean member.
type holder struct {
	*Service
	t      *testing.T
	copies int
	// positions has that of each job.
	positions []msgstore.Position
}

func (h *holder) must(err error) {
	h.t.Helper()
	if err != nil {
		h.t.Fatal(err)
	}
}

func newHolder(t *testing.T, qosOfJobs ...byte) *holder {
	t.Parallel()
	h, n := &holder{t: t}, nodetest.Start(t, "a@127.0.0.1", nodetest.Cookie)
	store, _ := storetest.Open(t)
	txns, log := txn.New(store), slog.New(slog.DiscardHandler)
	queues, err := queue.New(queue.Config{Store: store, Txns: txns})
	h.must(err)
	t.Cleanup(queues.Close)
	outboxes := h.openOutboxes(store, txns)
	groups, err := group.New(group.Config{
		Self: n.ID, Txns: txns, Store: store, Queues: queues, Outboxes: outboxes, Cluster: emptyCluster{}, Metrics: metrics.New(), Logger: log,
	})
	h.must(err)
	h.Service = New(Config{
		Self: n.ID, FS: vfs.NewMem(), Meta: n.Meta, Port: n.Port, Network: emptyCluster{}, Txns: txns, Outboxes: outboxes, Groups: groups,
		Upgrade: func(*msgstore.Store, message.NodeID) error { return nil }, Logger: log,
	})
	h.writeReplica(qosOfJobs)
	return h
}

func (h *holder) openOutboxes(store *msgstore.Store, txns *txn.Manager) *outbox.Manager {
	outboxes, err := outbox.New(outbox.Config{Txns: txns, Store: store, Network: emptyCluster{}, Metrics: metrics.New()})
	h.must(err)
	outboxes.SetGroups(new(standIn)) // which follows no job
	return outboxes
}

func (h *holder) writeReplica(qosOfJobs []byte) {
	store, err := h.openCheckpoint(replicaDir, nil, h.cfg.Logger)
	h.must(err)
	storetest.Attach(store)
	txns := txn.New(store)
	outboxes := h.openOutboxes(store, txns)
	for _, qos := range qosOfJobs {
		txns.Do(func(tx *txn.Tx) {
			job := &disklist.Item{IsStored: true}
			job.Message = &message.Message{Topic: "jobs", QoS: qos}
			job.Entry = msgstore.Entry{QoS: qos, Group: "g", Filter: "jobs", Job: msgstore.Job{Since: tx.Time()}, To: msgstore.Address{ClientID: "worker"}}
			outboxes.Add(tx, outbox.Target{Kind: outbox.ToGroups, Node: failed}, job, 1)
		})
		h.must(txns.Flush(h.t.Context()))
		h.positions = append(h.positions, store.Lineage().Position)
	}
	h.must(store.Close())
}

func (h *holder) takeCheckpoint() string {
	h.copies++
	dir := fmt.Sprint("checkpoint", h.copies)
	_, err := vfs.Clone(h.cfg.FS, h.cfg.FS, replicaDir, dir)
	h.must(err)
	return dir
}

// runStandIn returns when a new stand-in has emptied its outboxes, and is closed.
func (h *holder) runStandIn() {
	in, err := openStandIn(h.Service, failed, replica.Frozen{Takeover: replica.Takeover{Basis: protocol.BasisCurrent}, Dir: h.takeCheckpoint()}, false)
	h.must(err)
	poll.Until(h.t, "the outboxes are empty", func() bool { return in.outboxes.CountDispatched() == 0 })
	in.release()
	in.end()
	<-in.closed
	if _, err := h.cfg.FS.Stat(in.frozen.Dir); err == nil {
		h.t.Error("the checkpoint is left")
	}
}

func TestEachFreeJobOfAnOutboxIsTakenOnce(t *testing.T) {
	h := newHolder(t, 1, 2, 1)
	for range 2 {
		h.runStandIn()
		if n := h.cfg.Groups.CountWaiting(); n != 2 {
			t.Fatalf("%d jobs wait, want the two of QoS 1", n)
		}
	}
}

func TestRecordOfAnOutboxLastsUntilItsNodeHasEmptiedIt(t *testing.T) {
	h := newHolder(t, 1)
	h.runStandIn()
	withOutbox := group.Segments{outbox.Target{Kind: outbox.ToGroups, Node: failed}.Name(): nil}
	for i, c := range []struct {
		left    group.Segments
		records int
	}{{withOutbox, 1}, {withOutbox, 1}, {nil, 0}, {withOutbox, 0}} {
		taken, err := h.cfg.Groups.ReportTaken(t.Context(), failed, c.left)
		if err != nil || len(taken) != c.records {
			t.Errorf("report %d is %v, %v", i, taken, err)
		}
	}
}

func TestOnlyTheTailIsRescued(t *testing.T) {
	h := newHolder(t, 2, 2, 2)
	h.must(h.RescueTail(replica.LostTail{Node: failed, After: h.positions[0], Dir: h.takeCheckpoint()}))
	h.must(h.ConfirmRescue())
	if n := h.cfg.Outboxes.CountDispatched(); n != 2 {
		t.Errorf("%d jobs were rescued, want the last two", n)
	}
}

package handover

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/mqadmin/mqadmin/internal/base/latch"
	"github.com/mqadmin/mqadmin/internal/engine/waits"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/observe/metrics"
)

// Receiver fetches the messages of sessions that this node owns from their sources. Its methods may be called from any goroutine.
//
// A session that has moved here first needs a queue. Open creates it for a client that is connecting, and openExpected for a session
// without a client. A transfer then fetches the messages into that queue.
type Receiver struct {
	cfg Config
	ctx context.Context

	mu sync.Mutex // guards the fields below
	// registrations counts the calls of BeginRegistration that have not ended. Each of their callers opens the queue itself.
	registrations map[message.SessionID]int
	// opening has the sessions whose queues are being opened without a client. A new registration waits for that; see beginOpening.
	opening map[message.SessionID]bool
	opened  *sync.Cond // opening has changed
	// transfers has at most one transfer for each session. It may belong to an earlier registration, so use findTransfer.
	transfers map[message.SessionID]*transfer
	retried   latch.Broadcast // woken by Retry
	servers   map[message.NodeID]*server

	watchOnce    sync.Once     // see watchReplicas
	withheldOnce sync.Once     // see countWithheld
	fetched      message.Table // the large messages that transfers have fetched

	moved, failures, forgotten, copied, uncertain *metrics.Counter
}

// NewReceiver returns a Receiver that works until ctx ends.
func NewReceiver(ctx context.Context, cfg Config) *Receiver {
	r := &Receiver{
		cfg: cfg, ctx: ctx,
		registrations: map[message.SessionID]int{}, opening: map[message.SessionID]bool{},
		transfers: map[message.SessionID]*transfer{}, servers: map[message.NodeID]*server{},
		moved: cfg.Metrics.Counter("cluster_messages_moved", "Queued messages that this node fetched from other nodes when "+
			"sessions moved to this node."),
		failures: cfg.Metrics.Counter("cluster_move_errors", "Failed attempts to fetch the queue of a session from another node. Failed attempts are retried."),
		forgotten: cfg.Metrics.Counter("cluster_sessions_forgotten", "Number of times that a client got session present = 0 "+
			"although its session exists. "+
			"This happens when two nodes that previously held the session both fail to hand over the session's in-flight messages."),
	}
	r.copied = cfg.Metrics.Counter("cluster_messages_from_copy", "Queued messages that this node fetched from the second copy of a "+
		"node that was down.")
	r.uncertain = cfg.Metrics.Counter("cluster_messages_from_copy_uncertain", "Queued messages that this node fetched from a second copy "+
		"that may have been outdated. The client may have received each of them before. Those of QoS 2 wait until that is known.")
	r.opened = sync.NewCond(&r.mu)
	cfg.Metrics.Gauge("cluster_sessions_incomplete", "Sessions on this node that may still have queued messages on another node. "+
		"Such messages are delayed while the node that holds them is not responding or is waiting for a third node.", r.countIncomplete)
	return r
}

// FetchOffline fetches the messages of a session without a connection from all sources that are
// reachable. It returns when they are here.
func (r *Receiver) FetchOffline(ctx context.Context, id message.SessionID) error {
	s, err := r.openAdopted(id)
	if s == nil || err != nil {
		return err
	}
	var answers firstAnswers
	select {
	case answers = <-r.Start(id, s.Epoch).asked: // unlike a client, a node that leaves has to wait until it is no source any more
	case <-ctx.Done():
		return ctx.Err()
	}
	if now, ok := r.cfg.Metadata.Session(id); !ok || !now.HasEpoch(s.Epoch) { // its client has connected, and another transfer fetches the rest
		return nil
	}
	if i := slices.IndexFunc(answers.missing, r.cfg.isReachable); i >= 0 {
		return fmt.Errorf("node %s has not handed over all messages of session %s", r.cfg.Metadata.NameOf(answers.missing[i]), id)
	}
	return answers.err()
}

// FetchFrom starts the transfers of all sessions of this node that have the given node as a source.
func (r *Receiver) FetchFrom(node message.NodeID) {
	r.Retry() // first, so that no running transfer ends without asking the node
	for s := range r.cfg.Metadata.Sessions {
		if r.ctx.Err() == nil && s.Owner == r.cfg.Self && s.HasSource(node) && r.findTransfer(s) == nil {
			r.Start(s.ID, s.Epoch)
		}
	}
}

// Retry has all incomplete transfers ask their missing sources again, because a link has gone up or down.
func (r *Receiver) Retry() {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.retried.Wake()
}

// Cancel stops fetching the messages of a session that was deleted or has moved to another node. It does
// nothing if the session has returned since.
func (r *Receiver) Cancel(id message.SessionID) {
	r.mu.Lock()
	s, ok := r.cfg.Metadata.Session(id)
	isHere := ok && s.Owner == r.cfg.Self
	if t := r.transfers[id]; t != nil && !(isHere && s.HasEpoch(t.epoch)) {
		t.stop()
	}
	r.mu.Unlock()
}

// EndDoubts unblocks the messages that were in doubt because of Failover.MayHaveSources, as soon as their sessions have no missing source.
func (r *Receiver) EndDoubts() {
	for s := range r.cfg.Metadata.Sessions {
		if s.Owner == r.cfg.Self && r.cfg.Queues.IsIncomplete(s.ID) {
			r.Restart(s)
		}
	}
}

// Wait is the time for which a client that was connecting has waited for the sources of its session.
type Wait struct {
	Duration time.Duration
	Node     string // name of the source that took longest
}

// recordAnswer sets answeredAt.
func (t *transfer) recordAnswer(node message.NodeID, at time.Time) {
	defer t.progress.Wake()
	t.r.mu.Lock()
	defer t.r.mu.Unlock()
	t.answeredAt[node] = at
}

// countWait returns how long a client has waited for the sources until now, and counts the time for each.
func (t *transfer) countWait(since time.Time) *Wait {
	t.r.mu.Lock()
	w, answers := &Wait{}, maps.Clone(t.answeredAt)
	t.r.mu.Unlock()
	for node, at := range answers {
		took, name := cmp.Or(at, time.Now()).Sub(since), t.r.cfg.Metadata.NameOf(node)
		if t.r.cfg.Metadata.IsMember(node) { // a removed one has no metrics any more
			t.r.waitTimes(name).Observe(took.Microseconds())
		}
		if took >= w.Duration {
			w.Duration, w.Node = took, name
		}
	}
	return w
}

// waitTime is the name of the histogram of waits for each member.
const waitTime = "cluster_handover_wait_microseconds"

func peerLabel(member string) metrics.Label { return metrics.Label{Name: "peer", Value: member} }

func (r *Receiver) waitTimes(member string) *metrics.Histogram {
	return r.cfg.Metrics.Histogram(waitTime, "Time that a connecting client waited for its queued messages to arrive from the "+
		"node that previously held the session. The measured wait ends when the messages arrive, or when the broker stops waiting for them.",
		metrics.Latencies(), peerLabel(member))
}

// AddMember adds the metrics of a member.
func (r *Receiver) AddMember(name string) { r.waitTimes(name) }

// RemoveMember removes the metrics of a member, and has the transfers complete that have waited for it.
func (r *Receiver) RemoveMember(name string) {
	r.cfg.Metrics.Remove(waitTime, peerLabel(name))
	r.Retry()
}

// The remaining functions report the sessions that have waited for a source for longer than waits.Brief.

// AddOrderWaits adds the sessions that hold a message for a source that makes no progress.
func (r *Receiver) AddOrderWaits(list *waits.List) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, t := range r.transfers {
		for node, at := range t.readings {
			idle := time.Since(at.idleSince)
			isHolding := at.patience == sourceAwaited && !slices.Contains(t.drained, node)
			if isHolding && idle >= waits.Brief && idle < MaxStall {
				list.Add(waits.Wait{Kind: waits.MessageOrder, For: node, Count: 1, Until: at.idleSince.Add(MaxStall)})
			}
		}
	}
}

// ListMissingQueues returns the sessions whose messages are in doubt, because neither a source nor its replica has handed over its queue.
func (r *Receiver) ListMissingQueues() (list waits.List) {
	r.mu.Lock()
	transfers := slices.DeleteFunc(slices.Collect(maps.Values(r.transfers)), func(t *transfer) bool {
		return t.state != incomplete || time.Since(t.incompleteSince) < waits.Brief
	})
	r.mu.Unlock()
	for _, t := range transfers {
		for _, node := range t.listAwaitedNodes() {
			list.Add(waits.Wait{Kind: waits.MovedQueue, For: node, Count: 1})
		}
	}
	return list
}

// listAwaitedNodes is listAwaited with one entry for each node.
func (t *transfer) listAwaitedNodes() (nodes []message.NodeID) {
	s, ok := t.r.cfg.Metadata.Session(t.id)
	if !ok {
		return nil
	}
	for _, src := range t.listAwaited(s) {
		if !slices.Contains(nodes, src.Node) {
			nodes = append(nodes, src.Node)
		}
	}
	return nodes
}

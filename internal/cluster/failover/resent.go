package failover

import (
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	"github.com/mqadmin/mqadmin/internal/base/cadence"
	"github.com/mqadmin/mqadmin/internal/base/fields"
	"github.com/mqadmin/mqadmin/internal/base/monotonic"
	"github.com/mqadmin/mqadmin/internal/cluster/clusterpb"
	"github.com/mqadmin/mqadmin/internal/cluster/failover/phase"
	"github.com/mqadmin/mqadmin/internal/cluster/meta/state"
	"github.com/mqadmin/mqadmin/internal/engine/queue"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
)

// A publisher that has lost its node connects to another one, and sends its unacknowledged QoS 2 messages again. The first node may have
// accepted them without its replica, so the new node cannot tell whether they are repeats. The groups and the outboxes store and
// acknowledge such a message, but keep it back. followResent then asks the other nodes. The message is deleted if one of them has
// accepted it, and is passed on when each has denied that or is accounted for.

// abandonedRetention is how long after the last outage this node can still answer for the packet identifiers that clients have left open.
// It also asks for that long after a netsplit, because the registrations of the other side arrive later than its link and the leader.
const abandonedRetention = time.Minute

const resentPoll = 10 * time.Millisecond

// MayHaveAccepted implements group.Failover. It reports whether a message that a publisher resends has to wait for the answers of the
// other nodes. That is so if a node without a link may have served the publisher, or if a netsplit has ended so recently that this node
// may not know where the publisher has been.
func (f *Failover) MayHaveAccepted(publisher message.SessionID) bool {
	s, isRegistered := f.cfg.Meta.Session(publisher)
	return slices.ContainsFunc(f.listOthers(), func(m *state.Member) bool {
		r, _ := f.cfg.Meta.Replica(m.ID)
		mayHaveServedUnseen := r.MayGoAlone || f.cfg.Settings.RegistersAlone()
		if f.cfg.Port.IsUp(m.ID) {
			return mayHaveServedUnseen && f.wasApart()
		}
		return mayHaveServedUnseen || isRegistered && s.AwaitsNode(m.ID)
	})
}

// isApart reports whether this node or another one has been without a majority for long enough to serve alone.
func (f *Failover) isApart() bool {
	return !f.cfg.Meta.Status().NetsplitSince.IsZero() || f.findLongAbsent() != 0
}

// wasApart reports whether the netsplit of isApart lasts, or is recent.
func (f *Failover) wasApart() bool {
	at := f.apartAt.Load()
	return at != 0 && monotonic.Now().Sub(at) < abandonedRetention || !f.cfg.Meta.Status().NetsplitSince.IsZero()
}

// MustHoldResent implements router.Cluster. The previous release would not find the outboxes of such messages.
func (f *Failover) MustHoldResent(publisher message.SessionID) bool {
	return f.MayHaveAccepted(publisher) && f.cfg.Meta.IsFinalized()
}

// listOthers returns the data nodes that have to answer for a resent message.
func (f *Failover) listOthers() []*state.Member {
	return slices.DeleteFunc(slices.Clone(f.cfg.Meta.DataNodes()), func(m *state.Member) bool {
		return m.ID == f.cfg.Self || m.Joining || f.IsAccounted(m.ID)
	})
}

// listUnaccounted returns the nodes of listOthers that have no link, and so cannot answer at present.
func (f *Failover) listUnaccounted() []*state.Member {
	return slices.DeleteFunc(f.listOthers(), func(m *state.Member) bool { return f.cfg.Port.IsUp(m.ID) })
}

// followResent settles the resent messages whenever all nodes can answer. When the cluster has been complete for abandonedRetention, it
// also lets the queues forget the packet identifiers that they have kept for such questions. It runs until the node stops.
func (f *Failover) followResent() {
	ctx, lastOutage, hasYielded := f.cfg.Context(), time.Now(), false
	for ctx.Err() == nil {
		changed := f.tracker.changes.Next()
		for _, keeper := range [...]queue.ResentKeeper{f.cfg.Groups, f.cfg.Outboxes, f.cfg.StandIns} {
			if keeper.HasResent() && f.Phase().ServesClients() && len(f.listUnaccounted()) == 0 {
				f.settleResent(ctx, keeper)
			}
		}
		awaited := f.findLongAbsent()
		yields := awaited != 0 && f.cfg.Outboxes.HasResent() // other messages pass the resent ones
		if yields && !hasYielded {
			f.CountYield(awaited)
		}
		hasYielded = yields
		if f.isApart() {
			f.apartAt.Store(monotonic.Now())
		}
		if len(f.cfg.ListLinkedDataNodes())+1 < len(f.cfg.Meta.DataNodes()) {
			lastOutage = time.Now()
		} else if time.Since(lastOutage) > abandonedRetention && !f.wasApart() {
			f.cfg.Queues.ForgetAbandoned()
		}
		select {
		case <-changed:
		case <-cadence.After(ctx, retryInterval):
		case <-ctx.Done():
		}
	}
}

// AwaitResent waits for the answers about the resent messages in the outboxes, unless a node is missing that has to give one.
func (f *Failover) AwaitResent(ctx context.Context) {
	cadence.Await(ctx, resentPoll, func() bool { return f.cfg.Outboxes.CountResent() == 0 || len(f.listUnaccounted()) > 0 })
}

// findLongAbsent returns a node that has been unable to answer for netsplit_grace, or 0.
func (f *Failover) findLongAbsent() message.NodeID {
	for _, m := range f.listUnaccounted() {
		if f.hasWaited(m.ID, f.cfg.Grace) {
			return m.ID
		}
	}
	return 0
}

// settleResent asks all nodes about resent messages. It changes nothing unless each one has answered or is accounted for.
func (f *Failover) settleResent(ctx context.Context, keeper queue.ResentKeeper) {
	attempts := keeper.ListResent()
	if len(attempts) == 0 {
		return
	}
	req, repeats := &clusterpb.FindAcceptedRequest{}, queue.Repeats{}
	for _, a := range attempts {
		req.Attempts, repeats[a] = append(req.Attempts, a.AppendBinary(nil)), false
	}
	var mu sync.Mutex
	asked, err := f.callLinked(ctx, func(ctx context.Context, node message.NodeID) error {
		resp, err := f.restartClientOf(node).FindAccepted(ctx, req)
		mu.Lock()
		defer mu.Unlock()
		for i, isAccepted := range resp.GetAccepted()[:min(len(resp.GetAccepted()), len(attempts))] {
			repeats[attempts[i]] = repeats[attempts[i]] || isAccepted
		}
		return err
	})
	isMissed := func(m *state.Member) bool { return !slices.Contains(asked, m.ID) }
	if err == nil && !slices.ContainsFunc(f.listOthers(), isMissed) {
		keeper.SettleResent(repeats)
	}
}

// FindAccepted answers a node that has resent messages.
func (s restartService) FindAccepted(ctx context.Context, req *clusterpb.FindAcceptedRequest) (*clusterpb.FindAcceptedResponse, error) {
	cfg := &s.f.cfg
	if _, err := cfg.CheckCaller(ctx); err != nil {
		return nil, err
	}
	if err := s.f.Await(ctx, phase.Phase.HandsOverQueues); err != nil {
		return nil, err
	}
	resp := &clusterpb.FindAcceptedResponse{}
	for _, encoded := range req.GetAttempts() {
		r := fields.Reader{Rest: encoded}
		isAccepted, err := cfg.Queues.HasAccepted(queue.ReadAttempt(&r))
		if err := errors.Join(r.Err, err); err != nil {
			return nil, err
		}
		resp.Accepted = append(resp.Accepted, isAccepted)
	}
	// The caller deletes its versions. This node still drops a batch that it has not answered, if its replica was used.
	return resp, cfg.Txns.Flush(ctx)
}

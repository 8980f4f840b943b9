package cluster

import (
	"cmp"
	"context"
	"maps"
	"sync"
	"time"

	"github.com/mqadmin/mqadmin/internal/base/cadence"
	"github.com/mqadmin/mqadmin/internal/base/monotonic"
	"github.com/mqadmin/mqadmin/internal/cluster/clusterpb"
	"github.com/mqadmin/mqadmin/internal/cluster/failover"
	"github.com/mqadmin/mqadmin/internal/cluster/handover"
	"github.com/mqadmin/mqadmin/internal/cluster/local"
	"github.com/mqadmin/mqadmin/internal/cluster/meta/state"
	"github.com/mqadmin/mqadmin/internal/engine/session"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/mqtt/ticket"
)

// replacedConnections has the connections that a registration on another node has replaced, and that their nodes may not have closed
// yet.
//
// A registration normally waits for that itself. But suppose that a client is connected to node A, and that its CONNECT to node B
// times out after the registration was committed. When the client tries B again, the metadata shows B as the previous owner, although
// A may still have the first connection. The second registration finds that connection here, and waits for it.
type replacedConnections struct {
	node *local.Node

	mu sync.Mutex // guards the fields below
	// at has, for each session, the index of the registration that has replaced its connection. It is nil unless forgetClosed is running.
	at     map[message.SessionID]uint64
	latest uint64 // the highest index in at
}

// record records a change of a session if it replaces a connection on another node.
func (r *replacedConnections) record(index uint64, e state.SessionChanged) {
	if e.Old == nil || e.New == nil || !e.Old.IsConnected() || e.Old.Owner == e.New.Owner || e.New.WithoutQuorum {
		return
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.at == nil {
		r.at = map[message.SessionID]uint64{}
		r.node.AddTask(func() { r.node.Go(r.forgetClosed) })
	}
	r.at[e.New.ID], r.latest = index, max(r.latest, index)
}

// maxReplacedTime is far longer than a lease. It ends the wait for an index of a cluster that this node has left.
const maxReplacedTime = 10 * time.Second

// forgetClosed removes the connections that have been closed, until none is left.
func (r *replacedConnections) forgetClosed() {
	r.mu.Lock()
	defer r.mu.Unlock()
	for len(r.at) > 0 {
		upTo := r.latest
		r.mu.Unlock()
		ctx, cancel := context.WithTimeout(r.node.Context(), maxReplacedTime)
		_ = r.node.Meta.WaitVisible(ctx, upTo) // after an error, too, no member with a lease has the connections
		cancel()
		r.mu.Lock()
		maps.DeleteFunc(r.at, func(_ message.SessionID, index uint64) bool { return index <= upTo })
	}
	r.at, r.latest = nil, 0
}

// awaitClosed waits until other nodes have closed the connections of a session that was just registered.
func (r *replacedConnections) awaitClosed(ctx context.Context, reg state.Registration) error {
	r.mu.Lock()
	index, ok := r.at[reg.ID]
	r.mu.Unlock()
	if !ok {
		return nil
	}
	return r.node.Meta.WaitVisible(ctx, min(index, reg.Index))
}

// silencePoll is the time between two looks at the link to a node that a client waits for.
const silencePoll = 50 * time.Millisecond

// awaitPredecessor waits until another node has delivered the last messages and the will of a session's former connection, so that
// they precede everything from the new one. Only that order depends on it, so it shares remote_enqueue_timeout with the handover.
func (c *Cluster) awaitPredecessor(ctx context.Context, node message.NodeID, id message.SessionID, since time.Time) {
	if !c.cfg.Port.StateOf(node).IsAnswering() {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, c.cfg.EnqueueTimeout()-time.Since(since))
	defer cancel()
	go func() {
		defer cancel()
		cadence.Await(ctx, silencePoll, func() bool { return !c.cfg.Port.StateOf(node).IsAnswering() })
	}()
	req := &clusterpb.AwaitClosedRequest{Claim: &clusterpb.Claim{Mountpoint: id.Mountpoint, ClientId: id.ClientID}}
	if resp, err := c.transferClientOf(node).AwaitClosed(ctx, req); err == nil {
		c.cfg.Txns.Observe(ticket.Time(resp.GetClock()))
	}
}

// AwaitClosed answers awaitPredecessor. The caller has waited until its registration was visible, so the connection is being closed
// already. If it is not, this node has no lease, and will neither read the connection nor publish its will.
func (s transferService) AwaitClosed(ctx context.Context, req *clusterpb.AwaitClosedRequest) (*clusterpb.AwaitClosedResponse, error) {
	c, id := s.c, handover.SessionOf(req.GetClaim())
	if _, err := c.node.CheckCaller(ctx); err != nil {
		return nil, err
	}
	if err := cmp.Or(c.cfg.Sessions.AwaitClosed(ctx, id), c.Wills.AwaitRouted(ctx, id)); err != nil {
		return nil, local.ToStatus(err)
	}
	return &clusterpb.AwaitClosedResponse{Clock: uint64(c.cfg.Txns.Observe(0))}, nil
}

// A client that gets no answer abandons its connection, and continues on another node. Its last packets can still arrive: a frozen
// node finds them in its sockets, and TCP sends them again when the network returns. So the first packet after a silence is
// handled only when this node knows that the connection still has its session, or has found that it cannot ask anybody.

const (
	// leaseCheckEvery is the time between two looks at the lease, and leaseCheckValid is how long each of them is valid.
	leaseCheckEvery, leaseCheckValid = 250 * time.Millisecond, 400 * time.Millisecond
	// probeGather is the time in which connections gather for one probe, and probeTimeout the time that the members have to answer it.
	probeGather, probeTimeout = 50 * time.Millisecond, 500 * time.Millisecond
	// maxLinkWait limits the wait for links to members that answer probes. The netsplit settings then decide, as behind a cut.
	maxLinkWait = 5 * time.Second
	// knowledgePoll is the time between two looks at the knowledge of this node while connections wait.
	knowledgePoll = 20 * time.Millisecond
)

// Verifier checks that a connection still has its session before a packet that follows a silence is handled. It implements
// session.Verifier. On a healthy node that costs two atomic reads, because watchKnowledge checks the lease in advance.
type Verifier struct {
	node     *local.Node
	failover *failover.Failover
	grace    time.Duration // netsplit_grace

	// This node has been failover.Informed without a break since informedSince, and its lease guarantees that until informedUntil. While
	// the node is informed, it learns of each registration on another node before that client gets its CONNACK.
	informedSince, informedUntil monotonic.Atomic

	mu   sync.Mutex // guards next
	next *inquiry   // has not begun yet; nil if no connection waits for one
}

// inquiry is one run of awaitKnowledge, for all connections whose packets arrived before it.
type inquiry struct {
	done   chan struct{}
	result failover.Knowledge
}

// watchKnowledge extends informedUntil for as long as this node is informed and has a lease. It runs until the node stops.
func (v *Verifier) watchKnowledge() {
	for isRunning := true; isRunning; isRunning = cadence.Sleep(v.node.Context(), leaseCheckEvery) {
		now := time.Now() // first, because the process may stall at any line
		if !v.node.Meta.HasLeaseFor(leaseCheckValid) || v.failover.JudgeKnowledge() != failover.Informed {
			continue
		}
		if checked := monotonic.Now(); !v.isInformedAt(checked) {
			v.informedSince.Store(checked)
		}
		v.informedUntil.Store(monotonic.Of(now.Add(leaseCheckValid)))
	}
}

func (v *Verifier) isInformedAt(now monotonic.Instant) bool {
	until := v.informedUntil.Load()
	return until != 0 && now < until
}

// MayHaveMissedTakeover implements session.Verifier. It returns false for a client that was heard during the present outage, because
// that client can evidently reach this node, and has had no reason to connect elsewhere.
func (v *Verifier) MayHaveMissedTakeover(since monotonic.Instant) bool {
	if v.isInformedAt(monotonic.Now()) {
		return since < v.informedSince.Load()
	}
	return !since.Time().After(v.findLastChange())
}

// findLastChange returns when this node ceased to be informed, or the time of a later change of contact.
func (v *Verifier) findLastChange() time.Time {
	lapsed, changed := v.informedUntil.Load().Time(), v.failover.ContactChangedAt()
	if lapsed.After(changed) {
		return lapsed
	}
	return changed
}

// VerifyOwner implements session.Verifier. It looks the session up itself, because the task that closes the connection may not have run yet.
func (v *Verifier) VerifyOwner(ctx context.Context, id message.SessionID) (end session.DisconnectOptions, isOwner bool) {
	knowledge := v.failover.JudgeKnowledge()
	if knowledge != failover.Informed && !v.isLastRunning() {
		q := v.joinInquiry()
		select {
		case <-q.done:
			knowledge = q.result
		case <-ctx.Done():
			return unregisteredOptions(nil), false
		}
	}
	if v.node.Meta.Status().Merging || !v.node.Meta.Stage().IsSettled() { // a join registers the sessions again
		return end, true
	}
	s, ok := v.node.Meta.Session(id)
	switch hasEnded := !ok || !s.IsConnected(); {
	case ok && s.Owner != v.node.Self:
		return session.DisconnectOptions{Reason: takenOver}, false
	case hasEnded && knowledge == failover.Informed:
		return unregisteredOptions(nil), false
	}
	return end, true
}

// isLastRunning reports whether the processes of all other members have ended, so that there is nobody to ask.
func (v *Verifier) isLastRunning() bool {
	for _, m := range v.node.Meta.Members() {
		if m.ID != v.node.Self && !v.node.Port.StateOf(m.ID).HasEnded() {
			return false
		}
	}
	return !v.failover.IsCatchingUp()
}

// joinInquiry returns an inquiry that begins after the call. An earlier one may have probed before the network returned.
func (v *Verifier) joinInquiry() *inquiry {
	v.mu.Lock()
	defer v.mu.Unlock()
	if v.next == nil {
		q := &inquiry{done: make(chan struct{})}
		v.next = q
		time.AfterFunc(probeGather, func() {
			defer close(q.done)
			v.mu.Lock()
			v.next = nil
			v.mu.Unlock()
			q.result = v.awaitKnowledge()
		})
	}
	return v.next
}

// awaitKnowledge returns when waiting longer would tell this node no more about its sessions: it has caught up, or has had no lease
// for netsplit_grace, or has found that no majority answers.
func (v *Verifier) awaitKnowledge() (k failover.Knowledge) {
	began, probedAt := time.Now(), time.Time{}
	cadence.Await(v.node.Context(), knowledgePoll, func() bool {
		k = v.failover.JudgeKnowledge()
		switch k {
		case failover.CatchingUp:
			return false
		case failover.Unleased:
			return time.Since(v.findLastChange()) >= v.grace
		case failover.CutOff: // the packets of a client can arrive seconds before the links are up again
			if time.Since(probedAt) < probeTimeout {
				return false
			}
			probedAt = time.Now()
			isOutOfReach := time.Since(began) >= maxLinkWait || !v.probeMajority()
			return isOutOfReach && v.failover.JudgeKnowledge() == failover.CutOff
		default:
			return true
		}
	})
	return k
}

// probeMajority reports whether a majority of the voters can be reached now.
func (v *Verifier) probeMajority() (isReachable bool) {
	ctx, cancel := context.WithTimeout(v.node.Context(), probeTimeout)
	defer cancel()
	var probing sync.WaitGroup
	var reached sync.Map
	voters := v.node.Meta.Status().Voters
	for _, id := range voters {
		probing.Go(func() {
			if v.node.Port.IsReachable(ctx, id) {
				reached.Store(id, nil)
			}
		})
	}
	probing.Wait()
	return v.node.HasMajority(voters, func(id message.NodeID) bool {
		_, ok := reached.Load(id)
		return ok
	})
}

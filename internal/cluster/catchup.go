package cluster

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/mqadmin/mqadmin/internal/base/cadence"
	"github.com/mqadmin/mqadmin/internal/base/latch"
	"github.com/mqadmin/mqadmin/internal/cluster/clusterpb"
	"github.com/mqadmin/mqadmin/internal/engine/queue"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
)

// While this node was stopped, stalled or cut off, other members may have accepted its clients and delivered its queues
// from the replica. Their journals record that. This file makes the node ask each member whether its journal is
// committed, before it uses or deletes any queue.

const (
	// catchUpPoll is the time between two questions while clients wait, and idleCatchUpPoll while none does.
	catchUpPoll     = 10 * time.Millisecond
	idleCatchUpPoll = 250 * time.Millisecond
)

// catchUp is the state of watchJournals.
type catchUp struct {
	woken    chan struct{}
	finished atomic.Uint64 // number of times that isWaiting has ended
	// hasAcceptedAlone: this process has accepted a client without a quorum, so even a sealed replica may be outdated.
	hasAcceptedAlone atomic.Bool
	isAside          atomic.Bool // see StepAside
	awaitsTasks      atomic.Bool // the journals are merged

	mu sync.Mutex // guards the fields below; no other lock of the node is taken under it
	// merged has the members that have reported an empty journal since the last loss of contact.
	merged map[message.NodeID]bool
	// edition counts the losses and returns of contact, so that an answer from before one is not used after it.
	edition   uint64
	changedAt time.Time
	stalls    uint64
	// isBehind: this node has been out of contact, and has not merged since. isWaiting: clients wait for the merge.
	isBehind, isWaiting bool
	servedAlone         bool
	// isAhead: this node has served alone, and the other of two has not reported the same. Its own sessions are then up to date.
	isAhead  bool
	released latch.Broadcast
}

// fallBehind makes clients wait until watchJournals has looked at the situation. mu is held.
func (u *catchUp) fallBehind() {
	clear(u.merged)
	u.isBehind = true
	u.recordChange()
}

// recordChange outdates the answers that watchJournals is collecting. mu is held.
func (u *catchUp) recordChange() {
	u.edition++
	u.changedAt, u.isWaiting = time.Now(), u.isBehind
	latch.Signal(u.woken)
}

// lockCatchUp locks the state, after it has taken a stall of this process into account.
func (c *Cluster) lockCatchUp() *catchUp {
	u := &c.catchUp
	u.mu.Lock()
	if n := c.cfg.Stalls.Count(); n != u.stalls {
		u.stalls, u.servedAlone, u.isAhead = n, false, false
		u.fallBehind()
	}
	return u
}

// onContactChanged is called when a link goes up or down, and when a member that was declared down returns.
func (c *Cluster) onContactChanged(node message.NodeID) {
	hasMajority := c.node.ReachesMajority()
	u := c.lockCatchUp()
	defer u.mu.Unlock()
	if delete(u.merged, node); hasMajority {
		u.recordChange()
	} else {
		u.fallBehind()
	}
}

// onQuorumChanged is called when a netsplit begins, and when a leader is found.
func (c *Cluster) onQuorumChanged(ok bool) {
	u := c.lockCatchUp()
	defer u.mu.Unlock()
	clear(u.merged) // other members may have missed the leader for longer
	if ok {
		u.recordChange()
		return
	}
	u.edition++
	u.isBehind = true
	latch.Signal(u.woken)
}

// IsCatchingUp reports whether connecting clients wait for the changes that other members have made without this node.
func (c *Cluster) IsCatchingUp() bool {
	u := c.lockCatchUp()
	defer u.mu.Unlock()
	return u.isWaiting
}

// IsStarting implements router.Cluster.
func (c *Cluster) IsStarting() bool { return c.catchUp.finished.Load() == 0 && c.IsCatchingUp() }

// HoldsAllClients is IsCatchingUp, except on a survivor whose partner is returning. Only the clients that need a queue from
// the partner wait there.
func (c *Cluster) HoldsAllClients() bool {
	u := c.lockCatchUp()
	defer u.mu.Unlock()
	return u.isWaiting && (!u.isAhead || u.isAside.Load())
}

// awaitSessionKnown waits until this node can tell where the messages of a session are.
func (c *Cluster) awaitSessionKnown(ctx context.Context, id message.SessionID) error {
	if s, ok := c.cfg.Meta.Session(id); ok && (s.Owner != c.cfg.Self || len(s.Sources) > 0) || c.HoldsAllClients() {
		return c.AwaitCaughtUp(ctx)
	}
	return nil
}

// awaitFetchedJobs precedes the deletion of a queue on a node that is catching up. A journal may still show that another node has fetched
// the jobs in it. AwaitCaughtUp would wait for this very task.
func (c *Cluster) awaitFetchedJobs(id message.SessionID) {
	if q, _ := c.cfg.Queues.Info(id); q.Durable && q.State != queue.Online && q.Pending+q.Inflight > 0 {
		cadence.Await(c.ctx, catchUpPoll, func() bool { return !c.HoldsAllClients() || c.catchUp.awaitsTasks.Load() })
	}
}

// AwaitCaughtUp waits while IsCatchingUp is true.
func (c *Cluster) AwaitCaughtUp(ctx context.Context) error {
	for {
		u := c.lockCatchUp()
		if !u.isWaiting {
			u.mu.Unlock()
			return nil
		}
		released := u.released.Next()
		u.mu.Unlock()
		select {
		case <-released:
		case <-ctx.Done():
			return fmt.Errorf("this node is still receiving the changes that other nodes have made without it: %w", ctx.Err())
		}
	}
}

// knowsAllRegistrations reports whether the metadata of this node has the clients that have connected to other members,
// except for members that a majority has declared down.
func (c *Cluster) knowsAllRegistrations() bool {
	if len(c.cfg.Meta.Members()) == 1 {
		return true
	}
	st := c.cfg.Meta.Status()
	return st.Quorum && !st.Provisional && c.cfg.Meta.HasLease() && len(c.listUnmerged()) == 0
}

// KnowsAllRegistrations is knowsAllRegistrations for other packages.
func (c *Cluster) KnowsAllRegistrations() bool { return c.knowsAllRegistrations() }

// listUnmerged returns the members that may be running, and have not reported an empty journal.
func (c *Cluster) listUnmerged() (list []message.NodeID) {
	for _, m := range c.cfg.Meta.Members() {
		if m.ID != c.cfg.Self && (m.Up || c.cfg.Port.IsUp(m.ID)) {
			list = append(list, m.ID)
		}
	}
	u := c.lockCatchUp()
	defer u.mu.Unlock()
	return slices.DeleteFunc(list, func(node message.NodeID) bool { return u.merged[node] })
}

// watchJournals asks the members for their journals after each change of contact, and decides whether clients wait.
func (c *Cluster) watchJournals() {
	for {
		stalled := c.cfg.Stalls.Next()
		var again <-chan time.Time
		if isDone := c.askMembers(); c.IsCatchingUp() {
			again = time.After(catchUpPoll)
		} else if !isDone {
			again = time.After(cadence.Until(idleCatchUpPoll))
		}
		select {
		case <-again:
		case <-stalled:
		case <-c.catchUp.woken:
		case <-c.ctx.Done():
			return
		}
	}
}

// journalReports is the result of asking all members of listUnmerged once.
type journalReports struct {
	merged []message.NodeID
	// isMerging: a member has a leader, and is committing its journal.
	isMerging bool
	// isOpen: a member that may be running has not merged, and has no leader or has not answered.
	isOpen         bool
	hasServedAlone bool
}

// isOtherServing reports whether another member accepts clients and has changes that this node lacks. The other of two
// voters can find the leader a moment before this node does. It then no longer reports that it has served alone. With more
// voters, this node may never reach the leader that another member has.
func (r journalReports) isOtherServing(voters int) bool {
	return r.hasServedAlone || r.isMerging && voters == 2
}

// askMembers is one round of watchJournals. It reports whether no question is left.
func (c *Cluster) askMembers() (isDone bool) {
	u := c.lockCatchUp()
	edition, isBehind, servedAlone, isRecent := u.edition, u.isBehind, u.servedAlone, time.Since(u.changedAt) < c.cfg.DownAfter
	u.mu.Unlock()
	st := c.cfg.Meta.Status()
	reports := c.collectReports()

	// DownAfter only limits the wait for a link or a leader. A merge that has begun may take any time.
	var mustWait bool
	isSecond := reports.isOtherServing(len(st.Voters)) && !servedAlone // clients can use the other node meanwhile
	switch {
	case u.isAside.Load():
		mustWait = true
	case !isBehind, st.Merging, c.cfg.Meta.IsGivenUp(), len(c.cfg.Meta.Members()) <= 1:
	case st.Quorum:
		mustWait = st.Provisional || reports.isMerging || reports.isOpen && (isRecent || isSecond && len(st.Voters) == 2)
		if !mustWait {
			c.awaitTasks()
		}
	case st.NetsplitSince.IsZero(): // a leader may still be found
		mustWait = true
	case c.node.HasMajority(st.Voters, c.cfg.Port.IsUp): // one is about to be elected
		mustWait = isRecent || isSecond
	}

	u = c.lockCatchUp()
	isReleased := u.edition == edition && u.isWaiting && !mustWait
	if u.edition == edition {
		for _, node := range reports.merged {
			u.merged[node] = true
		}
		if u.isWaiting = mustWait; !mustWait {
			u.isBehind = isBehind && !st.Quorum
			u.servedAlone = u.isBehind
		}
		u.isAhead = u.servedAlone && len(st.Voters) == 2 && !reports.hasServedAlone && (u.isAhead || !mustWait)
	}
	if isBehind = u.isBehind; isReleased {
		u.finished.Add(1)
		u.released.Wake()
	}
	u.mu.Unlock()
	if isReleased {
		c.cfg.Groups.Wake()
	}
	return !isBehind && len(c.listUnmerged()) == 0
}

func (c *Cluster) collectReports() (all journalReports) {
	for _, node := range c.listUnmerged() {
		switch r := c.askForJournal(node); {
		case r.GetMerged() && r.GetApplied() <= c.cfg.Meta.Applied():
			all.merged = append(all.merged, node)
		case r.GetQuorum():
			all.isMerging = true
		case !c.hasEnded(node):
			all.isOpen, all.hasServedAlone = true, all.hasServedAlone || r.GetServedAlone()
		}
	}
	return all
}

// askForJournal returns the answer of a member, or nil.
func (c *Cluster) askForJournal(node message.NodeID) *clusterpb.DescribeJournalResponse {
	if !c.cfg.Port.IsUp(node) {
		return nil
	}
	ctx, cancel := c.cfg.Port.WhileUp(c.ctx, node)
	defer cancel()
	r, _ := c.restartClientOf(node).DescribeJournal(ctx, &clusterpb.DescribeJournalRequest{})
	// In a busy cluster each further answer would have a higher index.
	cadence.Await(ctx, catchUpPoll, func() bool {
		return !r.GetMerged() || r.GetApplied() <= c.cfg.Meta.Applied() || !c.cfg.Meta.Status().Quorum
	})
	return r
}

// awaitTasks waits until the queues and connections of this node agree with the metadata that it has applied.
func (c *Cluster) awaitTasks() {
	c.catchUp.awaitsTasks.Store(true)
	defer c.catchUp.awaitsTasks.Store(false)
	c.cfg.Meta.AwaitObserved()
	done := make(chan struct{})
	c.node.AddTask(func() { close(done) })
	select {
	case <-done:
	case <-c.ctx.Done():
	}
}

func (s restartService) DescribeJournal(ctx context.Context, _ *clusterpb.DescribeJournalRequest) (*clusterpb.DescribeJournalResponse, error) {
	if _, err := s.c.node.CheckCaller(ctx); err != nil {
		return nil, err
	}
	c := s.c
	st := c.cfg.Meta.Status()
	r := &clusterpb.DescribeJournalResponse{Quorum: st.Quorum, Merged: st.Quorum && st.Overlay == 0, Applied: c.cfg.Meta.LastCommitted()}
	u := c.lockCatchUp()
	defer u.mu.Unlock()
	r.ServedAlone = u.servedAlone
	return r, nil
}

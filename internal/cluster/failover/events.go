package failover

import (
	"context"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/mqadmin/mqadmin/internal/cluster/clusterpb"
	"github.com/mqadmin/mqadmin/internal/cluster/failover/phase"
	"github.com/mqadmin/mqadmin/internal/cluster/meta/state"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
)

// This file turns changes of the links, the metadata and the replica into events of the state machine.

// OnLink is called when a link goes up or down.
func (f *Failover) OnLink(node message.NodeID, isUp bool) {
	f.revokeWaiver(node)
	f.contacts.recordLink(node, isUp)
	if f.cfg.ReachesMajority() {
		f.tracker.changeContact(phase.ContactChanged)
	} else {
		f.tracker.changeContact(phase.MajorityLost)
	}
}

// OnHolderLinked follows OnLink for the holder of this node's replica, which may have dispatched this node's jobs while the link was
// down. It can wait for the disk.
//
// A node that may go alone cannot know whether that has happened, so it always holds its jobs. A node that needs a majority learns of a
// new takeover before its store answers another commit, and OnTakeover then holds the jobs. It holds them here only if an earlier
// takeover is still in force. Otherwise they would wait needlessly if the holder failed again before its report.
func (f *Failover) OnHolderLinked() {
	if r, _ := f.cfg.Meta.Replica(f.cfg.Self); r.MayGoAlone || f.isOwnReplicaInUse() {
		f.holdJobs()
	}
}

// OnTakeover is called when this node learns that its replica has been used.
func (f *Failover) OnTakeover() {
	r, _ := f.cfg.Meta.Replica(f.cfg.Self)
	f.report.takenLog.Store(r.Log)
	f.cfg.Outboxes.DoubtEntries()
	f.holdJobs()
}

// OnJoinBegun is called when a join begins. Any member may have dispatched the jobs of this node after it was removed from that cluster.
func (f *Failover) OnJoinBegun() { f.holdJobs() }

// OnSettingsChanged is called after a change of Settings.
func (f *Failover) OnSettingsChanged() { f.tracker.changes.Wake() }

// OnQuorum is meta.Observer.Quorum.
func (f *Failover) OnQuorum(hasLeader bool) {
	if hasLeader {
		f.tracker.changeContact(phase.ContactChanged)
		return
	}
	f.tracker.step(phase.MajorityLost) // the time limit keeps running, because no link has changed
	f.cfg.AddTask(f.cfg.Outboxes.DoubtEntries)
}

// OnReset is meta.Observer.Reset.
func (f *Failover) OnReset(v *state.View) {
	_, generation := v.Cluster()
	if f.generation.Swap(generation.Number) < generation.Number { // a forced recovery ends the clean sessions of other nodes
		f.ExpectWorkers()
	}
	f.tracker.changes.Wake()
}

// OnMemberChanged is called for that event of the metadata. It does not block.
func (f *Failover) OnMemberChanged(e state.MemberChanged) {
	if f.endsCleanSessions(e) {
		f.ExpectWorkers()
	}
	wasUp, isUp := e.Old != nil && e.Old.Up, e.New != nil && e.New.Up
	isSelf := e.New != nil && e.New.ID == f.cfg.Self
	if isUp && !isSelf && e.Old != nil && e.Old.Joining && !e.New.Joining {
		f.cfg.AddTask(func() { f.cfg.Go(func() { f.askJoiner(e.New.ID) }) })
	}
	switch {
	case e.Old == nil: // a new member has nothing of this node yet
	case isSelf && wasUp && !isUp && !e.Old.Joining: // the holder is about to take over
		f.cfg.AddTask(f.holdJobs)
	case e.New == nil, !isSelf && !wasUp && isUp: // the set of members whose journals matter has changed
		f.tracker.changeContact(phase.ContactChanged)
	}
	f.tracker.changes.Wake()
}

// endsCleanSessions reports whether a member that was serving is down, was removed or has restarted.
func (f *Failover) endsCleanSessions(e state.MemberChanged) bool {
	switch {
	case e.Old == nil || e.Old.Joining || e.Old.Witness || !e.Old.Up:
		return false
	case e.New == nil || !e.New.Up:
		return true
	}
	return e.New.ID != f.cfg.Self && e.New.Incarnation != e.Old.Incarnation
}

// contacts has what this process remembers about its links to the other members, and about their present outages. All maps have a
// message.NodeID as their key. The zero value is ready to use.
type contacts struct {
	// waitBegan has the time from which the outage of each node counts. It is never before the last change of the link, nor before
	// the start of this process, so a time limit can be too long but not too short.
	waitBegan sync.Map
	// linked has the nodes to which this process has ever had a link. It only grows. Any other node may have served clients before
	// this process began, or may be starting too.
	linked sync.Map
	// settled has the nodes for whose present outage settleJobs is done. An entry is deleted when the outage ends.
	settled sync.Map
	// verdicts has the phase.Verdict for the present outage of some nodes, and backlogs the result of StandIns.CountJobs. Their entries
	// are deleted when the outage ends.
	verdicts, backlogs sync.Map
	// waivers has the waiver for the present outage of some nodes. Only revokeWaiver deletes an entry.
	waivers sync.Map
}

func (c *contacts) recordLink(node message.NodeID, isUp bool) {
	c.restartWait(node)
	if isUp {
		c.linked.Store(node, nil)
	}
}

func (c *contacts) restartWait(node message.NodeID) {
	c.waitBegan.Store(node, time.Now())
}

func (c *contacts) hadLink(node message.NodeID) bool {
	_, ok := c.linked.Load(node)
	return ok
}

func (c *contacts) findVerdict(node message.NodeID) phase.Verdict {
	stored, _ := c.verdicts.Load(node)
	v, _ := stored.(phase.Verdict)
	return v
}

func (c *contacts) endOutage(node message.NodeID) {
	c.settled.Delete(node)
	c.verdicts.Delete(node)
	c.backlogs.Delete(node)
}

func (c *contacts) findWaitStart(node message.NodeID) time.Time {
	at, _ := c.waitBegan.LoadOrStore(node, time.Now())
	since, _ := at.(time.Time)
	return since
}

// callLinked calls all reachable data nodes at the same time. It returns them, and the first error.
func (f *Failover) callLinked(ctx context.Context, call func(context.Context, message.NodeID) error) ([]message.NodeID, error) {
	var calls errgroup.Group
	linked := f.cfg.ListLinkedDataNodes()
	for _, node := range linked {
		calls.Go(func() error {
			ctx, cancel := f.cfg.Port.WhileUp(ctx, node)
			defer cancel()
			return call(ctx, node)
		})
	}
	return linked, calls.Wait()
}

func (f *Failover) restartClientOf(node message.NodeID) clusterpb.RestartServiceClient {
	return clusterpb.NewRestartServiceClient(f.cfg.ConnTo(node))
}

func (f *Failover) transferClientOf(node message.NodeID) clusterpb.TransferServiceClient {
	return clusterpb.NewTransferServiceClient(f.cfg.ConnTo(node))
}

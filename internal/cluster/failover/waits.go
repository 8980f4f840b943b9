package failover

import (
	"cmp"
	"slices"
	"time"

	"github.com/mqadmin/mqadmin/internal/cluster/failover/phase"
	"github.com/mqadmin/mqadmin/internal/cluster/meta/state"
	"github.com/mqadmin/mqadmin/internal/engine/group"
	"github.com/mqadmin/mqadmin/internal/engine/waits"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
)

// This file reports the waits that this package decides, and says for every wait when it ends and whether an operator may end it.
// Its functions must be called outside of a transaction.

// ListHeldWork returns the wait for the report of the holder, if there is one.
func (f *Failover) ListHeldWork() waits.List {
	s := f.tracker.current()
	awaitsComparison := f.cfg.Primary.NameAwaitedHolder() != ""
	if s.Phase != phase.Withholding && s.Phase != phase.Collecting && !awaitsComparison {
		return nil
	}
	r, _ := f.cfg.Meta.Replica(f.cfg.Self)
	absent := f.findAwaited(r, f.cfg.Port.IsUp)
	var obstacle waits.Obstacle
	switch {
	case awaitsComparison, f.expectsJoin.Load():
	case absent != 0 && f.lacksMajority():
		obstacle = waits.NoMajority
	case absent != 0:
	case time.Since(s.phaseChangedAt) < waits.Brief:
		return nil
	case f.cfg.Meta.IsMember(r.Holder):
		obstacle = waits.NodeRuns
	default:
		obstacle = waits.Ending
	}
	w := f.cfg.Groups.DescribeHeldJobs()
	restored, _ := f.cfg.Queues.CountHeldMessages()
	w.AddMessages(restored)
	w.Name, w.Until = f.DescribeHold()
	w.For, w.Obstacle = cmp.Or(absent, r.Holder), obstacle
	w.NeedsProof = (r.MayGoAlone || awaitsComparison) && f.needsProofOfHolder()
	w.RefusesClients = awaitsComparison
	return waits.List{w}
}

// ListTakeovers returns the unreachable members whose replicas this node stores, and whose work it has not taken over completely.
func (f *Failover) ListTakeovers() (list waits.List) {
	for _, m := range f.listAbsent() {
		if f.awaitsTakeover(m) {
			list = append(list, f.describeBacklog(m.ID))
		}
	}
	return list
}

// describeBacklog counts the jobs that wait in the replica of a member. It reads an unused replica once, because that does not change.
func (f *Failover) describeBacklog(node message.NodeID) waits.Wait {
	w := waits.Wait{Kind: waits.Takeover, For: node}
	counts, isAdopted := f.cfg.Groups.CountAdopted(node)
	if !isAdopted {
		stored, ok := f.contacts.backlogs.Load(node)
		counts, _ = stored.(map[group.Key]int64)
		if !ok {
			var err error
			counts, err = f.cfg.StandIns.CountJobs(node)
			if err == nil { // otherwise the wait is reported without a number
				f.contacts.backlogs.Store(node, counts)
			}
		}
	}
	for k, count := range counts {
		w.AddGroup(k, count)
	}
	return w
}

// ListDoubtful returns the QoS 2 work on this node that an unreachable member may have accepted or delivered too.
func (f *Failover) ListDoubtful() (list waits.List) {
	absent := slices.DeleteFunc(f.listAbsent(), func(m *state.Member) bool { return f.IsAccounted(m.ID) })
	for _, m := range absent {
		w := f.cfg.Groups.DescribeDoubtful()
		_, moved := f.cfg.Queues.CountHeldMessages()
		w.AddMessages(moved + f.cfg.Outboxes.CountResent())
		w.For = m.ID
		list.Add(w)
	}
	return list
}

func (f *Failover) awaitsTakeover(m *state.Member) bool {
	if holder, ok := f.FindHolder(m.ID); !ok || holder != f.cfg.Self {
		return false
	}
	isTakenOver := slices.Contains(f.cfg.StandIns.ListTakenOver(), m.Name)
	return m.Up || !isTakenOver || !f.IsAccounted(m.ID) // its bridges wait until it is declared down
}

// ListDispatched returns the jobs that this node has given to clean members on unreachable nodes.
func (f *Failover) ListDispatched() (list waits.List) {
	for _, m := range f.listAbsent() {
		list.Add(f.cfg.Outboxes.DescribeDispatched(m.ID))
	}
	return list
}

// ListSpool returns the other entries in outboxes that another node does not take.
func (f *Failover) ListSpool() waits.List {
	var absent []message.NodeID
	for _, m := range f.listAbsent() {
		absent = append(absent, m.ID)
	}
	return slices.DeleteFunc(f.cfg.Outboxes.ListSpool(absent), func(w waits.Wait) bool { return w.For == f.cfg.Self })
}

// ListOrderWaits returns the jobs that wait because of ListPeers.
func (f *Failover) ListOrderWaits() waits.List {
	return slices.DeleteFunc(f.cfg.Groups.ListOrderWaits(), func(w waits.Wait) bool { return !f.hasWaited(w.For, f.cfg.Grace) })
}

// listAbsent returns the data nodes that have had no link for netsplit_grace. The members need that time to agree on what has happened.
func (f *Failover) listAbsent() (absent []*state.Member) {
	for _, m := range f.cfg.Meta.DataNodes() {
		if m.ID != f.cfg.Self && !f.cfg.Port.IsUp(m.ID) && f.hasWaited(m.ID, f.cfg.Grace) {
			absent = append(absent, m)
		}
	}
	return absent
}

// CompleteWait adds the name of the awaited node, the time limit and the obstacle.
func (f *Failover) CompleteWait(w waits.Wait) waits.Wait {
	if w.Kind == waits.HeldWork { // it has rules of its own
		return w
	}
	w.Name = f.cfg.NameOf(w.For)
	m, isMember := f.cfg.Meta.Member(w.For)
	switch {
	case !isMember: // its holder is emptying its replica
		w.Obstacle = waits.Ending
	case !f.cfg.Port.StateOf(w.For).IsOutOfReach():
		w.Obstacle = waits.NodeRuns
	case !f.Phase().ServesClients():
		w.Obstacle = waits.NotServing
	case w.Kind == waits.MessageOrder, w.Kind == waits.TopicGrant: // both follow the loss of a link by themselves
		w.Obstacle = waits.Ending
	default:
		w.NeedsProof = f.contacts.findVerdict(m.ID) < findNeededVerdict(w.Kind) && !f.cfg.Settings.HasChosenReassignAfter()
		w.Until, w.Obstacle = f.judgeAbsence(w, m)
	}
	return w
}

// findNeededVerdict returns the verdict without which the work in a wait that must not repeat outlasts its time limit.
func findNeededVerdict(k waits.Kind) phase.Verdict {
	switch k {
	case waits.DispatchedJobs:
		return phase.Down
	case waits.Takeover, waits.DoubtfulJobs, waits.MovedQueue:
		return phase.Accounted
	default:
		return phase.Silent
	}
}

// judgeAbsence returns the time limit and the obstacle of a wait for a member that is out of reach.
func (f *Failover) judgeAbsence(w waits.Wait, m *state.Member) (until time.Time, _ waits.Obstacle) {
	var obstacle waits.Obstacle
	switch k := w.Kind; {
	case k == waits.TopicOrder:
		return f.judgeOrderWait(m)
	case k == waits.DoubtfulJobs && w.NeedsProof: // none of them may repeat
		return time.Time{}, waits.NoObstacle
	case k == waits.DispatchedJobs, k == waits.DoubtfulJobs:
		obstacle = f.findObstacleToDeclaration(w, m)
	case k == waits.Takeover, k == waits.MovedQueue && f.awaitsTakeover(m):
		obstacle = f.findObstacleToTakeover(w, m)
	default:
		obstacle = waits.NodeIsNeeded
	}
	if obstacle == waits.NoObstacle {
		until = f.findOverdueTime(m.ID)
	}
	return until, obstacle
}

// judgeOrderWait follows the cases of describeAbsent.
func (f *Failover) judgeOrderWait(m *state.Member) (until time.Time, _ waits.Obstacle) {
	r, hasRecord := f.cfg.Meta.Replica(m.ID)
	switch role := f.findRole(); {
	case f.expectsTakeoverOf(m, role) && f.isOverdue(m.ID):
		return f.findOverdueTime(m.ID).Add(takeoverPatience), waits.NoObstacle
	case role == phase.Bystander && hasRecord && !r.MayGoAlone:
		return time.Time{}, waits.NoMajority
	}
	return f.findOverdueTime(m.ID), waits.NoObstacle
}

// findObstacleToDeclaration returns NoObstacle if a member is declared down, or will be as soon as it is overdue.
func (f *Failover) findObstacleToDeclaration(w waits.Wait, m *state.Member) waits.Obstacle {
	role := f.findRole()
	isPossible := !m.Up || role == phase.Survivor
	isDue := f.isReleased(m.ID) || f.isOverdue(m.ID) && !w.NeedsProof
	switch {
	case isPossible && isDue:
		return waits.Ending
	case isPossible:
		return waits.NoObstacle
	case role == phase.Leader:
		return waits.Ending
	case role == phase.Follower: // the leader still reaches it
		return waits.NodeRuns
	}
	return waits.NoMajority
}

// findObstacleToTakeover returns NoObstacle if the takeover of a member waits only until it is overdue.
func (f *Failover) findObstacleToTakeover(w waits.Wait, m *state.Member) waits.Obstacle {
	r, _ := f.cfg.Meta.Replica(m.ID)
	facts := (&outage{Failover: f, node: m.ID}).describe(m, r)
	switch {
	case facts.Role == phase.Bystander || facts.Role == phase.Remainder:
		return waits.NoMajority
	case facts.ChooseTakeover() == phase.TakeRecent && !f.cfg.StandIns.IsStale(m.ID) && f.cfg.StandIns.DescribeUse(m.ID) != phase.UsedInPart:
		return waits.Ending
	}
	return f.findObstacleToDeclaration(w, m)
}

// findOverdueTime returns the time at which message_store.reassign_after ends for a member without a link.
func (f *Failover) findOverdueTime(node message.NodeID) time.Time {
	return f.contacts.findWaitStart(node).Add(f.cfg.Settings.ReassignAfter())
}

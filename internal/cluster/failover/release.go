package failover

import (
	"context"
	"slices"
	"time"

	"github.com/mqadmin/mqadmin/internal/base/cadence"
	"github.com/mqadmin/mqadmin/internal/cluster/meta/state"
	"github.com/mqadmin/mqadmin/internal/engine/waits"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/observe/metrics"
)

// With "mqadmin node release-held", an operator declares that a member which is out of reach will not deliver its work. This node records
// that as a waiver. A waiver has no rules of its own: the usual ones apply, as if the operator had set reassign_after and that time had
// passed.

// Releases keeps the decisions of operators for the next process of this node.
type Releases interface {
	// Record stores that an incarnation of a member was released, and Has reports whether it was.
	Record(node message.NodeID, incarnation uint32) error
	Has(node message.NodeID, incarnation uint32) bool
	// Forget deletes the record of a member, if there is one.
	Forget(node message.NodeID) error
}

// waiver says which waits for a member an operator has ended. It lasts for one outage of that member, even if this node restarts
// meanwhile.
type waiver uint8

const (
	noWaiver waiver = iota
	// storedWaiver: an earlier process has recorded a release. It has no effect yet, because the member may be about to connect.
	storedWaiver
	// timeWaived: the member is overdue. Groups with the policy by_topic still wait for its takeover, which keeps their order.
	timeWaived
	// takeoverWaived: those groups do not wait for the takeover either.
	takeoverWaived
)

func (w waiver) isInForce() bool { return w >= timeWaived }

func (c *contacts) findWaiver(node message.NodeID) waiver {
	if stored, ok := c.waivers.Load(node); ok {
		return stored.(waiver)
	}
	return noWaiver
}

// recordFailedTakeover keeps a waiver from waiting for a takeover that does not work.
func (c *contacts) recordFailedTakeover(node message.NodeID) {
	c.waivers.CompareAndSwap(node, timeWaived, takeoverWaived)
}

// loadWaivers reads the releases of earlier processes.
func (f *Failover) loadWaivers() {
	for _, m := range f.cfg.Meta.DataNodes() {
		if m.ID != f.cfg.Self && f.cfg.Releases.Has(m.ID, m.Incarnation) {
			f.contacts.waivers.Store(m.ID, storedWaiver)
		}
	}
}

// applyStoredWaiver puts the release of an earlier process into force, once the member has had the usual time to connect.
func (f *Failover) applyStoredWaiver(node message.NodeID) {
	if f.contacts.findWaiver(node) == storedWaiver && f.hasWaited(node, f.cfg.Grace) {
		f.contacts.waivers.CompareAndSwap(node, storedWaiver, f.chooseWaiver(node))
	}
}

// revokeWaiver ends a waiver with its outage, so that the decision of an operator never applies to a later one.
func (f *Failover) revokeWaiver(node message.NodeID) {
	if _, ok := f.contacts.waivers.LoadAndDelete(node); !ok {
		return
	}
	if err := f.cfg.Releases.Forget(node); err != nil {
		f.cfg.Log.Error("could not delete the record that a node was released; delete that file before this node restarts",
			"node", f.cfg.NameOf(node), "error", err)
	}
}

// Release ends waits that have no obstacle. Held work is dispatched when it returns, and the other waits end in the background.
func (f *Failover) Release(ctx context.Context, list waits.List) error {
	if slices.ContainsFunc(list, func(w waits.Wait) bool { return w.Kind == waits.HeldWork }) {
		if err := f.releaseHeld(ctx); err != nil {
			return err
		}
	}
	f.yields.Count(metrics.DisorderOperator)
	for _, m := range f.cfg.Meta.DataNodes() {
		if slices.ContainsFunc(list, func(w waits.Wait) bool { return w.For == m.ID }) {
			f.grantWaiver(m)
		}
	}
	f.tracker.changes.Wake()
	return nil
}

func (f *Failover) grantWaiver(m *state.Member) {
	f.cfg.Log.Warn("an operator has ended the wait for an unreachable node; work can repeat or arrive out of order", "node", m.Name)
	// A full disk must not prevent the release, which may be the way to free it.
	if err := f.cfg.Releases.Record(m.ID, m.Incarnation); err != nil {
		f.cfg.Log.Warn("could not store the release; repeat it if this node restarts", "node", m.Name, "error", err)
	}
	f.contacts.waivers.Store(m.ID, f.chooseWaiver(m.ID))
	if f.cfg.Port.IsUp(m.ID) { // it has returned meanwhile
		f.revokeWaiver(m.ID)
	}
}

// chooseWaiver returns timeWaived if the waiver will make this node take over from the member. That happens at once and keeps the order
// of topics, so it is worth the wait. In any other case, the operator's decision ends the wait for a takeover too.
func (f *Failover) chooseWaiver(node message.NodeID) waiver {
	if holder, ok := f.FindHolder(node); ok && holder == f.cfg.Self && !f.isReleased(node) {
		return timeWaived
	}
	return takeoverWaived
}

const (
	// noticeTime is how much longer than netsplit_grace a node may take to lose its link and its leader, and to serve again.
	noticeTime = 5 * time.Second
	noticePoll = 100 * time.Millisecond
)

// AwaitOutages returns when each other data node has either answered, or has been absent for long enough that the waits for it are known.
// An operator may run release-held right after a failure, when the link still seems to be up and no work waits yet. isAwaited reports
// whether there already is a wait for a node that an operator can end.
func (f *Failover) AwaitOutages(ctx context.Context, isAwaited func(message.NodeID) bool) error {
	limited, cancel := context.WithTimeout(ctx, f.cfg.Grace+f.cfg.Port.StretchLimit(noticeTime))
	defer cancel()
	for _, m := range f.cfg.Meta.DataNodes() {
		cadence.Await(limited, noticePoll, func() bool {
			return m.ID == f.cfg.Self || f.isAnswering(limited, m.ID) || f.hasNoticedOutage(m.ID) || isAwaited(m.ID)
		})
	}
	return ctx.Err()
}

func (f *Failover) isAnswering(ctx context.Context, node message.NodeID) bool {
	_, err := f.cfg.Describe(ctx, node)
	return err == nil
}

// hasNoticedOutage reports whether this node has done all that it does by itself when a member is absent.
func (f *Failover) hasNoticedOutage(node message.NodeID) bool {
	m, isMember := f.cfg.Meta.Member(node)
	isJudged := !isMember || !m.Up || !f.cfg.Meta.Status().NetsplitSince.IsZero()
	return isJudged && f.hasWaited(node, f.cfg.Grace) && f.Phase().ServesClients()
}

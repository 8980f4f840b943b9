package failover

import (
	"context"
	"slices"

	"github.com/mqadmin/mqadmin/internal/engine/waits"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/observe/disorder"
)

// An operator can end the time limits for a member that is out of reach. The usual rules then apply, as if that time had passed.

// waiver is the part of the waits for a member that an operator has ended. It lasts for one outage, and is not stored.
type waiver uint8

const (
	noWaiver waiver = iota
	// timeWaived: the member is overdue. Groups with the policy by_topic still wait for its takeover, which keeps their order.
	timeWaived
	// takeoverWaived: those groups do not wait for the takeover either.
	takeoverWaived
)

func (c *contacts) findWaiver(node message.NodeID) waiver {
	stored, _ := c.waivers.Load(node)
	w, _ := stored.(waiver)
	return w
}

// recordFailedTakeover keeps a waiver from waiting for a takeover that does not work.
func (c *contacts) recordFailedTakeover(node message.NodeID) {
	c.waivers.CompareAndSwap(node, timeWaived, takeoverWaived)
}

// Release ends waits that have no obstacle. Held work is dispatched when it returns, and the other waits end in the background.
func (f *Failover) Release(ctx context.Context, list waits.List) error {
	if slices.ContainsFunc(list, func(w waits.Wait) bool { return w.Kind == waits.HeldWork }) {
		if err := f.releaseHeld(ctx); err != nil {
			return err
		}
	}
	f.yields.Count(disorder.Operator)
	for _, m := range f.cfg.Meta.DataNodes() {
		if slices.ContainsFunc(list, func(w waits.Wait) bool { return w.For == m.ID }) {
			f.cfg.Log.Warn("an operator has ended the wait for an unreachable node; work can repeat or arrive out of order", "node", m.Name)
			f.contacts.waivers.Store(m.ID, f.chooseWaiver(m.ID))
		}
	}
	f.tracker.changes.Wake()
	return nil
}

// chooseWaiver keeps the wait for a takeover only if the waiver itself makes this node begin one.
func (f *Failover) chooseWaiver(node message.NodeID) waiver {
	if holder, ok := f.FindHolder(node); ok && holder == f.cfg.Self && !f.isOverdue(node) {
		return timeWaived
	}
	return takeoverWaived
}

package state

import (
	"slices"

	"github.com/mqadmin/mqadmin/internal/cluster/meta/metapb"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
)

// This file and superseded_sessions.go find the commands of a netsplit that the cluster does not need, because later commands
// of the same node have overwritten them. A kind of command that they do not know is always kept.

// Journalled is a command that a node has answered without a quorum.
type Journalled struct {
	Command *metapb.Command
	Outcome
	// IsPinned: the command has to stay, because a leader may have it.
	IsPinned bool
	// IsSuperseded is set by MarkSuperseded.
	IsSuperseded bool
}

// Outcome is the effect that a journalled command had on its own node. The zero value is safe for any command.
type Outcome struct {
	// Succeeded: the command had an effect, so it can overwrite another one.
	Succeeded bool
	// CreatedSession: the command registered a session that did not exist, and replaced no will.
	CreatedSession bool
}

// ApplyJournalled applies a command to a local state.
func (s *State) ApplyJournalled(c *metapb.Command) (Result, Outcome) {
	_, hadWill := s.Will(message.SessionID{Mountpoint: c.GetRegister().GetMountpoint(), ClientID: c.GetRegister().GetClient()})
	r, err := s.Apply(s.index, c)
	if err != nil {
		r.Err = err
	}
	return r, Outcome{Succeeded: r.Err == nil, CreatedSession: r.Registration != nil && r.Registration.Previous == 0 && !hadWill}
}

// MarkSuperseded marks the commands that need not be committed. v is the committed state, and journal has all commands of
// one node that v lacks, in order.
func (v *View) MarkSuperseded(journal []Journalled) {
	written := map[itemKey]bool{}
	for i := range slices.Backward(journal) {
		j := &journal[i]
		items := listItems(j.Command)
		j.IsSuperseded = !j.IsPinned && len(items) > 0 && !slices.ContainsFunc(items, func(k itemKey) bool { return !written[k] })
		for _, k := range items {
			written[k] = written[k] || j.Succeeded
		}
	}
	v.markNeedlessClears(journal)
	for _, connections := range groupConnections(journal) {
		markReplacedConnections(markTransientSessions(connections))
	}
}

// itemKind is a kind of entry of which only the last value matters.
type itemKind byte

const (
	retainedItem itemKind = iota
	routeItem
	subscriptionItem
	membershipItem
)

// itemKey identifies such an entry. name is its topic or filter.
type itemKey struct {
	kind                     itemKind
	mountpoint, client, name string
}

// listItems returns the entries that a command sets or deletes regardless of their values, if it has no other effect.
func listItems(c *metapb.Command) (items []itemKey) {
	add := func(kind itemKind, mountpoint, client string, names ...string) {
		for _, name := range names {
			items = append(items, itemKey{kind, mountpoint, client, name})
		}
	}
	switch op := operationOf(c).(type) {
	case *metapb.SetRetained:
		if m, err := message.Decode(op.GetMessage()); err == nil {
			add(retainedItem, m.Mountpoint, "", m.Topic)
		}
	case *metapb.DeleteRetained:
		if op.GetExpiredAt() == 0 {
			add(retainedItem, op.GetMountpoint(), "", op.GetTopic())
		}
	case *metapb.SetRoute:
		add(routeItem, op.GetMountpoint(), "", append([]string{op.GetFilter()}, op.GetMore()...)...)
	case *metapb.ClearRoute:
		add(routeItem, op.GetMountpoint(), "", append([]string{op.GetFilter()}, op.GetMore()...)...)
	case *metapb.Subscribe:
		for _, sub := range op.GetSubscriptions() {
			add(subscriptionItem, op.GetMountpoint(), op.GetClient(), sub.GetFilter())
		}
	case *metapb.Unsubscribe:
		add(subscriptionItem, op.GetMountpoint(), op.GetClient(), op.GetFilters()...)
	case *metapb.JoinShared:
		add(membershipItem, op.GetMountpoint(), op.GetClient(), op.GetSubscription().GetFilter())
	case *metapb.LeaveShared:
		add(membershipItem, op.GetMountpoint(), op.GetClient(), op.GetFilter())
	}
	return items
}

// operationOf returns the argument of NewCommand.
func operationOf(c *metapb.Command) any {
	m := c.ProtoReflect()
	if field := m.WhichOneof(m.Descriptor().Oneofs().ByName("op")); field != nil {
		return m.Get(field).Message().Interface()
	}
	return nil
}

// markNeedlessClears marks the withdrawals of routes that the cluster will never have. Otherwise each reply topic of a
// short-lived client would stay in the journal.
func (v *View) markNeedlessClears(journal []Journalled) {
	announced := map[itemKey]bool{}
	for i := range journal {
		switch j := &journal[i]; {
		case j.IsSuperseded:
		case j.Command.GetSetRoute() != nil:
			for _, k := range listItems(j.Command) {
				announced[k] = true
			}
		case j.Command.GetClearRoute() != nil && !j.IsPinned:
			j.IsSuperseded = !slices.ContainsFunc(listItems(j.Command), func(k itemKey) bool {
				_, isCommitted := v.routes.Get(routeKey(k.mountpoint, k.name))
				return isCommitted || announced[k]
			})
		}
	}
}

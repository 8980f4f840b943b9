package state

import (
	"slices"

	"github.com/mqadmin/mqadmin/internal/cluster/meta/metapb"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
)

// A long netsplit would fill the overlay with commands that the cluster does not need, because later commands of the same node have
// overwritten them. Of a thousand retained messages for one topic, for example, only the last one matters. The functions in this
// file find such commands. A kind of command that they do not know is always kept.

// MarkSuperseded marks the commands that need not be committed. v is the committed state, and journal has all commands of
// one node that v lacks, in order. isLastNode says that the node has declared all other members down. The caller keeps the outcomes,
// which may have changed, for the next call.
func (v *View) MarkSuperseded(journal []Journalled, isLastNode bool) {
	written := map[itemKey]bool{}
	for i := range slices.Backward(journal) {
		j := &journal[i]
		items := listItems(j.Command)
		j.IsSuperseded = !j.IsPinned && len(items) > 0 && !slices.ContainsFunc(items, func(k itemKey) bool { return !written[k] })
		for _, k := range items {
			written[k] = written[k] || j.Succeeded && !isRetainedExpiry(j.Command)
		}
	}
	v.markNeedlessClears(journal)
	markTransientItems(journal, isLastNode)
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

// listItems returns the entries that a command sets or deletes, if it has no other effect.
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
		add(retainedItem, op.GetMountpoint(), "", op.GetTopic())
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

// markNeedlessClears marks the deletions of routes that the cluster will never have. Otherwise each reply topic of a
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

// isRetainedExpiry reports whether a command deletes a retained message only if that has expired. It cannot overwrite another command.
func isRetainedExpiry(c *metapb.Command) bool { return c.GetDeleteRetained().GetExpiredAt() != 0 }

func deletesItems(c *metapb.Command) bool {
	return c.GetDeleteRetained() != nil || c.GetUnsubscribe() != nil || c.GetLeaveShared() != nil
}

// markTransientItems marks the deletions of retained messages and subscriptions that were also created in the overlay, so that neither
// command is committed. Such a deletion would also remove a value from the other side of a cut, so it is kept while another member may
// be running.
func markTransientItems(journal []Journalled, isLastNode bool) {
	previous := map[itemKey]*Journalled{}
	for i := range journal {
		j := &journal[i]
		items := listItems(j.Command)
		mayGo := isLastNode && deletesItems(j.Command) && j.Succeeded && !j.IsPinned
		areNew := len(items) > 0
		for _, k := range items {
			before := previous[k]
			previous[k] = j
			if before == nil {
				areNew = areNew && j.HasNewItems
				continue
			}
			if mayGo && isRetainedExpiry(j.Command) && before.HasNewItems && !before.IsPinned {
				before.IsSuperseded = true
			}
			// The item stays new only if the cluster will get none of its earlier commands.
			areNew = areNew && before.HasNewItems && before.IsSuperseded
		}
		j.HasNewItems = areNew
		j.IsSuperseded = j.IsSuperseded || areNew && mayGo
	}
}

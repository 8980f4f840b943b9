package state

import (
	"slices"

	"google.golang.org/protobuf/proto"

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

// connection is a registration in the overlay, followed by the commands for its session up to the next registration. Those commands
// name the epoch of the registration, so they can only be deleted together with it.
type connection []*Journalled

// sessionOperation is an operation that concerns one session.
type sessionOperation interface {
	GetMountpoint() string
	GetClient() string
}

func sessionOf(op sessionOperation) message.SessionID {
	return message.SessionID{Mountpoint: op.GetMountpoint(), ClientID: op.GetClient()}
}

// groupConnections returns the connections of each session, in order.
func groupConnections(journal []Journalled) map[message.SessionID][]connection {
	sessions := map[message.SessionID][]connection{}
	for i := range journal {
		j := &journal[i]
		op, ok := operationOf(j.Command).(sessionOperation)
		if !ok || j.IsSuperseded {
			continue
		}
		id := sessionOf(op)
		switch list := sessions[id]; {
		case j.Command.GetRegister() != nil && j.Succeeded:
			sessions[id] = append(list, connection{j})
		case len(list) > 0:
			list[len(list)-1] = append(list[len(list)-1], j)
		}
	}
	return sessions
}

func (c connection) registration() *metapb.Register { return c[0].Command.GetRegister() }

func (c connection) markSuperseded() {
	for _, j := range c {
		j.IsSuperseded = true
	}
}

// connectionEffect describes the changes of a connection that outlast it.
type connectionEffect struct {
	// isPinned: the connection has a command that must stay.
	isPinned bool
	// changesSession: a registration that resumes the session would not undo all its commands.
	changesSession bool
	endsSession    bool
	leavesWill     bool
	// hasExpired: the session has ended with ExpiryStamp.
	hasExpired bool
}

func (c connection) findEffect() connectionEffect {
	will := c.registration().GetWill()
	e := connectionEffect{isPinned: c[0].IsPinned || c.registration().GetIfEpoch() != nil, leavesWill: will != nil}
	for _, j := range c[1:] {
		e.isPinned = e.isPinned || j.IsPinned
		switch op := operationOf(j.Command).(type) {
		case *metapb.JoinShared, *metapb.LeaveShared: // memberships end with the connection
		case *metapb.DropWill:
			e.leavesWill = e.leavesWill && op.GetToken() != will.GetToken()
		case *metapb.Subscribe, *metapb.Unsubscribe, *metapb.NoteUser, *metapb.SetHalf:
			e.changesSession = true
		case *metapb.Release:
			e.changesSession = e.changesSession || op.GetDurable() != c.registration().GetDurable()
			e.endsSession = e.endsSession || j.Succeeded && !op.GetDurable()
		case *metapb.DeleteSession:
			e.changesSession, e.endsSession = true, e.endsSession || j.Succeeded
			e.hasExpired = e.hasExpired || j.Succeeded && isLocalExpiry(j.Command)
			e.isPinned = e.isPinned || op.GetEpoch() == nil // it applies to a session on another node too
		default:
			e.isPinned = true
		}
	}
	return e
}

// markTransientSessions marks the connections of sessions that both began and ended in the journal, and returns the others.
func markTransientSessions(connections []connection) (kept []connection) {
	begin := -1 // of the present session in kept, if all its connections may be deleted
	for _, c := range connections {
		if c[0].CreatedSession {
			begin = len(kept)
		}
		kept = append(kept, c)
		switch e := c.findEffect(); {
		case e.isPinned:
			begin = -1
		case begin >= 0 && kept[begin][0].IsRevived && !e.hasExpired:
			// If a leader has the registration, it needs the end too. It would ignore an expiry.
		case begin >= 0 && e.endsSession && !e.leavesWill:
			for _, ended := range kept[begin:] {
				ended.markSuperseded()
			}
			kept, begin = kept[:begin], -1
		}
	}
	return kept
}

// markReplacedConnections marks the connections whose whole effect the next one repeats or undoes. The first connection stays,
// because it takes the session from its former owner. Those that create a session are left to markTransientSessions.
func markReplacedConnections(connections []connection) {
	for i := 1; i < len(connections)-1; i++ {
		c, next := connections[i], connections[i+1].registration()
		r, e := c.registration(), c.findEffect()
		if e.isPinned || next.GetIfEpoch() != nil || slices.ContainsFunc(connections[i:i+2], func(c connection) bool { return c[0].CreatedSession }) {
			continue
		}
		isRepeated := !r.GetCleanStart() && r.GetDurable() && next.GetDurable() && proto.Equal(r.GetUser(), next.GetUser())
		if next.GetCleanStart() || isRepeated && !e.changesSession {
			c.markSuperseded()
		}
	}
}

package router

import (
	"slices"

	"github.com/mqadmin/mqadmin/internal/message"
	"github.com/mqadmin/mqadmin/internal/netio"
	"github.com/mqadmin/mqadmin/internal/peer"
)

// start sends the message to the member that findMember has found. If the routing was interrupted
// before, for example by a crash of this node, a member on any node may have the message already, and
// then no other member may get it. So this node asks all nodes with members first. If a node is
// unreachable, the message waits in the spool for that node, which has the record.
func (d *dispatch) start(w *netio.Round) {
	switch {
	case !d.mode.isResumed():
		d.tryCurrent(w)
	case d.mode == modeResume && d.router.groupHas(d.message, d.key, false):
		d.pending.finishDestination(nil)
	default:
		d.queryNodes(d.router.listMemberNodes(d.group))
	}
}

// listMemberNodes lists the other nodes that own members of g or are sources of them.
func (r *Router) listMemberNodes(g *group) (list []message.NodeID) {
	for _, m := range g.listMembers() {
		list = append(list, m.owner())
		if s, ok := r.cfg.Metadata.Session(m.session); ok {
			for _, src := range s.Sources {
				list = append(list, src.Node)
			}
		}
	}
	slices.Sort(list)
	return slices.DeleteFunc(slices.Compact(list), func(n message.NodeID) bool { return n == r.cfg.Self })
}

// queryNodes asks one node after the other whether a member has the message.
func (d *dispatch) queryNodes(nodes []message.NodeID) {
	if len(nodes) == 0 {
		d.tryUnreachable()
		return
	}
	d.router.cfg.Links.Send(nodes[0], newGroupQuery(d.message, d.key, d.mode.isRedispatched()), func(code peer.Code, err error) {
		if err == nil && code == peer.CodeAccepted {
			d.pending.finishDestination(nil)
			return
		}
		if err != nil {
			d.unreachable = append(d.unreachable, nodes[0])
		}
		d.queryNodes(nodes[1:])
	})
}

// tryUnreachable sends the message to a durable member on a node that could not be asked, if there is
// one. That node then checks whether another of its members has the message.
func (d *dispatch) tryUnreachable() {
	members := d.group.listMembers()
	if i := slices.IndexFunc(members, func(m *member) bool { return m.durable && slices.Contains(d.unreachable, m.owner()) }); i >= 0 {
		d.current, d.pass = members[i], passLast
	}
	d.tryCurrent(nil)
}

// newGroupQuery returns a frame that asks a node whether a member of a group there received a
// message. It names no session. handed is set for redispatched messages, see Queues.HasGroupReceived.
func newGroupQuery(m *message.Message, key groupKey, handed bool) peer.Frame {
	return peer.Frame{
		Kind: peer.FrameDirect, Message: &message.Message{ID: m.ID, Mountpoint: m.Mountpoint, Topic: m.Topic, QoS: 1},
		Group: key.name, Filter: key.filter, RefuseIfOffline: true, Clean: true, Spooled: handed,
	}
}

func isQuery(f *peer.Frame) bool { return f.Session.ClientID == "" }

// answerQuery returns the answer to newGroupQuery, or to newRetainedQuery, which names no group.
func (r *Router) answerQuery(f *peer.Frame) peer.Code {
	switch {
	case f.Group == "" && !r.HasCommittedRetained():
		return peer.CodeOffline
	case f.Group != "" && !r.groupHas(f.Message, groupKey{f.Group, f.Filter}, f.Spooled):
		return peer.CodeNoSession
	}
	return peer.CodeAccepted
}

// groupHas reports whether a member of the group on this node received a QoS 2 message already.
func (r *Router) groupHas(m *message.Message, key groupKey, handed bool) bool {
	var members []message.SessionID // HasGroupReceived also checks the queues of members that have just moved away
	if g := r.findGroup(m.Mountpoint, key); g != nil {
		for _, m := range g.listMembers() {
			members = append(members, m.session)
		}
	}
	return r.cfg.Queues.HasGroupReceived(m.ID, key.name, key.filter, members, handed)
}

package router

import (
	"errors"
	"slices"

	"github.com/mqadmin/mqadmin/internal/base/wake"
	"github.com/mqadmin/mqadmin/internal/cluster/peer"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
)

// start sends the message to the member that findMember has found. If the routing was interrupted
// before, for example by a crash of this node, a member on any node may have the message already, and
// then no other member may get it. So this node asks all nodes with members first. If a node is
// unreachable, the message waits in the spool for that node, which has the record.
func (d *dispatch) start(w wake.Waker) {
	if !d.mode.isResumed() {
		d.tryCurrent(w)
		return
	}
	if d.mode == modeResume && d.router.confirmGroupReceived(d.message.Mountpoint, d.message.ID, d.key, false, d.pending.finishDestination) {
		return
	}
	d.queryNodes(d.listNodesToAsk())
}

// listNodesToAsk lists the other nodes that own members of the group or are sources of them. It includes the node on
// which a resumed message was first published, because members leave the records of local messages there.
func (d *dispatch) listNodesToAsk() (list []message.NodeID) {
	r := d.router
	if origin := d.message.ID.Origin; d.mode == modeResume && slices.Contains(r.cfg.Links.Linked(), origin) {
		list = append(list, origin)
	}
	for _, m := range d.group.listMembers() {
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
	m := d.message
	query := &peer.GroupQuery{ID: m.ID, Mountpoint: m.Mountpoint, Topic: m.Topic, Group: d.key.name, Filter: d.key.filter, Redispatched: d.mode.isRedispatched()}
	d.router.cfg.Links.Send(nodes[0], query, func(code peer.Code, err error) {
		if err == nil && code == peer.CodeAccepted {
			d.pending.finishDestination(nil)
			return
		}
		if errors.Is(err, peer.ErrBufferFull) { // the node can be asked in a moment
			d.pending.finishDestination(err)
			return
		}
		if err == nil && code == peer.CodeError { // a member there may have the message
			d.pending.finishDestination(errNotStored)
			return
		}
		if err != nil && !errors.Is(err, peer.ErrUnknownNode) { // a removed node will never answer
			d.unreachable = append(d.unreachable, nodes[0])
		}
		d.queryNodes(nodes[1:])
	})
}

// tryUnreachable sends the message to a node that could not be asked, if a durable member is or was there. That node
// then checks whether one of its members has the message, and forwards it otherwise.
func (d *dispatch) tryUnreachable() {
	for _, m := range d.group.listMembers() {
		if node, ok := d.findUnreachable(m); ok {
			d.current, d.pass = m, passLast
			phase := d.router.routing.enter()
			defer d.router.routing.leave(phase)
			d.sendToNode(node, wake.Waker{})
			return
		}
	}
	d.tryCurrent(wake.Waker{})
}

// findUnreachable returns the owner or a source of a durable member, if that node has not answered the group query.
func (d *dispatch) findUnreachable(m *member) (message.NodeID, bool) {
	if s, ok := d.router.cfg.Metadata.Session(m.session); ok && m.durable {
		if i := slices.IndexFunc(d.unreachable, s.AwaitsNode); i >= 0 {
			return d.unreachable[i], true
		}
	}
	return 0, false
}

// answerGroupQuery answers another node that asks whether a member here has a message.
func (r *Router) answerGroupQuery(q *peer.GroupQuery, done func(peer.Code)) {
	onConfirmed := func(err error) { done(codeOf(err)) }
	if !r.confirmGroupReceived(q.Mountpoint, q.ID, groupKey{q.Group, q.Filter}, q.Redispatched, onConfirmed) {
		done(peer.CodeNoSession)
	}
}

// confirmGroupReceived is Queues.ConfirmGroupReceived for the present members of a group.
func (r *Router) confirmGroupReceived(mountpoint string, id message.ID, key groupKey, handed bool, done func(error)) bool {
	var members []message.SessionID // a member that has just moved away may still have a queue here
	if g := r.findGroup(mountpoint, key); g != nil {
		for _, m := range g.listMembers() {
			members = append(members, m.session)
		}
	}
	return r.cfg.Queues.ConfirmGroupReceived(id, key.name, key.filter, members, handed, done)
}

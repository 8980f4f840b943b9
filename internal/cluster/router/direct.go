package router

import (
	"github.com/mqadmin/mqadmin/internal/base/wake"
	"github.com/mqadmin/mqadmin/internal/cluster/peer"
	"github.com/mqadmin/mqadmin/internal/engine/group"
	"github.com/mqadmin/mqadmin/internal/engine/group/dispatch"
	"github.com/mqadmin/mqadmin/internal/engine/queue"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/observe/loss"
)

// directSend sends a QoS 0 message to one online member of a group. Such a message is not a job, because it never waits for a member
// and is never acknowledged.
type directSend struct {
	r       *Router
	group   *roster
	message *message.Message
	policy  dispatch.Policy
	isOwned bool // see scratch.isOwned

	refused []string // client ids
	anyFull bool
}

// run tries one member after the other. After a member on another node, the goroutine that gets the answer continues.
func (d *directSend) run(w wake.Waker) {
	for m := d.chooseMember(); m != nil; m = d.chooseMember() {
		id := message.SessionID{Mountpoint: d.group.key.Mountpoint, ClientID: m.ClientID}
		if m.Node != d.r.cfg.Self {
			new(*d).sendToNode(id, m, w)
			return
		}
		t := newDelivery(d.message, &subOptions{qos: m.QoS, retainAsPublished: m.RetainAsPublished}, m.SubscriptionIDs)
		t.Group = d.group.key.Name
		t.Filter = d.group.key.Filter
		t.Waker = w
		t.Owned = d.isOwned && w.IsBatched()
		err := d.r.cfg.Queues.DeliverUnstored(id, &t)
		if err == nil {
			return
		}
		d.recordRefusal(m, codeOf(err))
	}
	if d.anyFull {
		d.r.groups.RecordDrop(d.message, loss.QueueFull)
	} else {
		d.r.groups.RecordDrop(d.message, loss.NoMember)
	}
}

func (d *directSend) sendToNode(id message.SessionID, m *candidate, w wake.Waker) {
	d.r.counters.matchesRemote.Inc()
	f := &peer.Direct{
		Message: d.message, Session: id, QoS: m.QoS, SubscriptionIDs: m.SubscriptionIDs, Group: d.group.key.Name, Filter: d.group.key.Filter,
	}
	var reply peer.ReplyFunc = func(code peer.Code, err error) {
		switch {
		case mayHaveArrived(err):
			d.r.atMostOnce.Fail(d.message, err)
		case err != nil || code != peer.CodeAccepted:
			d.recordRefusal(m, code)
			d.run(wake.Waker{})
		}
	}
	if err := d.r.cfg.Links.TrySend(m.Node, f, w, reply); err != nil {
		reply(0, err)
	}
}

func (d *directSend) recordRefusal(m *candidate, code peer.Code) {
	d.refused, d.anyFull = append(d.refused, m.ClientID), d.anyFull || code == peer.CodeFull
	d.r.groups.CountRefusal(m.Member, d.message)
	d.group.recordRefusal(m)
}

func (d *directSend) chooseMember() *candidate {
	g := d.group
	g.mu.Lock()
	defer g.mu.Unlock()
	g.updateLineup()
	return g.lineup.choose(d)
}

// receiveDirect delivers the message of another node's directSend.
func (r *Router) receiveDirect(f *peer.Direct, done func(peer.Code)) {
	d := queue.Delivery{Message: f.Message, QoS: f.QoS, SubscriptionIDs: f.SubscriptionIDs, Group: f.Group, Filter: f.Filter, Waker: f.Waker}
	if f.Message.Retain {
		sub, _ := r.Subscription(f.Session, group.Key{Name: f.Group, Filter: f.Filter}.Subscription())
		d.Retain = sub.RetainAsPublished
	}
	done(codeOf(r.cfg.Queues.DeliverUnstored(f.Session, &d)))
}

package router

import (
	"slices"

	"github.com/mqadmin/mqadmin/internal/base/wake"
	"github.com/mqadmin/mqadmin/internal/cluster/peer"
	"github.com/mqadmin/mqadmin/internal/engine/group"
	"github.com/mqadmin/mqadmin/internal/engine/group/lending"
	"github.com/mqadmin/mqadmin/internal/engine/queue"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/observe/loss"
)

// dispatch sends a QoS 0 message to one online member of a group. Such a message is not a job, because it never waits for a member
// and is never acknowledged.
type dispatch struct {
	r       *Router
	group   *roster
	message *message.Message
	policy  lending.Policy
	isOwned bool // see scratch.isOwned

	refused []*member
	anyFull bool
}

// run tries one member after the other. After a member on another node, the goroutine that gets the answer continues.
func (d *dispatch) run(w wake.Waker) {
	for m := d.chooseMember(); m != nil; m = d.chooseMember() {
		if node := m.owner(); node != d.r.cfg.Self {
			new(*d).sendToNode(node, m, w)
			return
		}
		t := newDelivery(d.message, &m.sub, m.ids)
		t.Group, t.Filter, t.Waker, t.Owned = d.group.key.name, d.group.key.filter, w, d.isOwned && w.IsBatched()
		err := d.r.cfg.Queues.DeliverUnstored(m.session, &t)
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

func (d *dispatch) sendToNode(node message.NodeID, m *member, w wake.Waker) {
	d.r.counters.matchesRemote.Inc()
	d.r.cfg.Links.Send(node, &peer.Direct{
		Message: d.message, Session: m.session, QoS: m.sub.qos, SubscriptionIDs: m.ids, Group: d.group.key.name, Filter: d.group.key.filter,
		RefuseIfOffline: true, Clean: !m.durable, Waker: w,
	}, func(code peer.Code, err error) {
		switch {
		case mayHaveArrived(err):
			d.r.atMostOnce.Fail(d.message, err)
		case err != nil || code != peer.CodeAccepted:
			d.recordRefusal(m, code)
			d.run(wake.Waker{})
		}
	})
}

func (d *dispatch) recordRefusal(m *member, code peer.Code) {
	d.refused, d.anyFull = append(d.refused, m), d.anyFull || code == peer.CodeFull
	d.r.groups.CountRefusal()
	d.group.recordRefusal(m)
}

// The tier of a member is the sum of these. Members of lower tiers are tried first.
const (
	tierElsewhere = 1 << iota
	tierRefused
	tierNever
)

func (d *dispatch) tierOf(k rankKey) (tier int) {
	isHere := k.node == d.r.cfg.Self
	switch {
	case !k.online || !isHere && (d.policy == lending.LocalOnly || !d.r.cfg.Links.IsUp(k.node)):
		return tierNever
	case d.policy == lending.ByTopic:
		return 0
	case !isHere && d.policy != lending.Random:
		tier = tierElsewhere
	}
	if k.refusedRecently {
		tier += tierRefused
	}
	return tier
}

func (d *dispatch) chooseMember() *member {
	g := d.group
	if d.r.tables.outdatedRanks.Load() > 0 {
		g.updateRank(g.listMembers()...)
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	g.forgetRefusals()
	g.turn++
	for tier := range tierNever {
		ranks, count := make([]*rank, 0, 16), 0
		for _, r := range g.ranks {
			if d.tierOf(r.rankKey) == tier {
				ranks, count = append(ranks, r), count+len(r.members)
			}
		}
		if m := d.chooseFrom(ranks, count); m != nil {
			return m
		}
	}
	return nil
}

// chooseFrom returns a member that has not refused: with ByTopic the one with the highest weight, otherwise the next in turn.
func (d *dispatch) chooseFrom(ranks []*rank, count int) (chosen *member) {
	var topic uint64
	if d.policy == lending.ByTopic {
		topic = lending.Hash(d.message.Topic)
	}
	for i := range count {
		at, r := (d.group.turn+i)%count, 0
		for ; at >= len(ranks[r].members); r++ {
			at -= len(ranks[r].members)
		}
		switch m := ranks[r].members[at]; {
		case slices.Contains(d.refused, m):
		case d.policy != lending.ByTopic:
			return m
		case chosen == nil || lending.Weight(m.hash, topic) > lending.Weight(chosen.hash, topic):
			chosen = m
		}
	}
	return chosen
}

// receiveDirect delivers the message of another node's dispatch.
func (r *Router) receiveDirect(f *peer.Direct, done func(peer.Code)) {
	d := queue.Delivery{Message: f.Message, QoS: f.QoS, SubscriptionIDs: f.SubscriptionIDs, Group: f.Group, Filter: f.Filter, Waker: f.Waker}
	if f.Message.Retain {
		sub, _ := r.Subscription(f.Session, group.Key{Name: f.Group, Filter: f.Filter}.Subscription())
		d.Retain = sub.RetainAsPublished
	}
	done(codeOf(r.cfg.Queues.DeliverUnstored(f.Session, &d)))
}

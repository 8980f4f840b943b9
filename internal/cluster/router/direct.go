package router

import (
	"cmp"
	"slices"
	"time"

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

// lineup sorts the online members of a group into ranks for a directSend, so that a choice costs the same with ten members and ten
// thousand; only ByTopic looks at each. Guarded by roster.mu.
type lineup struct {
	version   uint64 // of the roster
	ranks     []rank // two for each node, of which the second has the members that have refused a message
	turn      int
	refusedAt time.Time // of the first refusal, or zero
}

type rank struct {
	node    message.NodeID
	tier    int // 0 or tierRefused
	members []*candidate
}

type candidate struct {
	dispatch.Member
	hash uint64 // of the client id
}

// refusalPause is the time for which members that have refused a message come after the others.
const refusalPause = 100 * time.Millisecond

// updateLineup sorts the members again if they have changed, or if refusalPause has passed. The caller has locked mu.
func (g *roster) updateLineup() {
	l := &g.lineup
	if l.version == g.Version() && (l.refusedAt.IsZero() || time.Since(l.refusedAt) < refusalPause) {
		return
	}
	*l = lineup{version: g.Version(), turn: l.turn}
	for _, m := range g.listMembers() {
		if m.IsOnline {
			r := &l.findRanks(m.Node)[0]
			r.members = append(r.members, &candidate{m, dispatch.Hash(m.ClientID)})
		}
	}
}

func (l *lineup) findRanks(node message.NodeID) []rank {
	i := slices.IndexFunc(l.ranks, func(r rank) bool { return r.node == node })
	if i < 0 {
		i, l.ranks = len(l.ranks), append(l.ranks, rank{node: node}, rank{node: node, tier: tierRefused})
	}
	return l.ranks[i : i+2]
}

func (g *roster) recordRefusal(m *candidate) {
	g.mu.Lock()
	defer g.mu.Unlock()
	r := g.lineup.findRanks(m.Node)
	if i := slices.Index(r[0].members, m); i >= 0 {
		r[0].members, r[1].members = slices.Delete(r[0].members, i, i+1), append(r[1].members, m)
		g.lineup.refusedAt = cmp.Or(g.lineup.refusedAt, time.Now())
	}
}

// The tier of a rank is the sum of these. Lower tiers are tried first.
const (
	tierElsewhere = 1 << iota
	tierRefused
	tierNever
)

func (l *lineup) tierOf(index int, d *directSend) int {
	switch node := l.ranks[index].node; {
	case len(l.ranks[index].members) == 0, node != d.r.cfg.Self && (d.policy == dispatch.LocalOnly || !d.r.cfg.Links.IsUp(node)):
		return tierNever
	case d.policy == dispatch.ByTopic:
		return 0
	case node != d.r.cfg.Self && d.policy != dispatch.Random:
		return l.ranks[index].tier + tierElsewhere
	}
	return l.ranks[index].tier
}

func (l *lineup) choose(d *directSend) (chosen *candidate) {
	l.turn++
	for tier := 0; tier < tierNever && chosen == nil; tier++ {
		ranks, count := make([]*rank, 0, 16), 0
		for i := range l.ranks {
			if l.tierOf(i, d) == tier {
				ranks, count = append(ranks, &l.ranks[i]), count+len(l.ranks[i].members)
			}
		}
		chosen = l.chooseFrom(ranks, count, d)
	}
	return chosen
}

// chooseFrom returns a member that has not refused: with ByTopic the one with the highest weight, otherwise the next in turn.
func (l *lineup) chooseFrom(ranks []*rank, count int, d *directSend) (chosen *candidate) {
	var name uint64
	if d.policy == dispatch.ByTopic {
		name = dispatch.HashTopic(d.message.Topic)
	}
	for i := range count {
		at, r := (l.turn+i)%count, 0
		for at >= len(ranks[r].members) {
			at -= len(ranks[r].members)
			r++
		}
		switch m := ranks[r].members[at]; {
		case slices.Contains(d.refused, m.ClientID):
		case d.policy != dispatch.ByTopic:
			return m
		case chosen == nil || dispatch.Weight(m.hash, name) > dispatch.Weight(chosen.hash, name):
			chosen = m
		}
	}
	return chosen
}

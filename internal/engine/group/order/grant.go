package order

import (
	"slices"

	"github.com/mqadmin/mqadmin/internal/engine/group/dispatch"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/mqtt/ticket"
)

// grant is the permission of the other nodes to dispatch the jobs of a topic to one member. The zero value permits nothing.
type grant struct {
	request uint64
	worker  *dispatch.Worker
	// since is the job for which it was requested, and limit the last one that it covers.
	since, limit ticket.Time
	// awaited are the nodes that have not answered, and unasked those of them that have to get the request again. heard is Group.Heard
	// at the time of the request. All slices may be shared.
	awaited, unasked []message.NodeID
	heard            []ticket.Time
}

// Note is a request for a grant, or its answer. The notes between two nodes keep their order. After the loss of one, its sender has
// to call ForgetGrants, and its receiver ForgetGrants or AskAgain.
type Note struct {
	// Peer is the receiver of an outgoing note, and the sender of an incoming one.
	Peer           message.NodeID
	IsAnswer       bool
	Topic, Request uint64
	// Limit is the last job that is requested or granted. An answer with 0 makes the node ask again.
	Limit ticket.Time

	// Only a request has these. Since is its first job.
	Since ticket.Time
	To    Receiver
	// Heard is a time on the clock of the asked node that precedes the request; see departures.
	Heard ticket.Time
}

// obtainGrant reports whether the other nodes have granted a job. If not, it asks them, unless it has done so already.
func (x *Index[S]) obtainGrant(g *Group, f *flow[S], since ticket.Time, w *dispatch.Worker) bool {
	switch {
	case len(g.Peers) == 0:
		return true
	case f.grant.worker != w:
	case len(f.grant.unasked) > 0 && since > f.grant.limit: // all nodes have to be asked anyway
	case len(f.grant.awaited) > 0:
		x.sendRequests(g, f, since)
		return false
	case since <= f.grant.limit:
		return true
	}
	x.lastRequest++
	f.grant = grant{request: x.lastRequest, worker: w, since: since, limit: g.Latest, awaited: g.Peers, unasked: g.Peers, heard: g.Heard}
	x.sendRequests(g, f, since)
	return false
}

// sendRequests asks the nodes that lack the request. A repeated one keeps its Heard, because the other nodes have answered since then.
func (x *Index[S]) sendRequests(g *Group, f *flow[S], since ticket.Time) {
	for _, peer := range f.grant.unasked {
		x.notes.Push(Note{
			Peer: peer, Topic: f.topic, Request: f.grant.request, Since: since, Limit: f.grant.limit, To: ReceiverOf(f.grant.worker),
			Heard: f.grant.heard[slices.Index(g.Peers, peer)],
		})
	}
	f.grant.unasked = nil
}

// ForgetGrants has all grants requested again. It has to follow each change of Group.IsStopped, Peers or GivenUp.
func (x *Index[S]) ForgetGrants() {
	for _, f := range x.flows {
		f.grant = grant{}
	}
	x.departures.forgotten = max(x.departures.forgotten, x.departures.unlisted)
	x.Reassign()
}

// AskAgain voids the answers of one of the Group.Peers, and keeps those of the others. That node must still know its departures, so it
// must not have restarted.
func (x *Index[S]) AskAgain(peer message.NodeID) {
	for _, f := range x.flows {
		if g := &f.grant; g.worker != nil {
			g.awaited, g.unasked = withNode(g.awaited, peer), withNode(g.unasked, peer)
			x.markChanged(f)
		}
	}
}

// withNode and withoutNode leave their argument as it is.
func withNode(nodes []message.NodeID, node message.NodeID) []message.NodeID {
	if slices.Contains(nodes, node) {
		return nodes
	}
	return append(slices.Clip(nodes), node)
}

func withoutNode(nodes []message.NodeID, node message.NodeID) []message.NodeID {
	if at := slices.Index(nodes, node); at >= 0 {
		return slices.Concat(nodes[:at], nodes[at+1:])
	}
	return nodes
}

// NumberRequestsFrom keeps a late answer for another Index from matching a request of this one.
func (x *Index[S]) NumberRequestsFrom(first uint64) { x.lastRequest = first }

// LastRequest returns the number of the latest request. The numbers rise.
func (x *Index[S]) LastRequest() uint64 { return x.lastRequest }

// CountUnanswered returns for each node the number of topics whose jobs wait for its answer to a request up to a number.
func (x *Index[S]) CountUnanswered(until uint64) map[message.NodeID]int64 {
	topics := map[message.NodeID]int64{}
	for _, f := range x.flows {
		if f.grant.request > until || len(f.attempted.refs)+len(f.fresh) == 0 {
			continue
		}
		for _, node := range f.grant.awaited {
			if !slices.Contains(f.grant.unasked, node) {
				topics[node]++
			}
		}
	}
	return topics
}

// TakeNotes yields the notes that have to be sent.
func (x *Index[S]) TakeNotes(yield func(Note) bool) {
	for x.notes.Len() > 0 {
		if !yield(x.notes.PopFront()) {
			return
		}
	}
}

// Receive handles a note.
func (x *Index[S]) Receive(n Note) {
	f := x.openFlow(n.Topic)
	x.markChanged(f)
	isAwaited := slices.Contains(f.grant.awaited, n.Peer)
	if n.IsAnswer {
		if isAwaited && n.Request == f.grant.request {
			f.grant.awaited, f.grant.unasked = withoutNode(f.grant.awaited, n.Peer), withoutNode(f.grant.unasked, n.Peer)
			f.grant.limit = min(f.grant.limit, n.Limit)
		}
		return
	}
	if !isAwaited { // the job may have returned from its member since that node answered
		f.grant.limit = min(f.grant.limit, n.Since)
	}
	f.requests = append(slices.DeleteFunc(f.requests, func(former Note) bool { return former.Peer == n.Peer }), n)
}

// answerRequests grants the jobs that no longer have to wait for one on this node.
func (x *Index[S]) answerRequests(g *Group, f *flow[S]) {
	if len(f.requests) == 0 {
		return
	}
	horizon, beyond, earliest := g.Horizon, &x.beyondHorizon, &f.horizonAt
	if f.findFirst().Since == NoLimit {
		horizon, beyond, earliest = g.GrantHorizon, &x.beyondGrantHorizon, &f.grantHorizonAt
	}
	f.requests = slices.DeleteFunc(f.requests, func(n Note) bool {
		if n.Since > horizon {
			beyond.pushOnce(f, n.Since, earliest)
			return false
		}
		limit := min(horizon, n.Limit, f.findLimit(g, n.Since, n.To, granting))
		if n.Since > limit {
			return false
		}
		if x.departures.findLatest(f.topic) > n.Heard {
			limit = 0
		}
		x.notes.Push(Note{Peer: n.Peer, IsAnswer: true, Topic: f.topic, Request: n.Request, Limit: limit})
		return true
	})
}

// departures has the times at which jobs have last gone to other nodes. Nodes answer at different moments, so a job could hide by
// moving to one that has answered from one that has not. The second one therefore has the request repeated.
type departures struct {
	recent, former departureList
	// trims counts the calls of Trim since recent was begun.
	trims int
	// forgotten is the time of the last one that both lists lack. unlisted is that of the last one while a single node could ask.
	forgotten, unlisted ticket.Time
}

type departureList struct {
	byTopic map[uint64]ticket.Time
	latest  ticket.Time
}

// A list is ended by this number of calls of Trim, or by the first one that finds this number of topics. A request that is older than
// a forgotten departure is repeated to all nodes, so the lists have to outlast the slow answers of an overloaded cluster.
const trimsPerList, topicsPerList = 15, 1 << 15

func (d *departures) findLatest(topic uint64) ticket.Time {
	return max(d.forgotten, d.former.byTopic[topic], d.recent.byTopic[topic])
}

// RecordDeparture records that a job has reached a receiver on another node. now is later than any Note.Heard so far.
func (x *Index[S]) RecordDeparture(g *Group, topic uint64, since ticket.Time, to Receiver, now ticket.Time) {
	if f := x.flows[topic]; f != nil && f.grant.worker != nil {
		if mayFollow := !g.HasRetries && ReceiverOf(f.grant.worker) == to; !mayFollow {
			f.grant.limit = min(f.grant.limit, since)
		}
	}
	if len(g.Peers) <= 1 { // the job has gone to the only node that asks
		x.departures.unlisted = now
		return
	}
	list := &x.departures.recent
	if list.byTopic == nil {
		list.byTopic = map[uint64]ticket.Time{}
	}
	list.byTopic[topic], list.latest = now, now
}

// Trim frees the memory for old departures and notes. It is called once a second.
func (x *Index[S]) Trim() {
	d := &x.departures
	d.trims++
	if d.trims >= trimsPerList || len(d.recent.byTopic) >= topicsPerList {
		d.forgotten = max(d.forgotten, d.former.latest)
		d.former, d.recent = d.recent, departureList{}
		d.trims = 0
	}
	x.notes.Trim()
	x.changed.Trim()
}

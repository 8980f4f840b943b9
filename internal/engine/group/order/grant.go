package order

import (
	"slices"

	"github.com/mqadmin/mqadmin/internal/engine/group/dispatch"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/mqtt/ticket"
)

// grant is the permission of the other nodes to dispatch the jobs of a topic to one member. It permits a job if awaited is empty, the
// job is for worker, and it is not younger than limit. The zero value permits nothing.
type grant struct {
	// request is the number that the answers have to name. A request that is repeated to one node keeps its number.
	request uint64
	// worker is the registration of the member. The answers depend on the receiver, so any other one needs a new request.
	worker *dispatch.Worker

	// since is the job for which the grant was requested. Add discards the grant if an older job appears.
	since ticket.Time
	// limit is the time up to which the grant covers jobs. It begins as Group.Latest, and is lowered by each answer, by a request of a
	// node that has answered, and by a departure. It can fall below since, so that the grant covers no job at all.
	//
	// Invariant: limit never rises. Only a new request can cover a younger job.
	limit ticket.Time

	// awaited are the nodes that have not answered, or whose answer AskAgain has voided. unasked are those to which the request still
	// has to be sent. Both may share their memory with Group.Peers, so they are replaced and never modified.
	//
	// Invariant: unasked is a subset of awaited, and awaited of Group.Peers. That is why ForgetGrants follows a change of the peers.
	awaited, unasked []message.NodeID
	// heard is Group.Heard at the time of the first request, in the order of Group.Peers.
	heard []ticket.Time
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
		// There is no request yet, or it is for another receiver.
	case len(f.grant.unasked) > 0 && since > f.grant.limit:
		// No answer can raise the limit to this job, so it would be useless to repeat the request to some nodes.
	case len(f.grant.awaited) > 0:
		x.sendRequests(g, f, since)
		return false
	case since <= f.grant.limit:
		return true
	}
	// The request names all jobs up to Latest, so that one round trip can cover a whole backlog.
	x.lastRequest++
	f.grant = grant{request: x.lastRequest, worker: w, since: since, limit: g.Latest, awaited: g.Peers, unasked: g.Peers, heard: g.Heard}
	x.sendRequests(g, f, since)
	return false
}

// sendRequests asks the nodes that lack the request. A repeated one keeps its Heard, because the answers of the other nodes still
// count: a job that has left the asked node since the first request may be on one of those.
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
	// There may be more peers now, to which the departures that were not worth listing do matter.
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
	if n.IsAnswer {
		f.grant.recordAnswer(n)
	} else {
		f.recordRequest(n)
	}
}

// recordAnswer ignores the answer to a former request, which says nothing about the jobs that have moved since.
func (g *grant) recordAnswer(n Note) {
	if n.Request == g.request && slices.Contains(g.awaited, n.Peer) {
		g.awaited, g.unasked = withoutNode(g.awaited, n.Peer), withoutNode(g.unasked, n.Peer)
		g.limit = min(g.limit, n.Limit)
	}
}

// recordRequest keeps a request for answerRequests, in place of that node's former one.
func (f *flow[S]) recordRequest(n Note) {
	// The request shows that a job waits on that node. It may have returned from its member since the node answered, so the grant of
	// this node must end there. An answer that is still awaited follows the request, and so allows for the job.
	if !slices.Contains(f.grant.awaited, n.Peer) {
		f.grant.limit = min(f.grant.limit, n.Since)
	}
	f.requests = append(slices.DeleteFunc(f.requests, func(former Note) bool { return former.Peer == n.Peer }), n)
}

// answerRequests grants the jobs that no longer have to wait for one on this node. A request is never refused. It stays until a later
// review can answer it, so the asking node need not poll.
func (x *Index[S]) answerRequests(g *Group, f *flow[S]) {
	if len(f.requests) == 0 {
		return
	}
	horizon, beyond, earliest := g.Horizon, &x.beyondHorizon, &f.horizonAt
	if f.findFirst().Since == NoLimit {
		horizon, beyond, earliest = g.GrantHorizon, &x.beyondGrantHorizon, &f.grantHorizonAt
	}
	f.requests = slices.DeleteFunc(f.requests, func(n Note) (isAnswered bool) {
		if n.Since > horizon {
			beyond.pushOnce(f, n.Since, earliest)
			return false
		}
		// The answer covers as many jobs as this node can vouch for. Beyond the horizon it does not know its jobs, and beyond the
		// requested limit it may still accept some.
		limit := min(horizon, n.Limit, f.findGrantLimit(g, n.Since, n.To))
		if n.Since > limit { // the flow is reviewed again when the job in the way leaves or changes its stage
			return false
		}
		// A job that has left since the request may be on a node that had already answered, so all nodes have to be asked again.
		if x.departures.findLatest(f.topic) > n.Heard {
			limit = 0
		}
		x.notes.Push(Note{Peer: n.Peer, IsAnswer: true, Topic: f.topic, Request: n.Request, Limit: limit})
		return true
	})
}

// departures has the times at which jobs have last gone to other nodes. Nodes answer at different moments, so a job could hide by
// moving to one that has answered from one that has not. The second one therefore has the request repeated.
//
// These times and Note.Heard are from the clock of this node, so the comparison does not depend on the clocks of others.
//
// Invariant: with several peers, findLatest is never earlier than the last departure of a topic. It may be later, which only costs a
// repeated request.
type departures struct {
	// recent takes the new departures. Trim turns it into former, and drops the list that was there.
	recent, former departureList
	// trims counts the calls of Trim since recent was begun.
	trims int
	// forgotten stands for the departures that both lists lack. It is the latest of their times, and applies to every topic.
	forgotten ticket.Time
	// unlisted is the time of the last departure while there was at most one peer. ForgetGrants adds it to forgotten.
	unlisted ticket.Time
}

type departureList struct {
	byTopic map[uint64]ticket.Time
	// latest is the greatest time in byTopic.
	latest ticket.Time
}

// A list is ended by this number of calls of Trim, or by the first one that finds this number of topics. A request that is older than
// a forgotten departure is repeated to all nodes, so the lists have to outlast the slow answers of an overloaded cluster.
const trimsPerList, topicsPerList = 15, 1 << 15

func (d *departures) findLatest(topic uint64) ticket.Time {
	return max(d.forgotten, d.former.byTopic[topic], d.recent.byTopic[topic])
}

// RecordDeparture records that a job has reached a receiver on another node. now is later than any Note.Heard so far.
func (x *Index[S]) RecordDeparture(g *Group, topic uint64, since ticket.Time, to Receiver, now ticket.Time) {
	// The job's new node may have answered before the job arrived, and this node no longer has the job to stop the younger ones. So the
	// grant ends at this job, unless they would follow it into the same queue.
	if f := x.flows[topic]; f != nil && f.grant.worker != nil {
		if mayFollow := !g.HasRetries && ReceiverOf(f.grant.worker) == to; !mayFollow {
			f.grant.limit = min(f.grant.limit, since)
		}
	}
	// With one peer, the job has gone to the only node that asks, which finds it in its own index.
	if len(g.Peers) <= 1 {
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

package order

import (
	"slices"

	"github.com/mqadmin/mqadmin/internal/engine/group/dispatch"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/mqtt/ticket"
)

// Receiver is the queue of a member on one node.
type Receiver struct {
	// Member is the hash of the client id. It is 0 for a job that goes to the node's partition.
	Member uint64
	Node   message.NodeID
}

// ReceiverOf returns the queue that a member has at present.
func ReceiverOf(w *dispatch.Worker) Receiver { return Receiver{Member: w.Hash(), Node: w.Node} }

// Dispatched is a job in an outbox or a queue of this node.
type Dispatched struct {
	// ID is the ticket in an outbox, and the DispatchID in a queue.
	ID    ticket.ID
	Since ticket.Time
	To    Receiver
	Stage Stage
	// Worker is the registration for which an Underway job was dispatched. After its end, the outbox may return that job and still
	// offer the younger ones for the next registration.
	Worker *dispatch.Worker
}

// Stage says which younger jobs have to wait for a dispatched one. Those for another receiver always do.
type Stage byte

// The stages.
const (
	// Underway is a job in an outbox whose offer has not been accepted. Without retries, the jobs of this node may follow it.
	Underway Stage = iota
	// Queued is a job in its member's queue. Without retries, any job may follow it.
	Queued
	// Inherited is a job that has come with a session or from a previous process. Its queue may hold it back, so no job may follow it.
	Inherited
	// Left is a job that has left its outbox or queue, but that a crash could bring back. Any job may follow it.
	Left
)

// purpose is the reason for a call of findLimit.
type purpose byte

const (
	dispatching purpose = iota
	granting
	receiving
)

// findLimit returns the time up to which the jobs in the index let others go to a receiver. since is the first of those others.
func (f *flow[S]) findLimit(g *Group, since ticket.Time, to Receiver, why purpose) ticket.Time {
	limit := f.findFirst().Since
	for i := range f.dispatched {
		switch d := &f.dispatched[i]; {
		case d.Stage == Underway && d.isStranded(g):
		case d.Stage == Underway && d.Since > since && why != receiving:
			// It was sent behind a job that has returned. That job has to stay where it is, so that WouldOvertake finds it.
			return 0
		case !d.mayBeFollowed(g, to, why):
			limit = min(limit, d.Since)
		}
	}
	return limit
}

// isStranded reports whether a job in an outbox waits until its node returns. A takeover does not free the jobs for a partition.
func (d *Dispatched) isStranded(g *Group) bool {
	return slices.Contains(g.GivenUp, d.To.Node) || d.To.Member == 0 && !slices.Contains(g.Peers, d.To.Node)
}

func (d *Dispatched) mayBeFollowed(g *Group, to Receiver, why purpose) bool {
	switch d.Stage {
	case Underway:
		return d.To == to && d.Worker.IsCurrent() && !g.HasRetries && why != granting
	case Queued:
		return d.To == to && !g.HasRetries
	case Left:
		return d.To == to || why == receiving
	default:
		return false
	}
}

// WouldOvertake reports whether an arriving job has to go to the partition instead of its member. Its dispatcher has sent it behind an
// older job, and could not know that the older one has left the member.
func (x *Index[S]) WouldOvertake(g *Group, topic uint64, since ticket.Time, to Receiver) bool {
	f := x.flows[topic]
	return f != nil && since > f.findLimit(g, since, to, receiving)
}

func (x *Index[S]) findDispatched(topic uint64, id ticket.ID) (f *flow[S], at int) {
	f = x.flows[topic]
	for i := 0; f != nil && i < len(f.dispatched); i++ {
		if f.dispatched[i].ID == id {
			return f, i
		}
	}
	return nil, 0
}

// Record adds a dispatched job, or changes its stage.
func (x *Index[S]) Record(topic uint64, d Dispatched) {
	f, at := x.findDispatched(topic, d.ID)
	if f != nil {
		f.dispatched[at] = d
	} else {
		f = x.openFlow(topic)
		f.dispatched = append(f.dispatched, d)
	}
	x.markChanged(f)
}

// RecordLeft sets the stage of a job to Left, and returns the job as it was. Forget has to follow. A job that has gone to another
// node also needs RecordDeparture.
func (x *Index[S]) RecordLeft(topic uint64, id ticket.ID) (Dispatched, bool) {
	f, at := x.findDispatched(topic, id)
	if f == nil {
		return Dispatched{}, false
	}
	before := f.dispatched[at]
	f.dispatched[at].Stage = Left
	x.markChanged(f)
	return before, true
}

// Forget removes a job, unless it has come back since RecordLeft.
func (x *Index[S]) Forget(topic uint64, id ticket.ID) {
	if f, at := x.findDispatched(topic, id); f != nil && f.dispatched[at].Stage == Left {
		copy(f.dispatched[1:], f.dispatched[:at]) // it is usually near the front
		f.dispatched = f.dispatched[1:]
		x.markChanged(f)
	}
}

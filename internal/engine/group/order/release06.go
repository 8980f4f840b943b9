package order

import (
	"slices"

	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/mqtt/ticket"
)

// Release 0.6 knows no grants. Its nodes keep a pin for each job that they have sent to another node, until that node reports the end
// of the job. This file does the same until the cluster is finalized. The release after 0.7 can delete it, with ../release06.go.
//
// A pin is recorded as a job in a queue of another node.

// PinNote is a question about a pin, or a report on one. Any note may be lost.
type PinNote struct {
	Peer          message.NodeID
	IsQuestion    bool
	Topic, Member uint64
	ID            ticket.ID
	// Time is that of the job in a question. A report has a later one if the job is finished, and 0 if it would have overtaken another.
	Time ticket.Time
}

type pins struct {
	// questions has the open questions by their topics. The arrival of a job counts as one.
	questions map[uint64][]PinNote
	notes     []PinNote
}

func (d *Dispatched) isPin(self message.NodeID) bool {
	return d.To.Node != self && (d.Stage == Queued || d.Stage == Inherited)
}

// hasJob reports whether a job that has been dispatched is unfinished, and is not in the queue of except.
func (x *Index[S]) hasJob(topic uint64, since ticket.Time, except Receiver) bool {
	f := x.flows[topic]
	if f == nil {
		return false
	}
	isWaiting := f.attempted.find(since, func(Ref[S]) bool { return true }) >= 0
	return isWaiting || slices.ContainsFunc(f.dispatched, func(d Dispatched) bool { return d.Since == since && d.Stage != Left && d.To != except })
}

func (x *Index[S]) answerQuestions(g *Group, topic uint64) {
	c := &x.pins
	if len(c.questions[topic]) == 0 || g.Horizon == 0 { // they ask again
		return
	}
	next := x.flows[topic].listQueued()
	c.questions[topic] = slices.DeleteFunc(c.questions[topic], func(n PinNote) bool {
		if next.take(n.Time) != nil || x.hasJob(topic, n.Time, Receiver{}) {
			return false
		}
		n.IsQuestion, n.Time = false, NoLimit
		c.notes = append(c.notes, n)
		return true
	})
	if len(c.questions[topic]) == 0 {
		delete(c.questions, topic)
	}
}

// queuedJobs saves a search for each question, because most jobs are still in the order of their arrival.
type queuedJobs []Dispatched

func (f *flow[S]) listQueued() queuedJobs {
	if f == nil {
		return nil
	}
	return f.dispatched
}

// take returns a queued job or nil. Later calls ignore that job and all before it.
func (q *queuedJobs) take(since ticket.Time) *Dispatched {
	for i := range *q {
		if d := &(*q)[i]; d.Since == since && d.Stage == Queued {
			*q = (*q)[i+1:]
			return d
		}
	}
	return nil
}

// Divert is WouldOvertake for the jobs of one dispatcher, to which it reports a positive result. n is the question about the job.
func (x *Index[S]) Divert(n PinNote, to Receiver) bool {
	next := x.flows[n.Topic].listQueued()
	wouldOvertake := slices.ContainsFunc(x.pins.questions[n.Topic], func(older PinNote) bool {
		if older.Peer != n.Peer || older.Time >= n.Time {
			return false
		}
		d := next.take(older.Time)
		return (d == nil || d.To != to) && x.hasJob(n.Topic, older.Time, to)
	})
	if wouldOvertake {
		n.IsQuestion, n.Time = false, 0
		x.pins.notes = append(x.pins.notes, n)
	}
	return wouldOvertake
}

// ReceivePinNote handles a note.
func (x *Index[S]) ReceivePinNote(self message.NodeID, n PinNote) {
	f, c := x.openFlow(n.Topic), &x.pins
	x.markChanged(f)
	switch {
	case n.IsQuestion:
		if c.questions == nil {
			c.questions = map[uint64][]PinNote{}
		}
		if !slices.Contains(c.questions[n.Topic], n) {
			c.questions[n.Topic] = append(c.questions[n.Topic], n)
		}
	case n.Time == 0:
		for i := range f.dispatched {
			if d := &f.dispatched[i]; d.isPin(self) && d.To.Member == n.Member {
				d.Stage = Inherited
			}
		}
	default:
		x.dropPins(f, self, func(d Dispatched) bool { return d.ID == n.ID && n.Time > d.Since })
	}
}

func (x *Index[S]) dropPins(f *flow[S], self message.NodeID, isDropped func(Dispatched) bool) {
	before := len(f.dispatched)
	f.dispatched = slices.DeleteFunc(f.dispatched, func(d Dispatched) bool { return d.isPin(self) && isDropped(d) })
	if len(f.dispatched) < before {
		x.markChanged(f)
	}
}

// DropPin ends the pin for a job that has come back to this node, so that pins never form a circle.
func (x *Index[S]) DropPin(self message.NodeID, topic uint64, since ticket.Time) {
	if f := x.flows[topic]; f != nil {
		x.dropPins(f, self, func(d Dispatched) bool { return d.Since == since })
	}
}

// CheckPins drops the pins that point to unreachable nodes, and asks about the others once their jobs have left the outboxes. It
// looks at up to limit topics. Their order is random, so each gets its turn.
func (x *Index[S]) CheckPins(self message.NodeID, limit int, isReachable func(message.NodeID) bool) {
	for topic, f := range x.flows {
		if limit == 0 {
			return
		}
		limit--
		x.dropPins(f, self, func(d Dispatched) bool { return !isReachable(d.To.Node) })
		for _, d := range f.dispatched {
			if d.Stage == Underway && isReachable(d.To.Node) { // a pin follows the entry of its job in the outbox
				break
			}
			if d.isPin(self) {
				x.pins.notes = append(x.pins.notes, PinNote{d.To.Node, true, topic, d.To.Member, d.ID, d.Since})
			}
		}
	}
}

// TakePinNotes returns the notes that have to be sent.
func (x *Index[S]) TakePinNotes() (notes []PinNote) {
	notes, x.pins.notes = x.pins.notes, nil
	return notes
}

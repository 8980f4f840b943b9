package msgstore

import (
	"slices"

	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/mqtt/ticket"
)

// Address says for whom an entry is meant.
type Address struct {
	// ClientID is set for an entry that waits in an outbox for one session.
	ClientID string
	Selector
	// Cluster is the cluster to which the sender belonged.
	Cluster message.ClusterID
}

// Selector distinguishes the receiver of an entry from a later one with the same name. It is stored as one number, so the reader has to
// know from the place of the entry how it was made:
//
//	place of the entry                          made by        read by
//	queue, or outbox for a durable session      SelectByStamp  Stamp
//	outbox for the clean sessions of a node     SelectByIndex  Index
//	outbox for the groups of a node             SelectByRun    Run
//
// A Probe is in an outbox for groups too, and has no run.
type Selector uint64

// SelectByStamp selects the session that has, or continues, the registration with a stamp.
func SelectByStamp(stamp uint64) Selector { return Selector(stamp) }

// SelectByIndex selects the clean sessions that had subscribed at an index of the Raft log.
func SelectByIndex(index uint64) Selector { return Selector(index) }

// SelectByRun selects a clean member, which ends with the process of its node.
func SelectByRun(run ticket.Run) Selector { return Selector(run) }

// Stamp reverses SelectByStamp.
func (s Selector) Stamp() uint64 { return uint64(s) }

// Index reverses SelectByIndex.
func (s Selector) Index() uint64 { return uint64(s) }

// Run reverses SelectByRun.
func (s Selector) Run() ticket.Run { return ticket.Run(s) }

// noRun is not the run of any process.
const noRun ticket.Run = 0

// IsProbe reports whether an entry in an outbox for groups is a Probe.
func (a Address) IsProbe() bool { return a.ClientID != "" && a.Run() == noRun }

// Probe is a job that goes from node to node, to find out whether its former member has received it.
type Probe struct{ e *Entry }

// BeginProbe turns a job whose member has ended into a probe that has been on one node.
func (e *Entry) BeginProbe(self message.NodeID) {
	e.To.Selector = SelectByRun(noRun)
	e.Job.DispatchID = e.Ticket.ID
	e.Job.Refusers = []uint64{uint64(self)}
}

// AsProbe gives access to the data of an entry for which BeginProbe was called.
func (e *Entry) AsProbe() Probe { return Probe{e} }

// Ticket returns the ticket with which the job was offered to its member.
func (p Probe) Ticket() ticket.ID { return p.e.Job.DispatchID }

// HasBeenOn reports whether the probe has been sent to a node, or has begun there.
func (p Probe) HasBeenOn(node message.NodeID) bool {
	return slices.Contains(p.e.Job.Refusers, uint64(node))
}

// AddNode records the next node of the probe.
func (p Probe) AddNode(node message.NodeID) {
	p.e.Job.Refusers = append(slices.Clip(p.e.Job.Refusers), uint64(node))
}

// End turns the probe into a job again.
func (p Probe) End() { p.e.Job.Refusers = nil }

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
// A Search is in an outbox for groups too, and has no run.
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

// IsSearch reports whether an entry in an outbox for groups is a Search.
func (a Address) IsSearch() bool { return a.ClientID != "" && a.Run() == noRun }

// Search is a job that goes from node to node, to find out whether its former member has received it.
type Search struct{ e *Entry }

// BeginSearch turns a job whose member has ended into a search that has been on one node.
func (e *Entry) BeginSearch(self message.NodeID) {
	e.To.Selector = SelectByRun(noRun)
	e.Job.DispatchID = e.Ticket.ID
	e.Job.Refusers = []uint64{uint64(self)}
}

// AsSearch gives access to the data of an entry for which BeginSearch was called.
func (e *Entry) AsSearch() Search { return Search{e} }

// Ticket returns the ticket with which the job was offered to its member.
func (s Search) Ticket() ticket.ID { return s.e.Job.DispatchID }

// HasBeenOn reports whether the search has been sent to a node, or has begun there.
func (s Search) HasBeenOn(node message.NodeID) bool {
	return slices.Contains(s.e.Job.Refusers, uint64(node))
}

// AddNode records the next node of the search.
func (s Search) AddNode(node message.NodeID) {
	s.e.Job.Refusers = append(slices.Clip(s.e.Job.Refusers), uint64(node))
}

// End turns the search into a job again.
func (s Search) End() { s.e.Job.Refusers = nil }

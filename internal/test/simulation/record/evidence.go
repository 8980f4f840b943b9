package record

import "slices"

// Effect is a way in which a fault or an operator's action can harm messages.
type Effect string

// The effects. A planned stop has none.
const (
	Down         Effect = "down"          // the nodes end without handing their work over
	Cut          Effect = "cut"           // data between the nodes and their peers is blocked, delayed or torn
	OneWay       Effect = "one way"       // during a cut, the connections that one side opens still work
	BadDisk      Effect = "bad disk"      // reads or writes may fail
	ClockStep    Effect = "clock step"    // the wall clock jumps
	Removed      Effect = "removed"       // the nodes cease to be members without handing their sessions over
	DiskLost     Effect = "disk lost"     // the nodes return with empty disks
	MetadataLost Effect = "metadata lost" // changes that only these nodes had are lost
	Wiped        Effect = "wiped"         // all metadata is deleted
)

// PlannedStop is the Kind of a restart for which the operator waited until it was safe.
const PlannedStop = "restart"

// PowerCut is the Kind of the fault that each node has when all lose their power, and start in any order.
const PowerCut = "power-cut"

// Fault is a fault or an operator's action, as it really happened.
type Fault struct {
	Interval
	Kind, Detail string
	Effects      []Effect
	// Nodes are affected directly. Peers are the hosts at the other end of a cut; "client" stands for all clients.
	Nodes, Peers []string
}

// Has reports whether the fault has one of the effects.
func (f Fault) Has(effects ...Effect) bool {
	return slices.ContainsFunc(effects, func(e Effect) bool { return slices.Contains(f.Effects, e) })
}

// Evidence is observed in the brokers and on their disks. Each list is in the order of time.
type Evidence struct {
	// Releases are the times at which delayed messages have left a segment. They have no client.
	Releases   []Entry
	Entries    []Entry
	Merges     []Merge
	Dispatches []Dispatch `json:"Loans"` // the name in older histories
	Returns    []Entry    // of jobs, from a member to a partition
	Ends       []Entry    // of jobs that a member had, with their counts
	Moves      []Move
	Refusals   []Entry // of QoS 0 messages for a group, which then go to another member
	Drops      []Drop
	Placements []Placement
	Outages    []Outage
	Holdings   []Holding
	Waits      []Wait
	// Starts are the times at which processes began to talk to other nodes, which is before the end of their faults.
	Starts []Moment
	// CatchUps are the times at which the second copy of a serving node became current.
	CatchUps []Moment
}

// Moment is a time at which something has happened on a node.
type Moment struct {
	At   Time
	Node string
}

// Entry says that a message has entered the queue of a client, directly or from an outbox.
type Entry struct {
	At                    Time
	Node, Client, Payload string
}

// Merge says that a message has come from another version of its queue. With IsWaiting, it is withheld until such a version arrives.
type Merge struct {
	Entry
	IsWaiting bool
}

// Move says that a waiting job has entered a segment on Node from another one, as it does when its retry is due.
type Move struct {
	Moment
	Group, Payload string
}

// Wait is a time in which the queue of a client on Node delayed its messages, because Awaited may have had older ones.
type Wait struct {
	Interval
	Node, Client, Awaited string
}

// Group has the declaration of a shared group, and its figures at the end, summed over all nodes.
type Group struct {
	IsDeclared, DropsJobs bool
	// BuriesUnconfirmed stands for unconfirmed=dead.
	BuriesUnconfirmed bool
	// Policy replaces shared_subscription_policy, unless it is empty.
	Policy string

	Accepted, Waiting, Retrying, InFlight, Completed, Dead, Dropped, Moved int
}

// DeadLetter is a job that a group has given up. Client is the member that had it last.
type DeadLetter struct{ Group, Client, Payload, Reason string }

// Dispatch says that the partition on Dispatcher has dispatched a job to a member on Node.
type Dispatch struct {
	At                    Time
	Dispatcher            string `json:"Lender"` // the name in older histories
	Node, Client, Payload string
}

// Drop is a loss that a node has counted. Client and Payload are empty if the node did not name them.
type Drop struct {
	At                            Time
	Node, Reason, Client, Payload string
}

// Placement says where the messages of a durable session are, in the metadata of one node from some time on.
type Placement struct {
	At                    Time
	SeenBy, Client, Owner string
	// Sources are the former owners that may still have messages.
	Sources []string
	// Forgotten changes when the cluster decides to tell the client to discard its messages in flight.
	Forgotten uint64
}

// Lack is something that a running node is without.
type Lack string

// The kinds of outages.
const (
	NoLink   Lack = "no link"         // to the running member Peer
	NoQuorum Lack = "no quorum"       // or changes made without one are not merged yet
	NoLease  Lack = "no lease"        // so the leader does not wait for it
	NoCopy   Lack = "no current copy" // of its message store
	Aside    Lack = "stepped aside"   // from Peer, which is a node or the clients
	NoDisk   Lack = "disk errors"     // an operation has failed, or the message store has not recovered from that
)

// Outage is a time in which a running node lacked something.
type Outage struct {
	Interval
	Lack       Lack
	Node, Peer string
}

// Holding is a time in which the metadata of some node named Holder for the second copy of Node.
type Holding struct {
	Interval
	Node, Holder string
}

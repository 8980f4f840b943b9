package message

import (
	"errors"
	"strings"
)

// The client ids of the broker's own clients begin with these prefixes. No other client can use such an id.
const (
	// BridgePrefix is for the sessions that bridges have at this broker.
	BridgePrefix = "$bridge/"
	// WorkerPrefix is for the built-in members of shared groups, and is a part of the next two prefixes.
	WorkerPrefix = "$worker/"
	// ProducerPrefix is for the callers of ProduceJobs.
	ProducerPrefix = WorkerPrefix + "producer/"
	// InlinePrefix is for the subscriptions of a program that embeds the broker. The name of its node follows.
	InlinePrefix = WorkerPrefix + "inline/"
)

// InlineKept follows the name of the node in the client id of a session that keeps the messages of a subscription which the program
// has not made yet. A number, a slash and the filter follow.
const InlineKept = "kept/"

// InlineFailed follows the name of the node in the client id of the session that keeps the messages whose handler has panicked.
const InlineFailed = "failed"

// Trait is a way in which the session of a built-in client differs from others. The engine and the cluster ask for a trait, and not
// for the kind of client. Traits follow from the client id, so every node knows them, also while the client is offline. The traits of
// a connection are in session.Traits.
//
// The metadata's state machine reads BuiltIn and Configured. Giving them to other ids therefore needs a new feature level.
type Trait uint8

const (
	// BuiltIn marks every session of the broker itself. It counts against no quota, cannot be imported, and its connects are not announced.
	BuiltIn Trait = 1 << iota
	// Configured means that the configuration creates the session, and decides about its subscriptions and the limits of its queue. No
	// permissions apply to it, and a restore only adds messages to it.
	Configured
	// Relays means that the client passes messages on for others. It cannot tell their publisher about a refusal, and it
	// receives each message at the QoS of its subscription.
	Relays
	// KeepsRefused lets the client refuse a message with the code queue.SetAside. The message then stays in the queue.
	KeepsRefused
	// ReportsResults means that the client ends each job with an explicit result instead of an MQTT acknowledgement. It gets all jobs
	// at QoS 1 and with the number of their attempt, chooses its own concurrency, and keeps its connection when a job times out.
	ReportsResults

	bridgeTraits = BuiltIn | Configured | Relays | KeepsRefused
	workerTraits = BuiltIn | ReportsResults
)

// Has reports whether the session has a trait. The compiler inlines it, so for a constant trait only the comparison of the prefix remains.
func (s SessionID) Has(t Trait) bool {
	hasAsBridge := t&bridgeTraits != 0 && s.IsBridge()
	return hasAsBridge || t&workerTraits != 0 && s.IsWorker()
}

// IsBridge reports whether the session belongs to a bridge of this cluster.
func (s SessionID) IsBridge() bool { return strings.HasPrefix(s.ClientID, BridgePrefix) }

// IsWorker reports whether the client id begins with WorkerPrefix.
func (s SessionID) IsWorker() bool { return strings.HasPrefix(s.ClientID, WorkerPrefix) }

// IsProducer reports whether the session belongs to a caller of ProduceJobs.
func (s SessionID) IsProducer() bool { return strings.HasPrefix(s.ClientID, ProducerPrefix) }

// Errors of CheckReserved.
var (
	ErrBridgeID = errors.New("client ids that begin with " + BridgePrefix + " are reserved for bridges")
	errWorkerID = errors.New("client ids that begin with " + WorkerPrefix + " are reserved for sinks and mqadmin group work")
)

// CheckReserved returns an error if only a built-in client may use the client id.
func (s SessionID) CheckReserved() error {
	switch {
	case s.IsBridge():
		return ErrBridgeID
	case s.IsWorker():
		return errWorkerID
	}
	return nil
}

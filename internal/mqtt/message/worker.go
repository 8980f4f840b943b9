package message

import "strings"

// WorkerPrefix begins the client ids of the built-in members of shared groups. Clients cannot use such ids.
const WorkerPrefix = "$worker/"

// IsWorker reports whether the session belongs to a built-in member of a shared group.
func (s SessionID) IsWorker() bool { return strings.HasPrefix(s.ClientID, WorkerPrefix) }

// ProducerPrefix begins the client ids of the callers of ProduceJobs.
const ProducerPrefix = WorkerPrefix + "producer/"

// IsProducer reports whether the session belongs to such a caller.
func (s SessionID) IsProducer() bool { return strings.HasPrefix(s.ClientID, ProducerPrefix) }

// InlinePrefix begins the client ids of the subscriptions of a program that embeds the broker. The name of its node follows.
const InlinePrefix = WorkerPrefix + "inline/"

// InlineKept follows the name of the node in the client id of a session that keeps the messages of a subscription which the program
// has not made yet. A number, a slash and the filter follow.
const InlineKept = "kept/"

package record

import "time"

// Client is the part of the history that all kinds of clients have.
type Client struct {
	ID          string
	Version     byte
	Durable     bool
	Connections []Connection
	Denials     []Denial
	// Expiry is set if the durable session is meant to expire during the run.
	Expiry time.Duration
}

// Connection lasts from CONNECT until the client closes it or notices its end.
type Connection struct {
	Interval
	Node string
	// Accepted is the time of a positive CONNACK, and Subscribed that of a positive SUBACK.
	Accepted, Subscribed Time
	// Reset is set if CONNACK reported no session, although the client had a durable one.
	Reset bool
	// ClosedByClient is set if the client ended or abandoned the connection.
	ClosedByClient bool
	// IsAbandoned is set if the client has left it open, so that it looks like a hung client to the broker.
	IsAbandoned bool
}

// Publisher is a client with its messages, in the order of their publication.
type Publisher struct {
	Client
	Messages []*Message
}

// Message is identified by its payload.
type Message struct {
	Topic, Payload string
	QoS            byte
	Retain         bool
	PacketID       uint16
	// Lifetime is the message expiry interval, or 0 for none.
	Lifetime time.Duration
	// Delay is the time for which the broker has to keep a delayed message.
	Delay time.Duration
	// Attempts has one element for each PUBLISH packet. Only the last one can have been answered.
	Attempts []Attempt
	// Acknowledged is the time of a positive PUBACK or PUBREC. At Completed the packet identifier became free.
	Acknowledged, Completed Time
}

// Attempt is one PUBLISH packet of a publisher.
type Attempt struct {
	At   Time
	Node string
	// Connection is an index into the client's Connections.
	Connection int
}

// First returns the first attempt.
func (m *Message) First() Attempt { return m.Attempts[0] }

// Last returns the last attempt.
func (m *Message) Last() Attempt { return m.Attempts[len(m.Attempts)-1] }

// Subscriber is a client with the messages that reached it.
type Subscriber struct {
	Client
	// Topics are those of the publishers that its filter matches.
	Topics []string
	// Group is empty unless the subscription is shared.
	Group        string
	QoS          byte
	WatchesWills bool
	// Work is the time that the client needs for each message.
	Work     time.Duration
	Receipts []Receipt
}

// Receipt is one exchange in which a subscriber received a message. A QoS 2 PUBLISH that is repeated with the same
// packet identifier before its PUBREL belongs to the same exchange.
type Receipt struct {
	Payload  string
	QoS      byte
	PacketID uint16
	// Dup, At, Node and Connection are those of the first PUBLISH. Connection is an index into the client's Connections.
	Dup        bool
	At         Time
	Node       string
	Connection int
	// Completed is when the client sent PUBACK or PUBCOMP.
	Completed Time
	// Position counts the messages that the client has passed to its application. It is 0 if this one was not passed on.
	Position int
	// HasFailed is set if the application failed on the job. The client asks for a retry before it acknowledges such a job.
	HasFailed bool
	// Unreleased is set while the client waits for PUBREL.
	Unreleased bool
	// CollidesWith is the payload of another message that had the same packet identifier at the same time.
	CollidesWith string
}

// Fate is how the connection of a device ends, unless its node ends it first.
type Fate string

// The fates of devices.
const (
	Disconnects Fate = "sends DISCONNECT"
	Vanishes    Fate = "drops its connection for good"
	Returns     Fate = "drops its connection and returns"
	TakesOver   Fate = "returns while its connection is open"
)

// Device connects once with a retained will. If it returns, it has no will and retains another payload.
type Device struct {
	Client
	Topic, Will string
	Delay       time.Duration
	Fate        Fate
	// Node, Accepted and Refused describe the first connection. Without a CONNACK, neither flag is set.
	Node              string
	Accepted, Refused bool
	// Began and Ended limit the first connection as the device saw it. Returning is the time of the next CONNECT, and
	// Returned that of the next positive CONNACK.
	Began, Ended, Returning, Returned Time
	// Online is set if the message that replaces the will was acknowledged.
	Online bool
}

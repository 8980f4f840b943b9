// Package loadgen sends numbered messages through any MQTT broker, and checks that they arrive. It is the load generator of
// "mqadmin bench" and of the benchmarks. It often shares a machine with the broker, so its clients read and write many packets
// at a time, without allocations.
package loadgen

import (
	"fmt"
	"time"
)

// Shape assigns publishers to subscribers.
type Shape string

// The shapes.
const (
	// Pair sends the messages of publisher i to subscriber i.
	Pair Shape = "pair"
	// All sends every message to every subscriber.
	All Shape = "all"
	// Shared sends each message to one member of a shared group.
	Shared Shape = "shared"
)

// Endpoint is the listener of a broker.
type Endpoint struct {
	Address string // host:port
	HasTLS  bool
}

// Config describes a Flow.
type Config struct {
	// PublishAt and SubscribeAt are the listeners over which the clients are spread.
	PublishAt, SubscribeAt []Endpoint
	// Login has the settings that all clients share, such as the protocol version and the user.
	Login Login
	// Name begins the client IDs, and is the name of the shared group. Topic begins the topics.
	Name, Topic string

	Shape                                 Shape
	QoS                                   byte
	Publishers, Subscribers               int
	DurablePublishers, DurableSubscribers bool
	// PayloadBytes is at least MinPayload.
	PayloadBytes int
	// JobTime is how long a subscriber works on a message before it acknowledges it.
	JobTime time.Duration

	// Count and Duration end the publishing, unless they are 0.
	Count    int64
	Duration time.Duration
	// Rate is the number of messages a second of all publishers together. With 0, each writes half a Window whenever it can.
	Rate int
	// Window limits the unacknowledged messages of a publisher, and Backlog those that have not arrived yet.
	Window, Backlog int

	// ToleratesFaults makes clients reconnect to the next endpoint, and count refused and repeated messages. Without it, each of
	// these faults ends the flow. It needs the shape Shared.
	ToleratesFaults bool
	// OnDisconnect is called when a client tolerates the loss of a connection, which it began to open at the given time. It may be nil.
	OnDisconnect func(client, address string, since time.Time, cause error)
	// Patience is how long the flow may go without any progress.
	Patience time.Duration

	// TimesFromWrite makes a latency begin when the message is written, instead of the time that Rate planned for it.
	TimesFromWrite bool
	// TimesToSocket makes a latency end when the message reaches the socket, before it is read. It needs Linux and plain TCP.
	TimesToSocket bool
}

// countCopies returns how often each message is delivered.
func (c *Config) countCopies() int64 {
	if c.Shape == All {
		return int64(c.Subscribers)
	}
	return 1
}

func (c *Config) formatTopic(publisher int) string { return fmt.Sprintf("%s/%d", c.Topic, publisher) }

func (c *Config) formatFilter(subscriber int) string {
	switch c.Shape {
	case Shared:
		return "$share/" + c.Name + "/" + c.Topic + "/+"
	case All:
		return c.Topic + "/+"
	default:
		return c.formatTopic(subscriber)
	}
}

// chooseBufferSize returns the size of a client's read buffer. Thousands of clients get small ones.
func (c *Config) chooseBufferSize() int {
	if c.Subscribers >= 1000 {
		return 1 << 10
	}
	return min(max(32<<10, 16*c.PayloadBytes), 256<<10)
}

// planTime returns the time after the start at which Rate sends the nth message of the flow. The first has the number 0.
func (c *Config) planTime(n int64) time.Duration {
	return time.Duration(float64(n) / float64(c.Rate) * float64(time.Second))
}

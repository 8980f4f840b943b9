// Package budget keeps a node within one memory budget.
//
// Memory that cannot be freed on demand is counted in a Pool before it grows. Everything else is measured: Watch reads
// the size of the heap after each garbage collection, because queues share messages, and their sizes do not add up.
// Large input that can be refused takes a Reservation before it is processed.
package budget

import "sync/atomic"

// Pressure says how close a node is to its budget. The values are those of a metric.
type Pressure int32

// The levels of pressure.
const (
	// Normal means that there is enough memory.
	Normal Pressure = iota
	// High is only a warning.
	High
	// Shedding means that the largest queues have to free memory.
	Shedding
	// Exhausted means that shedding was not enough, so the node refuses work that needs more memory.
	Exhausted
)

// Budget is the memory that a node may use. Its methods may be called from any goroutine.
type Budget struct {
	// Windows counts messages that are in flight to clients.
	Windows Pool
	// Incoming counts partly received packets, and messages that are not acknowledged to their publishers yet.
	Incoming Pool
	// Segments counts the waiting jobs of shared groups that are in memory, and Outboxes the entries for other nodes.
	Segments, Outboxes Pool
	// TopicIndexes counts the indexes of all groups with the policy by_topic.
	TopicIndexes Pool

	bytes    atomic.Int64
	used     atomic.Int64
	pressure atomic.Int32
	reserved reservations
	// endStart undoes LimitStart. It is nil without a call of it.
	endStart func()
}

// Unlimited is a budget that no node reaches.
const Unlimited = 1 << 55

// New returns a Budget of the given size.
func New(bytes int64) *Budget {
	b := &Budget{}
	b.Resize(bytes)
	return b
}

// Resize changes the size of the budget and of all its shares. Watch applies it with its next measurement. Only one goroutine
// at a time may call it.
func (b *Budget) Resize(bytes int64) {
	bytes = min(bytes, Unlimited)
	b.bytes.Store(bytes)
	b.Windows.limit.Store(bytes / 8)
	b.Incoming.limit.Store(b.BufferBytes())
	b.Segments.limit.Store(bytes / 16)
	b.Outboxes.limit.Store(bytes / 16)
	b.TopicIndexes.limit.Store(bytes / 16)
}

// Bytes returns the size of the budget.
func (b *Budget) Bytes() int64 { return b.bytes.Load() }

func (b *Budget) shareOf(percent int64) int64 { return b.Bytes() * percent / 100 }

// BufferBytes returns the share of one buffer on the path of a message.
func (b *Budget) BufferBytes() int64 { return b.Bytes() / 32 }

// LinkBytes returns the share of the buffer for another node. A full link refuses messages, so it has room for all of
// Incoming and the largest packet, and publishers are slowed down first.
func (b *Budget) LinkBytes() int64 { return b.Bytes() / 8 }

// RetainedBytes returns the share of retained messages. Without a quorum, the journal holds up to twice as much again.
func (b *Budget) RetainedBytes() int64 { return b.Bytes() / 8 }

// SessionBytes returns the share of durable sessions. A node that catches up briefly has two versions of their metadata.
func (b *Budget) SessionBytes() int64 { return b.Bytes() / 4 }

// ParkedBytes returns the share of the messages of producers and of MQTT 3 clients that wait for a full destination.
func (b *Budget) ParkedBytes() int64 { return b.Bytes() / 16 }

// MaxPacket returns the size of the largest packet. A message is copied several times on its way to two disks.
func (b *Budget) MaxPacket() int64 { return b.Bytes() / 16 }

// Used returns the memory that was in use at the last measurement.
func (b *Budget) Used() int64 { return b.used.Load() }

// Pressure returns the result of the last measurement.
func (b *Budget) Pressure() Pressure { return Pressure(b.pressure.Load()) }

// Pool counts the bytes of one share of the budget. It refuses nothing, because each user needs a minimum to make progress.
type Pool struct {
	limit atomic.Int64
	used  atomic.Int64
}

// Add counts n bytes, or releases them if n is negative.
func (p *Pool) Add(n int) { p.used.Add(int64(n)) }

// Used returns the counted bytes.
func (p *Pool) Used() int64 { return p.used.Load() }

// Limit returns the size of the share.
func (p *Pool) Limit() int64 { return p.limit.Load() }

// IsFull reports whether the share is used up.
func (p *Pool) IsFull() bool { return p.used.Load() >= p.Limit() }

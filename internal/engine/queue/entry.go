package queue

import (
	"github.com/mqadmin/mqadmin/internal/base/monotonic"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/mqtt/ticket"
	"github.com/mqadmin/mqadmin/internal/storage/msgstore"
)

// entry is one message in the memory of one queue. Many queues can refer to the same Message, but each has its own entry with the state
// of its delivery.
//
// An entry fits into one cache line, because with many subscribers it is usually in the cache of another processor. Fields that few
// messages need belong in entryOrigin.
type entry struct {
	msg *message.Message
	// entryOrigin is never nil while the entry is in a queue. It may be shared with other entries, unless the entry is a job or has a
	// ticket.
	*entryOrigin

	next *entry // links unused entries; see entryPool
	// seq is the sequence number in the store, which follows from the ticket; see ledger. It is 0 for a message that is only in memory.
	seq uint64
	// order is the position among the messages in flight. PUBREC renews it, so that the PUBRELs keep the order of the PUBRECs.
	order uint64
	// sentAt is the time at which its last packet was sent, including repetitions and PUBREL. It is 0 while a packet is queued.
	sentAt monotonic.Instant
	// size is msg.Size(). The copy saves a read of memory that another processor may have in its cache.
	size int32
	// queued is at least the number of its packets in inflight.toSend and turns.parked. The entry must not be reused while it is above 0.
	queued uint32
	// pid is the packet identifier, or 0 if the entry has none yet. Every entry in the window has one.
	pid uint16

	qos    byte
	state  entryState
	retain bool
	// ready is false while the next packet waits for the disk. In a stored queue, a QoS 2 PUBLISH waits until its packet identifier is
	// durable, and a PUBREL until the PUBREC is. Otherwise the broker could send the message again after a crash, and the client would take
	// it for a new one. Queue.onDurable sets it.
	ready bool
	// sentHere says that the entry counts against the window of the present connection: its PUBLISH was written there, or the client has
	// answered it with PUBREC before. A former connection may have sent it although sentHere is false; see state.
	sentHere bool

	owned bool // see Delivery.Owned
}

// entryState is the progress of a message towards the client. The code compares states, so their order matters:
//
//	unsent ─▶ (preassigned) ─▶ sent ─┬─ PUBACK ──────────────────────┬▶ removed
//	                                 └─ PUBREC ─▶ received ─ PUBCOMP ┘
//
// The store knows only three states, and saves the packet identifier before the PUBLISH is sent. An entry that is read with an
// identifier therefore counts as sent.
type entryState byte

const (
	// entryUnsent: the message is in the backlog, or in the window and was not sent yet.
	entryUnsent entryState = iota
	// entryPreassigned is entryUnsent for a message that has its packet identifier while it still counts
	// as waiting.
	entryPreassigned
	// entrySent: PUBLISH was written to the client, perhaps by a former connection. After a restart, it may not have been.
	entrySent
	// entryReceived: the client has sent PUBREC.
	entryReceived
	// entryRemoved: the message was acknowledged, dropped or moved, or has returned to the disk.
	entryRemoved
)

// entryOrigin has the fields of an entry that most messages for clean sessions do not need. Those messages all share plainOrigin.
type entryOrigin struct {
	ids           []uint32 // subscription identifiers
	group, filter string   // the shared subscription
	// ticket identifies the entry in every store. It is zero for most messages that are only in memory.
	ticket ticket.Ticket
	// job is zero unless a group has dispatched the message; see isJob.
	job msgstore.Job

	stamp   uint64 // see Delivery.Stamp; 0 if it is not known
	attempt        // only for a job
}

func (o *entryOrigin) isJob() bool { return o.job.Since != 0 }

// plainOrigin is that of all messages without identifiers and shared subscription. It never changes.
var plainOrigin entryOrigin

// originFor returns the origin of a delivery. Consecutive QoS 0 messages of a shared group use the same one.
func (c *contents) originFor(d *Delivery) *entryOrigin {
	switch {
	case d.isJob() && d.Clean:
		o := originPool.Get().(*entryOrigin)
		o.attempt = attempt{}
		return o.copyFrom(d)
	case d.SubscriptionIDs != nil || !d.Ticket.IsZero() || d.isJob():
		return new(entryOrigin).copyFrom(d)
	case d.Group == "":
		return &plainOrigin
	}
	if o := c.groupOrigin; o == nil || o.group != d.Group || o.filter != d.Filter {
		c.groupOrigin = &entryOrigin{group: d.Group, filter: d.Filter}
	}
	return c.groupOrigin
}

// copyFrom sets all fields except attempt, and returns o.
func (o *entryOrigin) copyFrom(d *Delivery) *entryOrigin {
	o.ids, o.ticket = d.SubscriptionIDs, d.Ticket
	o.group, o.filter = d.Group, d.Filter
	o.job = d.Job
	o.stamp = d.Stamp
	return o
}

func (e *entry) asStored() Stored { return Stored{Seq: e.seq, Entry: e.record(), Message: e.msg} }

// record returns the store's form of the entry.
func (e *entry) record() (r msgstore.Entry) {
	e.fillRecord(&r)
	return r
}

// fillRecord is record in place, because the result is large. r is empty.
func (e *entry) fillRecord(r *msgstore.Entry) {
	r.QoS, r.Retain = e.qos, e.retain
	r.PacketID, r.SubscriptionIDs = e.pid, e.ids
	r.Group, r.Filter = e.group, e.filter
	r.Ticket, r.To.Selector = e.ticket, msgstore.SelectByStamp(e.stamp)
	r.Job = e.job
	switch {
	case e.state == entryReceived:
		r.State, r.Order = msgstore.Released, e.order
	case e.pid != 0:
		r.State, r.Order = msgstore.Sent, e.order
	}
}

// entryOf returns the entry of a stored message. If it may have been sent before, it is sent
// with DUP [MQTT-3.3.1-1].
func entryOf(s Stored) *entry {
	e := &entry{
		msg: s.Message, size: int32(s.Message.Size()), seq: s.Seq, ready: true,
		qos: s.Entry.QoS, retain: s.Entry.Retain, pid: s.Entry.PacketID, order: s.Entry.Order,
	}
	switch s.Entry.State {
	case msgstore.Queued:
	case msgstore.Sent:
		e.state = entrySent
	case msgstore.Released:
		e.state = entryReceived
	}
	e.entryOrigin = &entryOrigin{s.Entry.SubscriptionIDs, s.Entry.Group, s.Entry.Filter, s.Entry.Ticket, s.Entry.Job, s.Entry.To.Stamp(), attempt{}}
	return e
}

// DeliveryOf returns the delivery of an entry, without its ticket.
func DeliveryOf(m *message.Message, e *msgstore.Entry) (d Delivery) {
	d.SetEntry(m, e)
	return d
}

// SetEntry is DeliveryOf in place, because the result is large.
func (d *Delivery) SetEntry(m *message.Message, e *msgstore.Entry) {
	d.Message, d.SubscriptionIDs = m, e.SubscriptionIDs
	d.QoS, d.Retain = e.QoS, e.Retain
	d.Group, d.Filter = e.Group, e.Filter
	d.Stamp, d.IsOfferInDoubt = e.To.Stamp(), e.InDoubt
	d.Job = e.Job
}

package queue

import (
	"sync"

	"github.com/mqadmin/mqadmin/internal/base/fifo"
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

// entryList is a fifo of entries that also knows their size. Change it only through the methods of this type, because those of the
// embedded queue would not update the sums.
type entryList struct {
	fifo.Queue[*entry]
	bytes   int
	withQoS tally // of the entries with a QoS above 0
}

func (l *entryList) Push(e *entry) {
	l.bytes += int(e.size)
	if e.qos > 0 {
		l.withQoS.add(e)
	}
	l.Queue.Push(e)
}

func (l *entryList) PopFront() *entry { return l.subtractSize(l.Queue.PopFront()) }

func (l *entryList) PopBack() *entry { return l.subtractSize(l.Queue.PopBack()) }

func (l *entryList) subtractSize(e *entry) *entry {
	l.bytes -= int(e.size)
	if e.qos > 0 {
		l.withQoS.subtract(e)
	}
	return e
}

func (l *entryList) Clear() { *l = entryList{} }

func (l *entryList) Filter(ok func(*entry) bool) {
	l.Queue.Filter(func(e *entry) bool {
		if ok(e) {
			return true
		}
		l.subtractSize(e)
		return false
	})
}

// entryPool has the entries of clean sessions. Most are used for an instant only, and would be the only garbage of
// their messages. Each value is a list, linked by entry.next, so a burst of messages needs the pool only once.
var entryPool = sync.Pool{New: func() any { return new(entry) }}

// originPool has the origins of the jobs that clean sessions have finished. A job never shares its origin.
var originPool = sync.Pool{New: func() any { return new(entryOrigin) }}

// spareEntries are the unused entries that a queue keeps until its next Pull, so that a burst of messages needs entryPool only once. The
// two lists are never joined, so no list grows beyond the number of messages that one queue completes between two Pulls. Guarded by
// Queue.mu.
type spareEntries struct {
	taken *entry // the rest of a list from the pool
	// freed has the entries that the queue has finished since its last Pull.
	freed *entry
}

// release returns the entries to the pool.
func (s *spareEntries) release() {
	if s.taken != nil {
		entryPool.Put(s.taken)
	}
	if s.freed != nil {
		entryPool.Put(s.freed)
	}
	*s = spareEntries{}
}

// newEntry returns an empty entry. The caller has locked q.mu.
func (q *Queue) newEntry() *entry {
	if q.stored {
		return new(entry)
	}
	e := q.spare.taken
	if e == nil {
		e = entryPool.Get().(*entry)
	}
	q.spare.taken, e.next = e.next, nil
	return e
}

// freeEntry makes e available for another message, after the client has received its present one. An entry is left to the garbage
// collector if a callback of the store or inflight.toSend may still refer to it. The caller has locked q.mu.
func (q *Queue) freeEntry(e *entry) {
	if !q.stored && e.queued == 0 {
		if e.isJob() {
			originPool.Put(e.entryOrigin)
		}
		*e = entry{}
		e.next, q.spare.freed = q.spare.freed, e
	}
}

// idTable finds messages by packet identifier. It is a hash table with linear probing. The identifiers
// of a client follow each other, so nearly every search ends at its first slot, and takes a fifth of
// the time that a map needs. The zero value is ready to use.
type idTable[T any] struct {
	slots     []idSlot[T] // their number is a power of two; at most half of them are used
	count     int32
	displaced int32 // number of messages that are not in their first slot
}

// idSlot is empty without a message.
type idSlot[T any] struct {
	message *T
	pid     uint16
}

// minSlots is the initial number of slots.
const minSlots = 4

// burstSlots is the number of slots that a table keeps when it becomes empty.
const burstSlots = 256

func (t *idTable[T]) len() int { return int(t.count) }

// find returns the message with a packet identifier, or nil.
func (t *idTable[T]) find(pid uint16) *T {
	if t.count == 0 {
		return nil
	}
	return t.slots[t.slotOf(pid)].message
}

// firstSlot returns the slot at which the search for a packet identifier begins.
func (t *idTable[T]) firstSlot(pid uint16) int { return int(pid) & (len(t.slots) - 1) }

// slotOf returns the slot of a packet identifier, which is empty if the table does not have it.
func (t *idTable[T]) slotOf(pid uint16) int {
	i := t.firstSlot(pid)
	for t.slots[i].message != nil && t.slots[i].pid != pid {
		i = (i + 1) & (len(t.slots) - 1)
	}
	return i
}

// set adds a message, and replaces one with the same packet identifier.
func (t *idTable[T]) set(pid uint16, message *T) {
	if 2*t.len() >= len(t.slots) {
		old := t.slots
		*t = idTable[T]{slots: make([]idSlot[T], max(minSlots, 2*len(old)))}
		for _, s := range old {
			if s.message != nil {
				t.put(s)
			}
		}
	}
	t.put(idSlot[T]{message, pid})
}

func (t *idTable[T]) put(s idSlot[T]) {
	i := t.slotOf(s.pid)
	if t.slots[i].message == nil {
		t.count++
		if i != t.firstSlot(s.pid) {
			t.displaced++
		}
	}
	t.slots[i] = s
}

// remove removes the message with a packet identifier. It has no effect if there is none.
func (t *idTable[T]) remove(pid uint16) {
	if t.count == 0 {
		return
	}
	i := t.slotOf(pid)
	if t.slots[i].message == nil {
		return
	}
	t.slots[i] = idSlot[T]{}
	if i != t.firstSlot(pid) {
		t.displaced--
	}
	t.count--
	if t.count == 0 && len(t.slots) > burstSlots {
		t.slots = nil
	}
	if t.displaced > 0 {
		t.closeGap(i)
	}
}

// closeGap moves displaced messages towards their first slots, as a search ends at an empty one.
func (t *idTable[T]) closeGap(empty int) {
	mask := len(t.slots) - 1
	for i := (empty + 1) & mask; t.slots[i].message != nil; i = (i + 1) & mask {
		first := t.firstSlot(t.slots[i].pid)
		if (i-first)&mask < (i-empty)&mask {
			continue // its search does not pass the gap
		}
		if empty == first {
			t.displaced--
		}
		t.slots[empty], t.slots[i] = t.slots[i], idSlot[T]{}
		empty = i
	}
}

// trim releases the memory of an empty table.
func (t *idTable[T]) trim() {
	if t.count == 0 && len(t.slots) > minSlots {
		t.slots = nil
	}
}

// all returns the messages in no particular order.
func (t *idTable[T]) all() []*T {
	list := make([]*T, 0, t.count)
	for _, s := range t.slots {
		if s.message != nil {
			list = append(list, s.message)
		}
	}
	return list
}

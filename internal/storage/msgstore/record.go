package msgstore

import (
	"encoding/binary"
	"fmt"

	"github.com/mqadmin/mqadmin/internal/base/fields"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/mqtt/ticket"
	"github.com/mqadmin/mqadmin/internal/storage/storedjob"
)

// Format bytes of the records. Other formats are refused. Queue records and headers that have a position use the
// following number.
const (
	formatRecord       = 2
	formatHeader       = 1
	formatInbound      = 2
	formatSubscription = 1
)

// Bits of the flags byte of a record.
const (
	recordQoS    = 0x03
	recordRetain = 0x04
	recordShared = 0x08
	recordPacket = 0x10
	recordSubs   = 0x20
	recordGroup  = 0x40
	recordOrder  = 0x80
)

// record is the value under a queue key: the entry, and either the message
// itself or the id and size of a shared one.
type record struct {
	entry    Entry
	shared   bool
	id       message.ID // of the shared message
	size     int        // encoded size of the message
	body     []byte     // the encoded message, if not shared
	position Position   // see Stored.Position
}

// appendBinary appends the format, the position, the entry and the message.
func (r *record) appendBinary(b []byte) []byte {
	b = appendFormat(b, formatRecord, r.position)
	flagsAt := len(b)
	return r.appendMessage(r.entry.appendBinary(b), flagsAt)
}

// appendBinary appends flags, state, and then the fields that the flags announce.
func (e *Entry) appendBinary(b []byte) []byte {
	flags := e.QoS & recordQoS
	set := func(on bool, bit byte) {
		if on {
			flags |= bit
		}
	}
	set(e.Retain, recordRetain)
	set(e.PacketID != 0, recordPacket)
	set(len(e.SubscriptionIDs) > 0, recordSubs)
	set(e.Group != "" || e.Filter != "", recordGroup)
	set(e.Order != 0, recordOrder)
	b = e.appendState(append(b, flags))
	if e.PacketID != 0 {
		b = binary.BigEndian.AppendUint16(b, e.PacketID)
	}
	if len(e.SubscriptionIDs) > 0 {
		b = binary.AppendUvarint(b, uint64(len(e.SubscriptionIDs)))
		for _, id := range e.SubscriptionIDs {
			b = binary.AppendUvarint(b, uint64(id))
		}
	}
	if flags&recordGroup != 0 {
		b = appendString(b, e.Group)
		b = appendString(b, e.Filter)
	}
	if e.Order != 0 {
		b = binary.AppendUvarint(b, e.Order)
	}
	return b
}

// appendMessage appends the rest of a record: the id and size of a shared message, or the message. flagsAt is the offset of the entry in b.
func (r *record) appendMessage(b []byte, flagsAt int) []byte {
	if r.shared {
		b[flagsAt] |= recordShared
		b = r.id.AppendBinary(b)
		return binary.AppendUvarint(b, uint64(r.size))
	}
	return append(b, r.body...)
}

// decodeRecord reads a record. Its body aliases b.
func decodeRecord(b []byte) (record, error) { return (&decoder{Rest: b}).record() }

func (d *decoder) record() (r record, err error) {
	r.position = d.formatAndPosition(formatRecord)
	flags := d.byte()
	e := &r.entry
	e.QoS = flags & recordQoS
	e.Retain = flags&recordRetain != 0
	e.decodeState(d)
	if e.QoS > 2 || e.State > Released {
		d.Fail()
	}
	if flags&recordPacket != 0 {
		e.PacketID = d.uint16()
	}
	if flags&recordSubs != 0 {
		e.SubscriptionIDs = d.subscriptionIDs()
	}
	if flags&recordGroup != 0 {
		e.Group, e.Filter = d.string(), d.string()
	}
	if flags&recordOrder != 0 {
		e.Order = d.Number()
	}
	if d.message(&r, flags); d.Err != nil {
		return record{}, d.explain("queue record")
	}
	return r, nil
}

// message reads what appendMessage has written.
func (d *decoder) message(r *record, flags byte) {
	if r.shared = flags&recordShared != 0; r.shared {
		r.id = d.id()
		r.size = int(d.Number() & maxSize)
		d.end()
	} else {
		r.body, r.size = d.Rest, len(d.Rest)
	}
}

// maxSize masks sizes read from disk, so that none is negative as an int on
// any platform.
const maxSize = 1<<31 - 1

// message decodes the body of a record that is not shared.
func (r *record) message() (*message.Message, error) { return decodeMessage(r.body) }

func decodeMessage(b []byte) (*message.Message, error) {
	m, err := message.Decode(b)
	if err != nil {
		return nil, fmt.Errorf("%w: %w", ErrCorrupt, err)
	}
	return m, nil
}

// header is the value under a session's header key: where its queue is and how
// much is in it, so that nothing need be counted.
type header struct {
	queue  uint64 // number of the queue, part of its keys
	head   uint64 // no entry is below
	next   uint64 // one above the highest sequence ever enqueued
	count  uint64
	bytes  uint64
	keptAt Position // see Store.DescribeOld
}

func (h *header) appendBinary(b []byte) []byte {
	b = appendFormat(b, formatHeader, h.keptAt)
	for _, v := range [...]uint64{h.queue, h.head, h.next, h.count, h.bytes} {
		b = binary.AppendUvarint(b, v)
	}
	return b
}

func decodeHeader(b []byte) (header, error) {
	d := decoder{Rest: b}
	h := header{keptAt: d.formatAndPosition(formatHeader), queue: d.Number(), head: d.Number(), next: d.Number(), count: d.Number(), bytes: d.Number()}
	d.end()
	if d.Err != nil {
		return header{}, d.explain("queue header")
	}
	return h, nil
}

// Bits of the flags byte of an inbound record.
const (
	inboundRouted  = 0x01
	inboundHasList = 0x02 // set only by earlier versions
)

func (in Inbound) flags() (f byte) {
	if in.Routed {
		f |= inboundRouted
	}
	return f
}

func appendInbound(b []byte, flags byte, id message.ID, sum uint32) []byte {
	if b = id.AppendBinary(append(b, formatInbound, flags)); sum != 0 {
		b = binary.BigEndian.AppendUint32(b, sum)
	}
	return b
}

// decodeInbound reads an inbound record.
func decodeInbound(b []byte) (Inbound, error) {
	d := decoder{Rest: b}
	d.format(formatInbound)
	flags := d.byte()
	if flags&^(inboundRouted|inboundHasList) != 0 {
		d.Fail()
	}
	in := Inbound{Routed: flags&inboundRouted != 0, ID: d.id()}
	if len(d.Rest) == 4 {
		in.Sum = binary.BigEndian.Uint32(d.take(4))
	}
	d.end()
	if d.Err != nil {
		return Inbound{}, d.explain("inbound record")
	}
	return in, nil
}

// decodeSubscription reads the record of a subscription.
func decodeSubscription(filter string, b []byte) (message.Subscription, error) {
	d := decoder{Rest: b}
	if d.format(formatSubscription); d.Err != nil {
		return message.Subscription{}, d.explain("subscription record")
	}
	s, rest, err := message.DecodeSubscription(d.Rest)
	if err != nil || len(rest) > 0 || s.Filter != "" {
		return message.Subscription{}, fmt.Errorf("subscription record: %w", ErrCorrupt)
	}
	s.Filter = filter
	return s, nil
}

// appendFormat appends the number of a format, or the following number and a position.
func appendFormat(b []byte, number byte, p Position) []byte {
	if p == 0 {
		return append(b, number)
	}
	return binary.AppendUvarint(append(b, number+1), uint64(p))
}

func appendString(b []byte, s string) []byte {
	b = binary.AppendUvarint(b, uint64(len(s)))
	return append(b, s...)
}

// decoder is a fields.Reader for the records of this file, which begin with the number of their format.
type decoder struct {
	fields.Reader
	// skipsText leaves strings empty, which saves their allocation.
	skipsText bool
	// isNewer says that the record has failed because a later release has written it.
	isNewer bool
}

// explain returns the error for a record that has failed.
func (d *decoder) explain(record string) error {
	if d.isNewer {
		return fmt.Errorf("%s: %w", record, ErrFormat)
	}
	return fmt.Errorf("%s: %w", record, ErrCorrupt)
}

// format reads the number of the format, which must be the given one.
func (d *decoder) format(number byte) {
	if v := d.byte(); v != number {
		d.isNewer = v > number
		d.Fail()
	}
}

// formatAndPosition reads what appendFormat has written.
func (d *decoder) formatAndPosition(number byte) Position {
	if len(d.Rest) == 0 || d.Rest[0] != number+1 {
		d.format(number)
		return 0
	}
	d.byte()
	p := Position(d.Number())
	if p == 0 {
		d.Fail()
	}
	return p
}

func (d *decoder) end() {
	if len(d.Rest) != 0 {
		d.Fail()
	}
}

func (d *decoder) take(n int) []byte {
	if n > len(d.Rest) {
		d.Fail()
		return nil
	}
	v := d.Rest[:n]
	d.Rest = d.Rest[n:]
	return v
}

func (d *decoder) byte() byte {
	if v := d.take(1); v != nil {
		return v[0]
	}
	return 0
}

func (d *decoder) uint16() uint16 {
	if v := d.take(2); v != nil {
		return binary.BigEndian.Uint16(v)
	}
	return 0
}

// string is Text, unless skipsText is set.
func (d *decoder) string() string {
	if d.skipsText {
		d.take(d.Count())
		return ""
	}
	return d.Text()
}

func (d *decoder) id() message.ID {
	id, rest, err := message.DecodeID(d.Rest)
	if err != nil {
		d.Fail()
		return message.ID{}
	}
	d.Rest = rest
	return id
}

func (d *decoder) subscriptionIDs() []uint32 {
	ids := make([]uint32, d.Count())
	for i := range ids {
		ids[i] = uint32(d.Number())
	}
	return ids
}

type (
	// Job has the fields that only a message of a shared group needs.
	Job = storedjob.Job
	// Death says why a group has given up a job.
	Death = storedjob.Death
	// Failure describes the last failed attempt of a job.
	Failure = storedjob.Failure
	// Request is what a member has asked for during an attempt.
	Request = storedjob.Request
)

// Bits of the state byte of a record.
const (
	stateMask    = 0x03
	stateTicket  = 0x04
	stateInDoubt = 0x08
	stateJob     = 0x10
	stateAddress = 0x20
	stateUnused  = 0xC0
)

// appendState appends the state byte, and the fields that it announces.
func (e *Entry) appendState(b []byte) []byte {
	at := len(b)
	b = append(b, byte(e.State))
	if e.InDoubt {
		b[at] |= stateInDoubt
	}
	if !e.Ticket.IsZero() {
		b[at] |= stateTicket
		b = e.Ticket.AppendBinary(b)
	}
	if j := &e.Job; j.Since != 0 {
		b[at] |= stateJob
		b = j.AppendBinary(b)
	}
	if e.To != (Address{}) {
		b[at] |= stateAddress
		b = fields.AppendNumbers(fields.AppendStrings(b, e.To.ClientID), uint64(e.To.Selector), uint64(e.To.Cluster))
	}
	return b
}

func (e *Entry) decodeState(d *decoder) {
	bits := d.byte()
	e.State, e.InDoubt = State(bits&stateMask), bits&stateInDoubt != 0
	if bits&stateTicket != 0 {
		e.Ticket = ticket.Read(&d.Reader)
	}
	if bits&stateJob != 0 {
		e.Job.Read(&d.Reader, d.skipsText)
	}
	if bits&stateAddress != 0 {
		e.To = Address{d.string(), Selector(d.Number()), message.ClusterID(d.Number())}
	}
	isEmpty := bits&stateTicket != 0 && e.Ticket.IsZero() || bits&stateJob != 0 && e.Job.Since == 0
	if isEmpty || bits&stateUnused != 0 {
		d.Fail()
	}
}

// AppendEntry appends an entry without its message, for another node.
func AppendEntry(b []byte, e *Entry) []byte { return (&record{entry: *e}).appendBinary(b) }

// ReadEntry reads what AppendEntry has written.
func ReadEntry(r *fields.Reader) Entry {
	decoded, err := decodeRecord(r.Rest)
	if r.Rest = decoded.body; err != nil || decoded.shared {
		r.Fail()
	}
	return decoded.entry
}

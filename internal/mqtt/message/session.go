package message

import (
	"encoding/binary"
	"fmt"
)

// Subscription is one topic filter of one session with its options
// (MQTT 5.0 §3.8.3.1).
type Subscription struct {
	// Filter is as the client sent it, "$share/group/" prefix included.
	Filter            string
	QoS               byte
	NoLocal           bool
	RetainAsPublished bool
	// RetainHandling: 0 send retained, 1 only if new, 2 never.
	RetainHandling byte
	// Identifier is the MQTT 5 subscription identifier; 0 means none.
	Identifier uint32
}

// Bits of the options byte of an encoded Subscription: as on the wire.
const (
	optNoLocal = 0x04
	optRAP     = 0x08
)

// Options returns all options but the identifier as one byte, as in a SUBSCRIBE.
func (s Subscription) Options() byte {
	opts := s.QoS&0x03 | s.RetainHandling&0x03<<4
	if s.NoLocal {
		opts |= optNoLocal
	}
	if s.RetainAsPublished {
		opts |= optRAP
	}
	return opts
}

// NewSubscription returns the Subscription for a result of Options.
func NewSubscription(filter string, opts byte, identifier uint32) Subscription {
	return Subscription{
		Filter: filter, QoS: opts & 0x03, NoLocal: opts&optNoLocal != 0, RetainAsPublished: opts&optRAP != 0,
		RetainHandling: opts >> 4 & 0x03, Identifier: identifier,
	}
}

// AppendBinary appends the subscription's record.
func (s Subscription) AppendBinary(b []byte) []byte {
	b = append(b, s.Options())
	b = binary.AppendUvarint(b, uint64(s.Identifier))
	return appendString(b, s.Filter)
}

// DecodeSubscription reads the subscription at the start of b and returns the rest.
func DecodeSubscription(b []byte) (s Subscription, rest []byte, err error) {
	r := reader{b: b}
	if s = r.subscription(); r.err != nil {
		return Subscription{}, nil, fmt.Errorf("decoding subscription: %w", r.err)
	}
	return s, r.b, nil
}

func (r *reader) subscription() Subscription {
	opts := r.byte()
	id := r.uvarint()
	return NewSubscription(r.string(), opts, uint32(id))
}

// User is the user name of a client, if it is Named: an empty name is one too.
type User struct {
	Name  string
	Named bool
}

// NeverExpires is the session expiry interval that means "keep for ever"
// (MQTT 5.0 §3.1.2.11.2).
const NeverExpires = 0xFFFFFFFF

// MaxOwnExpiry is 136 years. It is stored for a client that asks for NeverExpires. So a stored
// NeverExpires marks a session to which a later persistent_client_expiration applies.
const MaxOwnExpiry = NeverExpires - 1

// SessionRecord is a node's own copy of a durable session that lives on it,
// kept beside the session's messages. When the metadata directory is wiped
// the session is registered again from it, so no queued message is lost.
type SessionRecord struct {
	ID    SessionID
	Epoch Epoch
	// Expiry is the session expiry interval in seconds, NeverExpires for ever.
	Expiry uint32
	// HasDefaultExpiry says that Expiry comes from the broker's setting and not from the client.
	HasDefaultExpiry bool
	// UpperHalf says that outgoing packet ids are drawn from 32768…65535.
	UpperHalf bool
	// ResetPending says that the client must be told to discard its messages in flight.
	ResetPending bool
	// OfflineSince is when the last connection ended, in Unix milliseconds;
	// 0 while connected.
	OfflineSince int64
	// OfflineReason is the reason of the end, for operators.
	OfflineReason string
	// Dropped counts the messages that limits of the queue have dropped.
	Dropped uint64
	// HasLost is the stored form of queue.History.HasDiverged.
	HasLost bool
	// HasExpiring: the queue may have messages with an expiry.
	HasExpiring bool
	// InGroups: the session may have subscriptions of shared groups.
	InGroups bool
	// Subscriptions are in the record only in data of the first release. The message store has a
	// record for each subscription, so that a change writes one and not all.
	Subscriptions []Subscription
}

const formatSession = 2 // 1: without the reason and the count

// Bits of the flags byte of a session record.
const (
	sessionUpperHalf     = 0x01
	sessionInGroups      = 0x02 // older versions ignore it
	sessionDefaultExpiry = 0x04 // older versions ignore it
	sessionResetPending  = 0x08 // older versions ignore it
	sessionHasLost       = 0x10 // older versions ignore it
	sessionHasExpiring   = 0x20 // older versions ignore it
)

// AppendBinary appends the record.
func (s *SessionRecord) AppendBinary(b []byte) []byte {
	var flags byte
	if s.UpperHalf {
		flags |= sessionUpperHalf
	}
	if s.InGroups {
		flags |= sessionInGroups
	}
	if s.HasDefaultExpiry {
		flags |= sessionDefaultExpiry
	}
	if s.ResetPending {
		flags |= sessionResetPending
	}
	if s.HasLost {
		flags |= sessionHasLost
	}
	if s.HasExpiring {
		flags |= sessionHasExpiring
	}
	b = append(b, formatSession, flags)
	b = appendString(b, s.ID.Mountpoint)
	b = appendString(b, s.ID.ClientID)
	b = binary.BigEndian.AppendUint64(b, uint64(s.Epoch.Cluster))
	b = binary.AppendUvarint(b, uint64(s.Epoch.Generation))
	b = binary.AppendUvarint(b, s.Epoch.Index)
	b = binary.AppendUvarint(b, uint64(s.Expiry))
	b = binary.AppendUvarint(b, uint64(s.OfflineSince))
	b = appendString(b, s.OfflineReason)
	b = binary.AppendUvarint(b, s.Dropped)
	b = binary.AppendUvarint(b, uint64(len(s.Subscriptions)))
	for _, sub := range s.Subscriptions {
		b = sub.AppendBinary(b)
	}
	return b
}

// DecodeSessionRecord reads a record that fills b.
func DecodeSessionRecord(b []byte) (*SessionRecord, error) {
	if len(b) < 2 {
		return nil, fmt.Errorf("decoding session record: %w", ErrTruncated)
	}
	if b[0] == 0 || b[0] > formatSession {
		return nil, fmt.Errorf("decoding session record: %w", ErrFormat)
	}
	flags := b[1]
	s := &SessionRecord{
		UpperHalf: flags&sessionUpperHalf != 0, InGroups: flags&sessionInGroups != 0, HasLost: flags&sessionHasLost != 0,
		HasDefaultExpiry: flags&sessionDefaultExpiry != 0, ResetPending: flags&sessionResetPending != 0,
		HasExpiring: flags&sessionHasExpiring != 0,
	}
	r := reader{b: b[2:]}
	s.ID = SessionID{Mountpoint: r.string(), ClientID: r.string()}
	s.Epoch.Cluster = ClusterID(r.uint64())
	s.Epoch.Generation = uint32(r.uvarint())
	s.Epoch.Index = r.uvarint()
	s.Expiry = uint32(r.uvarint())
	s.OfflineSince = int64(r.uvarint())
	if b[0] > 1 {
		s.OfflineReason, s.Dropped = r.string(), r.uvarint()
	}
	n := r.uvarint()
	if n > uint64(len(r.b)/3) { // each takes three bytes at least
		r.fail(ErrTruncated)
	}
	if n > 0 && r.err == nil {
		s.Subscriptions = make([]Subscription, n)
	}
	for i := range s.Subscriptions {
		s.Subscriptions[i] = r.subscription()
	}
	if r.err == nil && len(r.b) != 0 {
		r.err = fmt.Errorf("%d bytes left over", len(r.b))
	}
	if r.err != nil {
		return nil, fmt.Errorf("decoding session record: %w", r.err)
	}
	return s, nil
}

func (r *reader) uint64() uint64 {
	if len(r.b) < 8 {
		r.fail(ErrTruncated)
		return 0
	}
	v := binary.BigEndian.Uint64(r.b)
	r.b = r.b[8:]
	return v
}

// Proof says what the broker knew about a user name when it admitted the client. The numbers are stored.
type Proof uint8

// The values of Proof.
const (
	// ProofUnknown: an older version, an operator or an embedding program has accepted the name.
	ProofUnknown Proof = iota
	// Unchecked: the client could have sent any name.
	Unchecked
	// ByToken: the name itself is the credential, so the client's next one may be different.
	ByToken
	// Verified: the client has proved that the name is its own.
	Verified
)

// Login is a user name with its proof.
type Login struct {
	User
	Proof Proof
}

// ReservesAgainst reports whether a session whose last client had this login is closed to a client with another one.
func (l Login) ReservesAgainst(other Login) bool {
	isSameUser := l.User == other.User
	switch {
	case l.Name == "" || l.Proof == Unchecked:
		return false
	case l.Proof == ProofUnknown:
		return !isSameUser
	case l.Proof == ByToken && other.Proof == ByToken:
		return false
	}
	return !isSameUser || other.Proof == Unchecked
}

// Import is the result of importing an object from another broker.
type Import byte

// The outcomes of an import.
const (
	ImportCreated   Import = iota + 1
	ImportUpdated          // a former import had stored another state
	ImportUnchanged        // it was here just so
	ImportKept             // clients here have their own, which stays
)

// importer is the publisher of imported messages, and the user of sessions that were
// imported and to which no client has connected.
const importer = "$import"

// ImportUser owns the subscriptions of an imported session. No client has a user without a name of
// this kind, so the plugins decide about the subscriptions when a client connects.
func ImportUser() *User { return &User{Name: importer} }

// MarkImported notes in a retained message that an import has stored it.
func (m *Message) MarkImported() { m.Publisher = importer }

// IsImported reports whether an import has stored a retained message.
func (m *Message) IsImported() bool { return m.Publisher == importer }

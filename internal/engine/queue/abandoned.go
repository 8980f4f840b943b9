package queue

import (
	"errors"
	"sync"

	"github.com/mqadmin/mqadmin/internal/base/fields"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
)

// A QoS 2 message can reach two nodes. Suppose that a publisher sends it to node A, loses its connection before PUBREC, and resends it
// to node B, which cannot reach A. B stores the message but does not pass it on, and later asks A whether it had accepted that Attempt.
// If so, B deletes its version. By then A's queue may have moved, or may have replaced its identifiers by those of a later connection.
// So A's Manager remembers the identifiers that connections have left open.

// Attempt identifies a repeated QoS 2 PUBLISH.
type Attempt struct {
	Session  message.SessionID
	PacketID uint16
	Sum      uint32
	// At is the stamp of the connection that has repeated the PUBLISH. After is the stamp of the last earlier connection whose QoS 2 packets
	// the asking node knows. The first attempt must lie between them. An identifier from before After belongs to another message, even if
	// the content is the same.
	After, At uint64
}

// ResentKeeper stores messages that it does not pass on until the other nodes have said whether they are repeats. Its methods are called
// outside of a transaction.
type ResentKeeper interface {
	// HasResent reports whether ListResent may return an attempt. It does not block.
	HasResent() bool
	// ListResent returns the attempts of up to MaxAttempts such messages.
	ListResent() []Attempt
	// SettleResent deletes the repeats, and passes on the other messages of which it learns. One that cannot be read at present is listed again.
	SettleResent(Repeats)
}

// Repeats says for some attempts whether another node had accepted the message before.
type Repeats map[Attempt]bool

// MaxAttempts limits the size of a question to the other nodes.
const MaxAttempts = 4096

// AppendBinary appends the encoding that ReadAttempt reads.
func (a Attempt) AppendBinary(b []byte) []byte {
	b = fields.AppendStrings(b, a.Session.Mountpoint, a.Session.ClientID)
	return fields.AppendNumbers(b, uint64(a.PacketID), uint64(a.Sum), a.After, a.At)
}

// ReadAttempt reverses AppendBinary.
func ReadAttempt(r *fields.Reader) Attempt {
	id := message.SessionID{Mountpoint: r.Text(), ClientID: r.Text()}
	return Attempt{Session: id, PacketID: uint16(r.Number()), Sum: uint32(r.Number()), After: r.Number(), At: r.Number()}
}

// DescribeAttempt follows a ReceivePublish with the result InboundNew. It returns nil for a first attempt.
func (a *Attachment) DescribeAttempt(p Incoming) *Attempt {
	if !p.Dup {
		return nil
	}
	a.q.lock()
	defer a.q.mu.Unlock()
	return &Attempt{Session: a.q.sessionID(), PacketID: p.PacketID, Sum: p.Sum, After: a.formerConnection, At: a.q.ledger.connectedAt}
}

// abandoned has the identifiers that connections have left open. It is not stored, because the queues have them until they are asked for.
type abandoned struct {
	mu  sync.Mutex // is taken after Queue.mu
	ids map[abandonedKey]abandonedID
}

// maxAbandoned is far above the windows of the publishers that change nodes during one outage. Further messages can repeat.
const maxAbandoned = 1 << 18

// abandonedKey has the fields that are equal in all attempts to publish one message.
type abandonedKey struct {
	session message.SessionID
	pid     uint16
	sum     uint32
}

// abandonedID records for which connections an identifier was open.
type abandonedID struct {
	message message.ID
	// acceptedAt is the stamp of the connection that has sent the PUBLISH. releasedAt is that of a later one that has sent the PUBREL, or 0.
	acceptedAt, releasedAt uint64
}

// rememberInbound precedes each step that can drop identifiers without a PUBREL. The caller has locked q.mu.
func (q *Queue) rememberInbound() {
	if q.inbound.len() == 0 {
		return
	}
	all := &q.m.abandoned
	all.mu.Lock()
	defer all.mu.Unlock()
	if all.ids == nil {
		all.ids = map[abandonedKey]abandonedID{}
	}
	for _, m := range q.inbound.byID.all() {
		key := abandonedKey{q.sessionID(), m.pid, m.sum}
		if m.stored && all.ids[key].message != m.id && len(all.ids) < maxAbandoned {
			all.ids[key] = abandonedID{message: m.id, acceptedAt: q.ledger.connectedAt}
		}
	}
}

// rememberRelease is called for each PUBREL. The caller has locked q.mu.
func (q *Queue) rememberRelease(pid uint16) {
	m := q.inbound.byID.find(pid)
	if m == nil || !m.isOld {
		return
	}
	all, key := &q.m.abandoned, abandonedKey{q.sessionID(), pid, m.sum}
	all.mu.Lock()
	defer all.mu.Unlock()
	if id, ok := all.ids[key]; ok {
		id.releasedAt = q.ledger.connectedAt
		all.ids[key] = id
	}
}

// HasAccepted reports whether this node had accepted a message, and still awaited its PUBREL, when another node got it again. Of two
// nodes that ask each other, only the later one gets true. An earlier connection accepts no further QoS 2 message, so a denial holds
// even if the first attempt is still on its way.
func (m *Manager) HasAccepted(a Attempt) (bool, error) {
	if q := m.Get(a.Session); q != nil {
		q.lock()
		err := errors.Join(q.loadExtent(), q.loadInbound())
		q.rememberInbound()
		q.isSuperseded = q.isSuperseded || q.move.stamp < a.At
		q.mu.Unlock()
		if err != nil {
			return false, err
		}
	}
	m.abandoned.mu.Lock()
	defer m.abandoned.mu.Unlock()
	id, ok := m.abandoned.ids[abandonedKey{a.Session, a.PacketID, a.Sum}]
	wasOpen := id.acceptedAt < a.At && (id.releasedAt == 0 || a.At < id.releasedAt)
	return ok && wasOpen && a.After <= id.acceptedAt, nil
}

// ForgetAbandoned is called when no node can still need HasAccepted for the identifiers that the queues have dropped.
func (m *Manager) ForgetAbandoned() {
	m.abandoned.mu.Lock()
	defer m.abandoned.mu.Unlock()
	m.abandoned.ids = nil
}

package queue

import (
	"cmp"
	"errors"
	"slices"

	"github.com/mqadmin/mqadmin/internal/base/wake"
	"github.com/mqadmin/mqadmin/internal/engine/txn"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/mqtt/ticket"
	"github.com/mqadmin/mqadmin/internal/storage/msgstore"
)

// ErrImportEnded is returned for an import that may no longer change its queue.
var ErrImportEnded = errors.New("a client or another import has taken the session")

// Import fills the queue of a session, before its client first connects, with the packets that another broker sends for that client.
//
// The queue is the QoS 2 receiver of that broker. It keeps each packet identifier from PUBLISH to PUBREL among its inbound
// identifiers, so they are replicated and moved like those of a client. The program that passes the packets on needs no state.
//
// A broker first resends the exchanges that the client has left open. The client may hold their identifiers, so they continue here
// under the same ones. After the first message without DUP, each resent packet stems from an interrupted import instead.
type Import struct {
	q *Queue
	// connectedAt is ledger.connectedAt at the beginning of the import. If a client or another import takes the inbound identifiers, the two
	// differ, and this import has ended.
	connectedAt uint64
	// earlier has the identifiers that former imports have left open, by the hash of their content. It is read at the first
	// renumbered packet.
	earlier map[uint32][]earlierID
}

// earlierID is an inbound identifier that an interrupted import has left open, with the message that it stands for.
type earlierID struct {
	pid     uint16
	message message.ID
}

// ImportedPacket is a PUBLISH of another broker at QoS 1 or 2, or its PUBREL if Message is nil.
type ImportedPacket struct {
	PacketID        uint16
	Dup             bool
	Message         *message.Message
	SubscriptionIDs []uint32
	// IsRenumbered: the other broker assigns new identifiers on each connection, so the client cannot hold this one.
	IsRenumbered bool
}

// ImportedJob has the fields that make an imported message a job in flight.
type ImportedJob struct {
	Group, Filter string
	Job           msgstore.Job
}

// Placement is the result of importing a PUBLISH.
type Placement byte

// The places of an imported message.
const (
	// PlacedEarlier: the PUBLISH is a repetition.
	PlacedEarlier Placement = iota
	// PlacedInQueue: the queue has stored the message. If it is a job, it is in flight, and the caller has to count it.
	PlacedInQueue
	// PlaceInGroup: the caller has to add the job to its group, in the same transaction.
	PlaceInGroup
)

const (
	// importTopic is the topic of imported releases. It is also hashed with each message, so that an identifier which an
	// interrupted import leaves behind does not match a PUBLISH of the client.
	importTopic = "$import"
	// unsentRun is in the ledger once an import has seen a message that the client has never been sent. It has no entry.
	unsentRun ticket.Run = 1
)

// OpenImport begins an import, and ends any earlier one.
func (m *Manager) OpenImport(id message.SessionID) (*Import, error) {
	q := m.Get(id)
	if q == nil || !q.stored {
		return nil, ErrNoSession
	}
	q.lock()
	defer q.mu.Unlock()
	if q.att != nil {
		return nil, ErrImportEnded
	}
	if err := q.prepareChange(); err != nil {
		return nil, err
	}
	q.ledger.recordConnection(q.move.stamp)
	return &Import{q: q, connectedAt: q.ledger.connectedAt}, nil
}

// ID returns the session.
func (im *Import) ID() message.SessionID { return im.q.id }

// Publish stores a message regardless of the limits, because the other broker has already acknowledged it. job is nil unless it
// belongs to a shared group.
func (im *Import) Publish(tx *txn.Tx, p ImportedPacket, job *ImportedJob) (Placement, error) {
	q, m := im.q, p.Message
	q.lock()
	defer q.mu.Unlock()
	if err := im.prepareChange(); err != nil {
		return 0, err
	}
	defer q.save(tx)
	tx.Confirm()
	if m.QoS == 2 {
		if isNew := im.storeID(tx, p); !isNew {
			return PlacedEarlier, nil
		}
	}
	if !p.Dup {
		im.endOpenExchanges()
	}
	isInFlight := m.QoS == 2 && im.isAmongOpenExchanges() && !p.IsRenumbered
	e := msgstore.Entry{QoS: m.QoS, Retain: m.Retain, SubscriptionIDs: p.SubscriptionIDs}
	switch {
	case job == nil:
		q.m.messagesIn.Inc()
	case isInFlight:
		e.Group, e.Filter = job.Group, job.Filter
		e.Job = job.Job
	default:
		return PlaceInGroup, nil
	}
	if isInFlight {
		e.State, e.PacketID = msgstore.Sent, p.PacketID
	}
	im.appendEntry(tx, Stored{Message: m, Entry: e})
	return PlacedInQueue, nil
}

// Pubrel deletes a packet identifier. If the client itself has received the message, the queue keeps the PUBREL for it, because
// some libraries deliver a message only then.
func (im *Import) Pubrel(tx *txn.Tx, pid uint16) error {
	q := im.q
	q.lock()
	defer q.mu.Unlock()
	if err := im.prepareChange(); err != nil {
		return err
	}
	isOwn := q.inbound.byID.find(pid) != nil
	if isOwn && im.earlier != nil {
		// The client's PUBRELs have preceded this one. If its repetition became a release, the client could deliver a message
		// that it holds under the same identifier, and that it also gets under a new one.
		im.endOpenExchanges()
	}
	if !isOwn && im.isAmongOpenExchanges() {
		im.appendEntry(tx, newRelease(q.id.Mountpoint, importTopic, pid)) // loadInFlight drops it if it is a repetition
	}
	q.inbound.removeID(pid)
	tx.Batch().DeleteInbound(q.id, pid) // even if it is unknown, because an earlier deletion may not be durable yet
	q.save(tx)
	return nil
}

func (im *Import) prepareChange() error {
	q := im.q
	if q.att != nil || q.ledger.connectedAt != im.connectedAt {
		return ErrImportEnded
	}
	return cmp.Or(q.prepareChange(), q.loadInbound())
}

// isAmongOpenExchanges reports whether the other broker is still resending the exchanges that the client itself has left open.
func (im *Import) isAmongOpenExchanges() bool { return im.q.ledger.seen.Index(unsentRun) < 0 }

func (im *Import) endOpenExchanges() {
	if im.isAmongOpenExchanges() {
		im.q.ledger.add(ticket.Ticket{ID: ticket.ID{Run: unsentRun, Time: 1}})
	}
}

// storeID stores the identifier of a QoS 2 message, unless the message is a repetition. The identifier alone does not prove that,
// because VerneMQ forgets its identifiers when it restarts.
func (im *Import) storeID(tx *txn.Tx, p ImportedPacket) (isNew bool) {
	q, m := im.q, p.Message
	record := msgstore.Inbound{ID: m.ID, Sum: hashContent(importTopic+m.Topic, m.Payload), Routed: true}
	isRepeated := false
	if p.IsRenumbered {
		isRepeated = im.takeEarlierID(tx, p, record.Sum)
	} else if open := q.inbound.byID.find(p.PacketID); open != nil && p.Dup && open.sum == record.Sum {
		return false
	}
	q.inbound.removeID(p.PacketID)
	q.inbound.restoreID(p.PacketID, record, false)
	tx.Batch().PutInbound(q.id, p.PacketID, record)
	return !isRepeated
}

// takeEarlierID reports whether a former import has stored a renumbered message, and deletes the identifier that it had then. Each
// identifier stands for one message, so equal messages stay distinct.
func (im *Import) takeEarlierID(tx *txn.Tx, p ImportedPacket, sum uint32) bool {
	q := im.q
	if im.earlier == nil {
		im.indexEarlierIDs()
	}
	for p.Dup && len(im.earlier[sum]) > 0 {
		first := im.earlier[sum][0]
		im.earlier[sum] = im.earlier[sum][1:]
		if open := q.inbound.byID.find(first.pid); open != nil && open.id == first.message {
			q.inbound.removeID(first.pid)
			tx.Batch().DeleteInbound(q.id, first.pid)
			return true
		}
	}
	return false
}

// indexEarlierIDs sorts the identifiers, because the other broker resends in their order.
func (im *Import) indexEarlierIDs() {
	im.earlier = map[uint32][]earlierID{}
	all := im.q.inbound.byID.all()
	slices.SortFunc(all, func(a, b *inboundMessage) int { return cmp.Compare(a.pid, b.pid) })
	for _, m := range all {
		im.earlier[m.sum] = append(im.earlier[m.sum], earlierID{m.pid, m.id})
	}
}

func (im *Import) appendEntry(tx *txn.Tx, s Stored) {
	q := im.q
	tx.Issuer().Observe(q.ledger.seen.Latest())
	s.Entry.Ticket, s.Entry.To.Selector = tx.Issue(q.id), msgstore.SelectByStamp(q.move.stamp)
	q.insertEntry(s)
}

// Restore appends unsent messages from a backup to the queue of a durable session, regardless of its limits. It calls done
// once, when they are on disk or have failed.
func (q *Queue) Restore(page []Stored, done func(error)) {
	err := q.m.cfg.Txns.Admit()
	q.m.cfg.Txns.AwaitRoom(wake.Waker{})
	q.commit(func(tx *txn.Tx) {
		if err = cmp.Or(err, q.prepareChange()); err != nil {
			return
		}
		for _, s := range page {
			s.Entry.Ticket = tx.Issue(q.id)
			q.insertEntry(s)
		}
		tx.Sync()
		tx.Answer(func(err error, _ wake.Waker) { done(err) })
	})
	if err != nil {
		done(err)
	}
	q.wakeConsumer()
}

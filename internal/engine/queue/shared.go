package queue

import (
	"slices"
	"strconv"
	"strings"
	"sync"

	"github.com/mqadmin/mqadmin/internal/engine/txn"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/mqtt/packet"
	"github.com/mqadmin/mqadmin/internal/mqtt/ticket"
)

// DeliverMode says how the connections of one session share its messages.
type DeliverMode byte

// The modes.
const (
	// Exclusive: a session has one connection; a new one replaces it.
	Exclusive DeliverMode = iota
	// Fanout: every connection gets each message.
	Fanout
	// Balance: one connection gets each message, in rotation.
	Balance
)

// sharedSession joins the connections of one session (allow_multiple_sessions). The first
// connection uses the session's own queue. Each further one has a connection queue, with its
// own window and packet identifiers, stored under the client id and a suffix that no client
// id can have. When a connection ends, messages that only its queue has go to the others;
// the last connection merges its queue into the session's own. So connection queues exist
// only while there are connections, and after a crash. All are on one node, as the metadata has one
// owner per session: a connection to another node takes the session over.
//
// A session that never had a second connection has none: then connQueues, closeConnections,
// endConnQueues and removeQueue, which accept nil, do nothing.
type sharedSession struct {
	sessionQueue *Queue
	mode         DeliverMode
	// membershipMu orders joining, leaving, and the transfer of messages that follows. It is
	// taken before mu.
	membershipMu sync.Mutex

	mu         sync.Mutex // guards the fields below; taken after the transaction lock
	queues     []*Queue   // of the connections, in the order of joining: the session's own, and further ones
	nextTurn   int        // index of the next queue in balance mode
	lastNumber int        // number of the last connection queue
	// sharedFrom[newer][older] is the sequence number in the older queue from which both queues have got the same messages. When the older
	// connection ends, only its messages below that number have to go to the others.
	sharedFrom map[*Queue]map[*Queue]uint64
}

// connQueueSeparator separates the client id from the number of a connection queue. A client
// id has no NUL [MQTT-1.5.4-2].
const connQueueSeparator = "\x00"

func connQueueID(id message.SessionID, n int) message.SessionID {
	id.ClientID += connQueueSeparator + strconv.Itoa(n)
	return id
}

// SessionOfStored returns the session to which a queue in the message store belongs. A session has further queues if it has
// several connections. The client id is empty for an outbox or a partition.
func SessionOfStored(name message.SessionID) message.SessionID {
	name.ClientID, _, _ = strings.Cut(name.ClientID, connQueueSeparator)
	return name
}

// sessionQueue returns the session's own queue.
func (q *Queue) sessionQueue() *Queue {
	if shared := q.shared.Load(); shared != nil {
		return shared.sessionQueue
	}
	return q
}

// queues returns all queues of the session: q, its own, and those of further connections.
func (q *Queue) queues() []*Queue {
	return append([]*Queue{q}, q.shared.Load().connQueues()...)
}

// sessionID returns the session to which the queue belongs.
func (q *Queue) sessionID() message.SessionID { return q.sessionQueue().id }

// Join returns a queue for a further connection of the session: a connection queue, or the session's
// own if the other connections have ended meanwhile.
func (q *Queue) Join(expiry uint32, o Options) (*Queue, error) {
	own := q.sessionQueue()
	own.lock()
	r := OpenRequest{ID: own.id, Epoch: own.epoch, Durable: true, Expiry: expiry, UpperHalf: own.inflight.upperHalf, Options: o}
	r.Stamp, r.SourcesUntil = own.move.stamp, own.move.missing
	r.SilentUntil = own.move.silent
	r.WillFetch, r.MayHaveSources = own.move.isFetching, own.move.doubtsRestored
	own.mu.Unlock()
	return q.m.Open(r)
}

// joinSession opens a connection queue if r may share the session and another connection
// uses q. It returns nil if the request is to get q itself.
func (m *Manager) joinSession(q *Queue, r OpenRequest) (*Queue, error) {
	if r.Options.Mode == Exclusive || !q.stored {
		return nil, q.shared.Load().closeConnections(packet.SessionTakenOver)
	}
	if b, err := m.openConnQueue(q, r); b != nil || err != nil {
		return b, err
	}
	// The connection may be another client, which uses packet identifiers for other messages. The publisher of
	// the former ones may send these messages twice.
	n, err := q.deleteInbound()
	m.inboundForgotten.Add(n)
	return nil, err
}

// openConnQueue opens a queue for a further connection of a session. It returns nil if the
// session's own queue is free.
func (m *Manager) openConnQueue(q *Queue, r OpenRequest) (*Queue, error) {
	q.lock()
	shared := q.shared.Load()
	if shared == nil && q.att != nil {
		shared = &sharedSession{sessionQueue: q, mode: r.Options.Mode, queues: []*Queue{q}, sharedFrom: map[*Queue]map[*Queue]uint64{}}
		q.shared.Store(shared)
	}
	q.mu.Unlock()
	if shared == nil {
		return nil, nil
	}
	shared.membershipMu.Lock()
	defer shared.membershipMu.Unlock()
	shared.mu.Lock()
	free := len(shared.queues) == 0
	if free {
		shared.queues = []*Queue{q}
	}
	shared.mu.Unlock()
	if free {
		return nil, nil
	}
	shared.lastNumber++
	r.ID = connQueueID(r.ID, shared.lastNumber)
	b := m.newQueue(r)
	b.shared.Store(shared)
	if err := b.createRecord(nil); err != nil {
		return nil, err
	}
	m.setup.Inc()
	return b, shared.addQueue(b)
}

// addQueue adds b to the session: it gets all messages from here on.
func (ss *sharedSession) addQueue(b *Queue) error {
	ss.mu.Lock()
	defer ss.mu.Unlock()
	sharedFrom := map[*Queue]uint64{}
	for _, older := range ss.queues {
		older.lock()
		err := older.loadExtent()
		sharedFrom[older] = older.ledger.endSeq()
		older.mu.Unlock()
		if err != nil {
			return err
		}
	}
	ss.queues, ss.sharedFrom[b] = append(ss.queues, b), sharedFrom
	return nil
}

// deliverMessage delivers d to all queues, or to one in balance mode. It succeeds if any of them accepts d. tx is nil for a
// message that is not stored. The lock stays taken meanwhile, so that all queues have the same order.
func (ss *sharedSession) deliverMessage(tx *txn.Tx, d Delivery) (err error) {
	ss.mu.Lock()
	defer ss.mu.Unlock()
	to := ss.queues
	switch {
	case len(ss.queues) == 0:
		to = []*Queue{ss.sessionQueue}
	case ss.mode == Balance:
		to = []*Queue{ss.chooseQueue(&d)}
	}
	d.Owned = d.Owned && len(to) == 1
	if tx != nil {
		d.Ticket, d.Follows = tx.Issue(ss.sessionQueue.id), ticket.ID{} // sharedFrom needs ascending sequence numbers
	}
	for i, q := range to {
		if refusal := q.deliver(tx, &d); i == 0 || refusal == nil {
			err = refusal
		}
	}
	for _, q := range append(slices.Clone(ss.queues), ss.sessionQueue) {
		q.recordTicket(tx, d.Ticket) // a gap for each message would make the ledger grow
	}
	return err
}

// chooseQueue returns the next queue in rotation that has a connection and room for d.
// The caller has locked ss.mu.
func (ss *sharedSession) chooseQueue(d *Delivery) *Queue {
	n := len(ss.queues)
	at := ss.nextTurn % n
	for i := range n {
		if k := (ss.nextTurn + i) % n; ss.queues[k].isOnlineWithRoom(d) {
			at = k
			break
		}
	}
	ss.nextTurn = (at + 1) % n
	return ss.queues[at]
}

func (q *Queue) isClosed() bool {
	q.lock()
	defer q.mu.Unlock()
	return q.closed
}

// closeConnections detaches all connections, closes them with reason, and merges their queues into the
// session's own.
func (ss *sharedSession) closeConnections(reason packet.Reason) error {
	if ss == nil {
		return nil
	}
	ss.membershipMu.Lock()
	defer ss.membershipMu.Unlock()
	further := ss.removeQueues()
	for _, q := range append(further, ss.sessionQueue) {
		q.lock()
		a := q.detachConsumer()
		q.mu.Unlock()
		a.close(reason)
	}
	return mergeQueues(ss.sessionQueue, further...)
}

// endConnQueues deletes the queues of further connections when ended, the session's own queue, has
// ended.
func (ss *sharedSession) endConnQueues(ended *Queue, reason packet.Reason, cause endCause) {
	if ss == nil || ss.sessionQueue != ended {
		return
	}
	for _, b := range ss.removeQueues() {
		b.endSession(reason, cause)
	}
}

// removeQueues removes all queues from the session and returns those other than its own.
func (ss *sharedSession) removeQueues() []*Queue {
	list := ss.connQueues()
	ss.mu.Lock()
	defer ss.mu.Unlock()
	ss.queues = nil
	clear(ss.sharedFrom)
	return list
}

// connQueues returns the queues other than the session's own.
func (ss *sharedSession) connQueues() []*Queue {
	if ss == nil {
		return nil
	}
	ss.mu.Lock()
	defer ss.mu.Unlock()
	return slices.DeleteFunc(slices.Clone(ss.queues), func(q *Queue) bool { return q == ss.sessionQueue })
}

package upgrade

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/mqadmin/mqadmin/internal/engine/group"
	"github.com/mqadmin/mqadmin/internal/engine/queue"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/mqtt/ticket"
	"github.com/mqadmin/mqadmin/internal/mqtt/topic"
	"github.com/mqadmin/mqadmin/internal/storage/msgstore"
)

// This file converts the queues of sessions, and the redispatch queues.

func (c *converter) convertQueues() (failure error) {
	err := c.Store.Queues(func(name message.SessionID, on msgstore.QueueInfo) bool {
		if msgstore.IsInternal(name) {
			return true
		}
		q := &oldQueue{c: c, name: name, session: queue.SessionOfStored(name)}
		if err := q.convert(on); err != nil {
			failure = fmt.Errorf("session %s: %w", q.session, err)
		}
		return failure == nil
	})
	return cmp.Or(failure, err)
}

// convertRecords gives each subscription that is inside the record of its session a record of its own.
func (c *converter) convertRecords() (failure error) {
	err := c.Store.Sessions(func(r *message.SessionRecord) bool {
		if subs := r.Subscriptions; len(subs) > 0 {
			r.InGroups = r.InGroups || slices.ContainsFunc(subs, func(s message.Subscription) bool { return topic.IsShared(s.Filter) })
			r.Subscriptions = nil
			c.batch.PutSubscriptions(r.ID, subs)
			c.batch.PutSession(r)
			failure = c.commitIfFull()
		}
		return failure == nil
	})
	return cmp.Or(failure, err)
}

// oldQueue is a queue during its conversion.
type oldQueue struct {
	c             *converter
	name, session message.SessionID
	number        uint64
	record        *message.SessionRecord
	// copied is the position up to which another node has fetched the queue from the replica, or 0.
	copied, keptAt msgstore.Position
	withheld       map[uint64]bool
	stamp          uint64 // of the session's registration, if the node of the store still owns it
	ledger         *queue.StoredLedger
	segments       group.Segments
	previous       ticket.Time // of the last entry that is not a job
}

// isRedispatch reports whether the queue has messages that an ended or offline session has given up.
func (q *oldQueue) isRedispatch() bool {
	return strings.Contains(q.name.ClientID, "\x00left") || strings.Contains(q.name.ClientID, "\x00pass")
}

func (q *oldQueue) convert(on msgstore.QueueInfo) (err error) {
	c := q.c
	q.ledger, err = queue.ReadStoredLedger(c.Store, q.name)
	if err != nil {
		return err
	}
	if err = q.convertInbound(); err == nil && on.Messages > 0 {
		if err = errors.Join(q.load(), q.loadWithheld()); err == nil {
			err = eachPage(c.Store, q.name, queue.SeqOf(queueTime), q.convertPage)
		}
	}
	if err != nil {
		return err
	}
	if q.isRedispatch() {
		c.batch.DeleteSession(q.name)
	}
	return c.commitIfFull()
}

// convertInbound lets the inbound packet identifiers of the owner replace those of former owners.
func (q *oldQueue) convertInbound() error {
	if s, ok := q.c.Metadata.Session(q.name); ok && s.Owner == q.c.Node && len(s.Sources) == 0 {
		q.ledger.InitStamp(s.Stamp.Time)
		q.ledger.Save(q.c.batch)
	}
	ids, err := q.c.Store.Inbound(q.name)
	for _, in := range ids {
		if !in.Routed {
			q.c.unrouted[in.ID] = true
		}
	}
	return err
}

func (q *oldQueue) load() (err error) {
	store := q.c.Store
	if s, ok := q.c.Metadata.Session(q.session); ok {
		q.copied = findCopied(s, store)
		if s.Owner == q.c.Node {
			q.stamp = s.Stamp.Time
		}
	}
	q.number, q.keptAt, err = store.DescribeOld(q.name)
	if err != nil {
		return err
	}
	owner := q.session
	if q.isRedispatch() {
		owner = q.name
	}
	q.record, err = store.Session(owner)
	if err != nil {
		return err
	}
	q.record = cmp.Or(q.record, &message.SessionRecord{Epoch: message.Epoch{Cluster: q.c.Metadata.ClusterID()}})
	value, err := store.Meta(metaSegments + q.name.Key())
	if err == nil {
		q.segments, err = group.DecodeSegments(value)
	}
	return err
}

func (q *oldQueue) loadWithheld() error {
	value, err := q.c.Store.Meta(prefixWithheld[1:] + q.name.Key())
	if len(value) == 0 {
		return err
	}
	var record struct{ Doubts []struct{ Seqs []uint64 } }
	err = json.Unmarshal(value, &record)
	q.withheld = map[uint64]bool{}
	for _, part := range record.Doubts {
		for _, seq := range part.Seqs {
			q.withheld[seq] = true
		}
	}
	return err
}

func (q *oldQueue) convertPage(page []msgstore.Stored) error {
	c, segments := q.c, len(q.segments)
	for _, s := range page {
		s.Position = max(s.Position, q.keptAt) // a copy from before keptAt may no longer have the message
		switch isUnsent := s.Entry.State == msgstore.Queued; {
		case q.isRedispatch():
			q.convertGivenUp(s)
		case isUnsent && q.copied != 0 && s.Position <= q.copied, c.siblings.recordAndCompare(q, s):
		case isUnsent && q.isMember(&s.Entry):
			segment := c.addJob(ticket.ID{Run: c.deriveRun(q.name.Key(), q.number), Time: queueTime}, s, q.record.Epoch.Cluster)
			if _, ok := q.segments[segment]; !ok {
				q.segments[segment] = nil
			}
		default:
			q.addTicket(s)
		}
		c.batch.Dequeue(q.name, s.Seq) // last, so that a shared message is not written again
	}
	q.ledger.Save(c.batch)
	if len(q.segments) > segments {
		c.batch.PutMeta(metaSegments+q.name.Key(), q.segments.AppendBinary(nil))
	}
	return c.commitIfFull()
}

// isMember reports whether an entry belongs to a group that the session has not left. Otherwise the group may have ended, and
// would drop the job.
func (q *oldQueue) isMember(e *msgstore.Entry) bool {
	return e.Group != "" && slices.ContainsFunc(q.record.Subscriptions, func(sub message.Subscription) bool {
		name, filter, _ := topic.SplitShare(sub.Filter)
		return name == e.Group && filter == e.Filter
	})
}

// convertGivenUp handles an entry of a redispatch queue. No other member may get a message that was sent with QoS 2 [MQTT-4.8.2-5].
func (q *oldQueue) convertGivenUp(s msgstore.Stored) {
	switch e := s.Entry; {
	case e.State == msgstore.Released:
	case e.Group == "" || e.QoS == 2 && e.State == msgstore.Sent:
		q.c.countEnded(q.session, s.Message)
	default:
		q.c.addJob(ticket.ID{Run: q.c.deriveRun(q.name.Key(), q.number), Time: ticket.Time(q.number)}, s, q.record.Epoch.Cluster)
	}
}

// maxGap separates the gaps that finished entries leave from the ranges that were reserved for imports, which the other copy of
// the store may have used.
const maxGap = 1 << 20

// addTicket keeps an entry in its queue. Jobs have a run of their own without filled gaps, because a job that is missing here
// may be in a segment, and must not count as done.
func (q *oldQueue) addTicket(s msgstore.Stored) {
	e, at := &s.Entry, queueTime+ticket.Time(s.Seq)
	e.Ticket = ticket.Ticket{ID: ticket.ID{Run: q.c.deriveRun(q.name.Key(), q.number), Time: at}, Previous: at - 1}
	if e.Group != "" {
		e.Ticket.Run = q.c.deriveRun(q.name.Key()+"\x00jobs", q.number)
		e.Job = q.c.acceptJob(&s)
		e.Job.DispatchID = e.Ticket.ID
	} else {
		if at-q.previous < maxGap {
			e.Ticket.Previous = q.previous
		}
		q.previous, e.Filter = at, ""
	}
	if !q.withheld[s.Seq] {
		e.To.Selector = msgstore.SelectByStamp(q.stamp)
	}
	s.Seq = q.ledger.Add(e.Ticket)
	q.c.batch.Reinsert(q.name, s)
}

// siblings finds the copies of a message in the queues of several connections of one session, which follow each other in the store.
type siblings struct {
	session message.SessionID
	first   map[message.ID]uint64 // the number of the first queue that has the message
}

// maxSiblings limits siblings.first to about 10 MB. Further messages may arrive twice.
const maxSiblings = 100_000

// recordAndCompare reports whether an earlier queue of the same session has a message.
func (l *siblings) recordAndCompare(q *oldQueue, s msgstore.Stored) bool {
	if s.Message.ID.IsZero() || s.Entry.Group != "" {
		return false
	}
	if l.session != q.session {
		*l = siblings{q.session, map[message.ID]uint64{}}
	}
	first, ok := l.first[s.Message.ID]
	if !ok && len(l.first) < maxSiblings {
		l.first[s.Message.ID] = q.number
	}
	return ok && first != q.number
}

package queue

import (
	"cmp"
	"context"
	"slices"
	"sort"
	"sync/atomic"

	"github.com/mqadmin/mqadmin/internal/engine/txn"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/mqtt/ticket"
	"github.com/mqadmin/mqadmin/internal/storage/msgstore"
)

// Merge combines a page from another store with the queue of a session, and waits until the result is durable. Pages may be merged
// in any order, and more than once.
func (m *Manager) Merge(ctx context.Context, id message.SessionID, p Page) error {
	q := m.Get(id)
	if q == nil || !q.stored {
		return ErrNoSession
	}
	if len(p.Entries) > 0 {
		if err := m.cfg.Txns.Admit(); err != nil {
			return err
		}
	}
	defer q.wakeConsumer()
	for isFirst := true; isFirst || p.Span.After < p.Span.Until; isFirst = false {
		release := q.preload(firstSeqAfter(p.Span.After), len(p.Entries)+q.m.pageSize)
		err := q.commitAndWait(ctx, func(tx *txn.Tx) error {
			defer release()
			if err := cmp.Or(ctx.Err(), q.prepareChange(), q.loadInbound()); err != nil {
				return err
			}
			return (&merger{q: q, tx: tx, page: &p}).mergeFront()
		})
		if err != nil {
			return err
		}
	}
	return nil
}

// merger combines one Page with the queue, in one transaction. ticket.Merge pairs the versions of each entry, and the higher state wins:
//
//	ours      theirs    result
//	unseen    waiting   the entry is inserted at the place of its ticket
//	waiting   sent      their version replaces ours, with its packet identifier
//	waiting   done      our version is deleted
//	done      sent      nothing changes
//
// States only rise, so merging a page again changes nothing. The caller has locked Queue.mu.
type merger struct {
	q         *Queue
	tx        *txn.Tx
	page      *Page
	window    map[uint64]*entry
	reoffered reoffered // as it was before the page
	// losers are the versions whose packet identifiers the queue no longer uses, and the client may still hold.
	losers []Stored
}

// mergeFront merges the beginning of the page and removes it from the page. It may not get further, because the queue can have far more
// entries within the span than the page has, and a transaction has to be short.
func (g *merger) mergeFront() error {
	q, p := g.q, g.page
	ours, span, err := q.newReader().readSpan(p.Span, PageEntries)
	if err != nil {
		return err
	}
	if slices.ContainsFunc(p.Entries, func(s Stored) bool { return q.needsMessage(&s) }) {
		return ErrChanged // the queue was replaced after ListNeeded
	}
	q.eviction = nil // messages may enter before its position
	if p.IsSplitBrain || p.History.HasDiverged {
		q.recordDivergence()
	}
	g.tx.Sync()
	g.tx.Issuer().Observe(p.Span.Until)
	if p.Span.After == 0 {
		g.mergeInbound()
	}
	n := sort.Search(len(p.Entries), func(i int) bool { return p.Entries[i].Entry.Ticket.Time > span.Until })
	theirs, seen := p.Entries[:n], p.Seen.Within(span)
	p.Entries, p.Span.After = p.Entries[n:], span.Until
	g.window = q.inflight.entriesBySeq()
	g.reoffered = q.findReoffered()
	for _, pair := range ticket.Merge(versionOf(q.ledger.seen, ours), versionOf(seen, theirs)) {
		g.mergePair(pair, ours, theirs)
	}
	q.ledger.addAll(seen)
	for _, s := range g.losers {
		g.addRelease(s)
	}
	return nil
}

func versionOf(seen ticket.Set, list []Stored) ticket.Version {
	v := ticket.Version{Seen: seen, Entries: make([]ticket.Entry, len(list))}
	for i := range list {
		v.Entries[i] = ticket.Entry{ID: list[i].Entry.Ticket.ID, State: ticket.Waiting + ticket.State(list[i].Entry.State)}
	}
	return v
}

// mergePair decides between the two versions of one entry. Between equal states, theirs wins if it knows more about a job: that the
// client has made a request, that it is bound, or that it has been counted.
func (g *merger) mergePair(pair ticket.Pair, ourList, theirList []Stored) {
	var ours, theirs Stored
	if pair.OurIndex >= 0 {
		ours = ourList[pair.OurIndex]
	}
	if pair.TheirIndex >= 0 {
		theirs = theirList[pair.TheirIndex]
		theirs.Message = cmp.Or(theirs.Message, ours.Message)
		g.mergeReoffered(pair, &theirs.Entry)
	}
	// An exchange that the present connection has begun has to be finished in any case.
	e := g.window[ours.Seq]
	isOpen := pair.OurIndex >= 0 && e != nil && e.sentHere && g.q.att != nil
	addsRequest := pair.Theirs == pair.Ours && theirs.Entry.Job.Request > ours.Entry.Job.Request
	bindsJob := pair.Ours == ticket.Waiting && theirs.Entry.Job.IsBound
	addsCount := pair.Theirs == pair.Ours && ours.Entry.Job.IsUncounted && !theirs.Entry.Job.IsUncounted && !ours.Entry.Job.IsBound
	if pair.OurIndex >= 0 && !ours.Entry.Job.IsUncounted {
		theirs.Entry.Job.IsUncounted = false
	}
	isHigher := pair.Theirs > pair.Ours || addsRequest || bindsJob || addsCount
	winner, loser := &ours, theirs
	if isHigher && !isOpen {
		winner, loser = &theirs, ours
		if pair.OurIndex >= 0 {
			g.q.removeStored(ours.Seq, g.window)
		}
		if pair.TheirIndex >= 0 {
			g.q.insertEntry(theirs)
		}
	}
	g.reportJob(&ours, &theirs, winner)
	hasOwnID := loser.Entry.QoS == 2 && loser.Entry.PacketID != 0 && ours.Entry.PacketID != theirs.Entry.PacketID
	if hasOwnID && g.mayBeOpen(loser.Message) {
		g.losers = append(g.losers, loser)
	}
}

// reportJob tells the groups the result for a job. A version is zero if its store lacks the entry.
func (g *merger) reportJob(ours, theirs, winner *Stored) {
	isJob := func(s *Stored) bool { return s.Entry.Job.Since != 0 }
	delete(g.q.jobs.overtaking, theirs.Entry.Job.DispatchID) // it has reached the former owner in its order
	switch groups := g.q.m.groups; {
	case groups == nil:
	case isJob(ours) && !isJob(winner):
		groups.OnJobOutdated(g.tx, g.q.sessionID(), new(*ours))
	case isJob(theirs) && isJob(winner):
		groups.OnJobMerged(g.tx, g.q.sessionID(), new(*winner))
	}
}

// mergeInbound combines the inbound packet identifiers. They have no tickets, so the stamps of their connections decide:
//
//   - The identifiers of the later connection replace those of the earlier one, even if it has none. The client has released the
//     others.
//   - The identifiers of a connection that is open here stay in any case, but are marked as possibly released. Such a connection need
//     not be the later one, because a client can leave it unnoticed, and a clock can be wrong.
//   - If both versions are of the same connection, one of them can be an outdated copy. Each identifier then stays with its later
//     message.
func (g *merger) mergeInbound() {
	q, p := g.q, g.page
	q.rememberInbound()
	isLater := p.ConnectedAt > q.ledger.connectedAt
	isInUse := q.att != nil && q.att.ownsInbound
	switch {
	case isLater && isInUse:
		q.inbound.markMaybeReleased()
		q.ledger.recordConnection(p.ConnectedAt)
	case isLater:
		q.inbound.deleteAll(g.tx, q.id)
		q.ledger.recordConnection(p.ConnectedAt)
	case isInUse || p.ConnectedAt < q.ledger.connectedAt:
		q.inbound.markMaybeReleased() // the client may have left this connection, or a clock may be wrong
		return
	}
	if q.opts.Mode != Exclusive {
		q.m.inboundForgotten.Add(len(p.Inbound)) // see joinSession
		return
	}
	for pid, in := range p.Inbound {
		if isLater || q.inbound.hasEarlier(pid, in.ID) {
			if q.inbound.isRouting(pid) { // the connection waits for the result
				continue
			}
			q.inbound.removeID(pid)
		}
		q.inbound.restoreID(pid, in, p.IsSplitBrain || !isLater || isInUse)
		g.tx.Batch().PutInbound(q.id, pid, q.inbound.byID.find(pid).record())
	}
}

func (q *Queue) reportMerge(m *message.Message, isWaiting bool) {
	if q.m.cfg.Tracer != nil {
		q.m.cfg.Tracer.OnMerged(q.id, m, isWaiting)
	}
}

// Where a merge meets two versions of a QoS 2 entry, the winner has usually continued the exchange of the loser, and the client holds
// nothing of the losing version. That is not certain once the stores of a session have diverged: after a split brain, or after one of
// them has dropped a message, which then looks like a completed one. From then on, the client gets PUBREL for the identifier of each
// version that loses.

// divergence is History.HasDiverged. It is stored in the record of the session, and never ends.
type divergence struct {
	hasHappened atomic.Bool
	isSaved     bool // guarded by Queue.mu
}

func (d *divergence) isUnsaved() bool { return d.hasHappened.Load() != d.isSaved }

// recordDivergence has the fact saved with the next change of the queue. The connections of a shared session have one divergence.
func (q *Queue) recordDivergence() { q.sessionQueue().divergence.hasHappened.Store(true) }

// RecordSplitBrain records that the stores of a session have diverged. Later batches are durable only together with that fact.
func (m *Manager) RecordSplitBrain(id message.SessionID) {
	q := m.Get(id)
	if q == nil {
		return
	}
	q.mu.Lock()
	q.recordDivergence()
	isUnsaved := q.divergence.isUnsaved()
	q.mu.Unlock()
	if isUnsaved {
		q.saveRecord()
	}
}

// mayBeOpen reports whether the client may still wait for the PUBREL of a version that has lost. The other store may have dropped an
// expired message without having saved that yet.
func (g *merger) mayBeOpen(m *message.Message) bool {
	return g.q.divergence.hasHappened.Load() || m.Expired(g.tx.Millis())
}

// A client keeps the packet identifier of a QoS 2 message until PUBREL, and drops every PUBLISH with that identifier as a repetition. If
// it holds the identifier of a version that has lost a merge, a later message would be lost in that way. So the merge adds a release: an
// entry without a payload, whose only packet is PUBREL. See mayBeOpen.

// releaseExpiry marks the message of a release. It is in the past, so that a release is never sent as a PUBLISH.
const releaseExpiry = 1

// isRelease reports whether a message stands for a packet identifier only. That includes retired entries.
func isRelease(m *message.Message) bool {
	return m.Expires == releaseExpiry || m.Expires == retiredExpiry
}

// addRelease adds the release for a QoS 2 message whose identifier the client may hold.
func (g *merger) addRelease(s Stored) {
	if !isRelease(s.Message) {
		release := newRelease(s.Message.Mountpoint, s.Message.Topic, s.Entry.PacketID)
		release.Entry.Ticket = g.tx.Issue(g.q.id)
		g.q.insertEntry(release)
	}
}

// newRelease returns a release without a ticket.
func newRelease(mountpoint, topic string, pid uint16) Stored {
	return Stored{
		Message: &message.Message{Mountpoint: mountpoint, Topic: topic, QoS: 2, Expires: releaseExpiry},
		Entry:   msgstore.Entry{QoS: 2, State: msgstore.Released, PacketID: pid},
	}
}

// dropRelease deletes a release that is not needed, because a message has its identifier or the client has discarded its
// state.
func (c *contents) dropRelease(s Stored) {
	c.backlog.uncountStored()
	c.deleteStored(s.Seq)
}

package router

import (
	"cmp"
	"errors"
	"slices"

	"github.com/mqadmin/mqadmin/internal/base/wake"
	"github.com/mqadmin/mqadmin/internal/cluster/peer"
	"github.com/mqadmin/mqadmin/internal/engine/disklist"
	"github.com/mqadmin/mqadmin/internal/engine/group"
	"github.com/mqadmin/mqadmin/internal/engine/group/dispatch"
	"github.com/mqadmin/mqadmin/internal/engine/outbox"
	"github.com/mqadmin/mqadmin/internal/engine/queue"
	"github.com/mqadmin/mqadmin/internal/engine/session"
	"github.com/mqadmin/mqadmin/internal/engine/txn"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/mqtt/ticket"
	"github.com/mqadmin/mqadmin/internal/observe/tap"
	"github.com/mqadmin/mqadmin/internal/storage/msgstore"
)

// routeMessage matches m once and sends it to all destinations. After an error no destination has it. traced is usually nil.
func (r *Router) routeMessage(recent *recentMatches, m *message.Message, o *session.PublishOptions, p *pending, traced *tap.Record) error {
	p.isAccepted = o.IsRepeat
	if o.IsRepeat {
		p.addMatched(1)
		r.cfg.Txns.Do(func(tx *txn.Tx) {
			tx.Confirm()
			tx.Answer(p.finishFunc)
		})
		return nil
	}
	if o.Due != 0 {
		return r.storeDelayed(m, o, p)
	}
	return r.sendToDestinations(r.findDestinations(recent, m, forAll), &recent.delivery, m, o, p, traced)
}

// findOnlyQueue returns the queue of a clean session on this node, if that is the only destination and cannot refuse the publisher.
// Such a message needs neither an acceptance nor a pending. to may be nil.
func (r *Router) findOnlyQueue(to *scratch, o *session.PublishOptions) *queue.Queue {
	if to == nil || len(to.hits) != 1 || o.Inbound != nil {
		return nil
	}
	others := len(to.durable) + len(to.nodes) + len(to.groups) + len(to.histories) + to.withheld
	if others > 0 || r.cfg.Queues.MayHaveFull() {
		return nil
	}
	return r.cfg.Queues.FindUnstored(&to.hits[0].place, to.hits[0].id)
}

// deliverToOnlyQueue is sendToDestinations for a result of findOnlyQueue.
func (r *Router) deliverToOnlyQueue(q *queue.Queue, to *scratch, d *queue.Delivery, m *message.Message, w wake.Waker) error {
	r.former.recordMessage(m, to.index)
	r.counters.matchesLocal.Inc()
	to.hits[0].describe(d, m)
	d.Waker, d.Owned = w, to.isOwned(m, w)
	err := q.DeliverUnstored(d)
	*d = queue.Delivery{}
	return ignoreDrop(err)
}

// sendToDestinations is routeMessage after the match. d is empty memory for the deliveries.
func (r *Router) sendToDestinations(
	to *scratch, d *queue.Delivery, m *message.Message, o *session.PublishOptions, p *pending, traced *tap.Record,
) error {
	if to.isEmpty() && len(to.histories) == 0 && o.Inbound == nil { // there is nothing to check or to store
		r.recordAccepted(m, to, p, traced)
		if o.Receipt != nil {
			noteDiscard(o.Receipt, m, to, p.matched, 0)
		}
		return nil
	}
	var a acceptance // a composite literal would copy the options twice
	a.scratch, a.r = to, r
	a.p, a.traced = p, traced
	a.o = *o
	a.m = r.recordSender(m, o.Sender, to)
	a.isQueued = m.QoS > 0 || o.Inbound != nil
	if err := a.checkQueues(); err != nil {
		return err
	}
	if len(a.hits) > 0 {
		r.former.recordMessage(m, a.index)
	}
	a.jobs = a.groups[:a.declared]
	if len(a.groups) > 0 && (a.isQueued || r.cfg.Settings().UpgradeQoS) {
		a.jobs = a.groups
	}
	isQueuedForNodes := a.isQueued && len(a.nodes) > 0
	a.spoolsClean = isQueuedForNodes && (o.Inbound != nil || r.mustSpool(a.nodes))
	isQueuedForDurable := a.isQueued && len(a.durable) > 0
	if o.Inbound != nil || len(a.jobs) > 0 || a.spoolsClean || isQueuedForDurable {
		if err := a.commit(); err != nil {
			return err
		}
	}
	if len(a.histories) > 0 && !a.isInHistories {
		a.commitHistories()
	}
	r.recordAccepted(m, to, p, traced)
	if o.Inbound == nil {
		a.sendUnstored(d)
	}
	if o.Receipt != nil {
		noteDiscard(o.Receipt, m, to, p.matched, a.droppedJobs)
	}
	return nil
}

func (r *Router) recordAccepted(m *message.Message, to *scratch, p *pending, traced *tap.Record) {
	p.isAccepted = true
	if to.isEmpty() {
		r.cfg.Unmatched.Add(m)
	}
	r.countWithheld(to, p)
	if traced != nil {
		r.traceDestinations(traced, to)
	}
}

// countWithheld counts the subscriptions that screens have left out, as their queues would.
func (r *Router) countWithheld(to *scratch, p *pending) {
	if to.withheld > 0 {
		p.matched += to.withheld
		r.cfg.Queues.CountWithheld(to.withheld)
	}
}

// mustSpool reports whether a message for the clean sessions of other nodes has to wait in an outbox.
func (r *Router) mustSpool(nodes []remoteNode) bool {
	return r.outboxes.HasUnsentForClean() || slices.ContainsFunc(nodes, func(n remoteNode) bool { return n.hasClean && !r.cfg.Links.IsUp(n.id) })
}

func (r *Router) hasReceived(m *message.Message, id message.SessionID, g group.Key) bool {
	return m.QoS == 2 && r.cfg.HasReceived != nil && r.cfg.HasReceived(m.ID, id, g)
}

// acceptance is one PUBLISH with its destinations.
type acceptance struct {
	*scratch
	r *Router
	m *message.Message
	o session.PublishOptions // a pointer would move the options of every message to the heap
	p *pending
	// These say which destinations get the message in the transaction: durable sessions, groups, and the clean sessions of other nodes.
	isQueued, spoolsClean bool
	mayBeRepeat           bool        // a node that cannot be asked may have accepted the message before
	omitsUnreadable       bool        // see checkOutbox
	jobs                  []*roster   // the first of scratch.groups
	traced                *tap.Record // usually nil
	// These are used only if the message goes to a history, is traced, or gets a receipt. receivedAt is group.Arrival.ReceivedAt.
	receivedAt    ticket.Time
	isInHistories bool
	droppedJobs   int
	arrival       group.Arrival // see arrivalAt
}

// commit checks all limits, and then adds the message to all queues in one transaction.
func (a *acceptance) commit() error {
	txns := a.r.cfg.Txns
	txns.AwaitRoom(a.o.Waker)
	tx := txns.Begin(a.o.Waker)
	defer tx.Commit()
	a.mayBeRepeat = a.o.Resent != nil && a.r.cfg.Cluster.MustHoldResent(a.o.Resent.Session)
	if err := cmp.Or(a.checkSessions(tx), a.checkOthers(tx)); err != nil {
		return err
	}
	if a.o.Inbound != nil {
		if err := a.o.Inbound.StoreInbound(tx); err != nil {
			return err
		}
		a.deliverCleanAfter(tx)
	}
	a.p.addDestination()
	tx.Answer(a.p.finishFunc)
	for i := 0; a.isQueued && i < len(a.durable); i++ {
		a.addToSession(tx, &a.durable[i])
	}
	for _, n := range a.nodes {
		if a.spoolsClean && n.hasClean {
			a.addForClean(tx, a.chooseForClean(tx, n.id))
		}
	}
	if isTracedJob := a.traced != nil && len(a.jobs) > 0; isTracedJob {
		a.receivedAt = a.r.groups.IssueReceipt(tx)
		a.traced.JobID = a.m.FindJobID(int64(a.receivedAt)).String()
	} else if len(a.histories) > 0 || a.needsReceiptTime() {
		a.receivedAt = a.r.groups.IssueReceipt(tx)
	}
	for i := range a.jobs {
		if a.r.hasReceived(a.m, message.SessionID{}, a.groups[i].key) {
			a.p.matched++
			continue
		}
		a.p.addDestination()
		if a.o.Receipt != nil {
			a.acceptWithReceipt(tx, a.groups[i])
		} else if a.r.groups.Accept(tx, a.arrivalAt(a.groups[i])) != group.Unmatched {
			a.p.matched++
		}
	}
	if len(a.histories) > 0 && tx.HasWrites() {
		a.addToHistories(tx)
	}
	return nil
}

func (a *acceptance) checkSessions(tx *txn.Tx) error {
	needsDisk := a.o.Inbound != nil
	for i := 0; a.isQueued && i < len(a.durable); i++ {
		h := &a.durable[i]
		if t := a.chooseForSession(tx, h); h.sub.session().Owner == a.r.cfg.Self && !t.IsResent {
			needsDisk = needsDisk || h.sub.qos > 0
		} else if err := a.checkOutbox(tx, t); err != nil {
			return err
		}
	}
	if needsDisk {
		return a.r.cfg.Txns.Admit()
	}
	return nil
}

func (a *acceptance) checkOthers(tx *txn.Tx) error {
	for _, n := range a.nodes {
		if a.spoolsClean && n.hasClean {
			if err := a.r.outboxes.Check(tx, a.chooseForClean(tx, n.id)); err != nil {
				return err
			}
		}
	}
	if t, isHeld := a.chooseForOwnClean(tx); isHeld {
		if err := a.r.outboxes.Check(tx, t); err != nil {
			return err
		}
	}
	return a.checkGroups(tx)
}

func (a *acceptance) policy() dispatch.Policy {
	if a.o.SharePolicy != "" {
		return dispatch.Policy(a.o.SharePolicy)
	}
	return a.r.cfg.Settings().Policy
}

// prepareArrival sets the fields of a.arrival that are the same for all groups.
func (a *acceptance) prepareArrival() {
	in := &a.arrival
	in.Message, in.Policy = a.m, a.policy()
	in.MustStore, in.Done = a.o.Inbound != nil, a.p.finishFunc
	in.MayRefuse, in.WillRetry = a.mayRefuse(), a.o.Full != nil
	in.MayOverdraw, in.Resent = a.o.MayOverdraw, a.o.Resent
	in.IsOwned = a.isOwned(a.m, a.o.Waker)
}

// arrivalAt describes the message for a group. The result is valid until the next call.
func (a *acceptance) arrivalAt(g *roster) *group.Arrival {
	if a.arrival.Message == nil {
		a.prepareArrival()
	}
	a.arrival.Key, a.arrival.Roster = g.key, g
	a.arrival.ReceivedAt = a.receivedAt
	return &a.arrival
}

// addToSession adds the message to the queue of a durable session, or to its outbox if the queue is not open here.
func (a *acceptance) addToSession(tx *txn.Tx, h *hit) {
	r, s, t := a.r, h.sub.session(), a.chooseForSession(tx, h)
	if r.hasReceived(a.m, h.id, group.Key{}) || a.omitsUnreadable && a.isOmitted(tx, t) {
		a.p.matched++
		return
	}
	d := newDelivery(a.m, &h.sub, h.ids)
	d.Stamp, d.HasSources = s.Stamp.Time, len(s.Sources) > 0
	if s.Owner == r.cfg.Self && !t.IsResent && !r.outboxes.Has(tx, t) {
		if err := r.cfg.Queues.Enqueue(tx, &h.place, h.id, &d); err == nil || errors.Is(err, queue.ErrFull) {
			r.counters.matchesLocal.Inc()
			a.p.matched++
			return
		}
	}
	a.addToOutbox(tx, t, msgstore.Entry{
		QoS: d.QoS, Retain: d.Retain, SubscriptionIDs: d.SubscriptionIDs,
		To: msgstore.Address{ClientID: h.id.ClientID, Selector: msgstore.SelectByStamp(s.Stamp.Time), Cluster: r.ClusterID()},
	})
}

func (a *acceptance) addToOutbox(tx *txn.Tx, t outbox.Target, e msgstore.Entry) {
	a.p.addMatched(1)
	it := &disklist.Item{Stored: msgstore.Stored{Message: a.m, Entry: e}, IsStored: a.o.Inbound != nil, Done: a.p.finishFunc}
	if t.IsResent && a.mayBeRepeat {
		a.r.outboxes.AddResent(tx, t, it, max(len(a.durable), 1), *a.o.Resent)
	} else {
		a.r.outboxes.Add(tx, t, it, max(len(a.durable), 1))
	}
}

func (a *acceptance) addForClean(tx *txn.Tx, t outbox.Target) {
	a.addToOutbox(tx, t, msgstore.Entry{To: msgstore.Address{Selector: msgstore.SelectByIndex(a.index)}})
}

// deliverCleanAfter delivers the message to the clean sessions of this node after its batch. If the node fails before, the publisher
// sends the message again as a new one.
func (a *acceptance) deliverCleanAfter(tx *txn.Tx) {
	a.r.counters.matchesRemote.Add(len(a.nodes))
	if len(a.hits) == 0 {
		return
	}
	if t, isHeld := a.chooseForOwnClean(tx); isHeld {
		a.addForClean(tx, t)
		return
	}
	r, m, hits := a.r, a.m, slices.Clone(a.hits)
	a.p.matched += len(hits)
	r.counters.matchesLocal.Add(len(hits))
	deliver := func(_ error, w wake.Waker) {
		for _, h := range hits {
			d := newDelivery(m, &h.sub, h.ids)
			d.Clean, d.Waker = true, w
			r.cfg.Queues.Deliver(h.id, d, func(error) {}) // the queue counts a loss
		}
	}
	tx.OnDurable(func(tx *txn.Tx) { tx.Reply(deliver) })
}

// sendUnstored sends the message to the destinations that need no transaction. d is empty memory for the deliveries.
func (a *acceptance) sendUnstored(d *queue.Delivery) {
	isOwned := a.isOwned(a.m, a.o.Waker)
	d.Waker, d.Owned = a.o.Waker, isOwned
	a.r.deliverToSessions(a.hits, d, a.m, a.p)
	for i := 0; !a.isQueued && i < len(a.durable); i++ {
		if a.durable[i].sub.session().Owner == a.r.cfg.Self {
			a.r.deliverToSessions(a.durable[i:i+1], d, a.m, a.p)
		}
	}
	*d = queue.Delivery{}
	if len(a.nodes) > 0 {
		a.forwardToNodes(isOwned)
	}
	for i := len(a.jobs); i < len(a.groups); i++ {
		a.p.matched++
		(&directSend{r: a.r, group: a.groups[i], message: a.m, policy: a.policy(), isOwned: isOwned}).run(a.o.Waker)
	}
}

// deliverToSessions delivers m to sessions of this node. d has the fields that all deliveries share.
func (r *Router) deliverToSessions(hits []hit, d *queue.Delivery, m *message.Message, p *pending) {
	if len(hits) == 0 {
		return
	}
	r.counters.matchesLocal.Add(len(hits))
	p.addMatched(len(hits))
	for i := range hits {
		h := &hits[i]
		h.describe(d, m)
		r.cfg.Queues.DeliverAt(&h.place, h.id, d, p.onDeliveredFunc)
	}
}

// describe sets the fields of d that depend on the session.
func (h *hit) describe(d *queue.Delivery, m *message.Message) {
	setDelivery(d, m, &h.sub, h.ids)
	d.Clean = h.sub.registration == nil
}

// forwardToNodes sends one frame to each node with clean sessions for the message. QoS 0 also goes to durable sessions this way.
func (a *acceptance) forwardToNodes(isOwned bool) {
	r := a.r
	r.counters.matchesRemote.Add(len(a.nodes))
	f := peer.Publish{Applied: a.index, Message: a.m, Addressed: true, Waker: a.o.Waker, Owned: isOwned}
	for _, node := range a.nodes {
		switch {
		case !a.isQueued:
			a.p.matched++ // without an answer
			f.Recipients = node.recipients
			r.cfg.Links.Forward(node.id, f, &r.atMostOnce)
		case node.hasClean && !a.spoolsClean:
			a.p.addMatched(1)
			r.cfg.Links.Forward(node.id, f, a.p)
		}
	}
}

// A receiver has two outboxes. The second one has the messages that may be repeats, and those behind them.
// Only a subscription with QoS 2 needs it.

func (a *acceptance) chooseOutbox(tx *txn.Tx, t outbox.Target, qos byte) outbox.Target {
	t.IsResent = a.mayBeRepeat && qos == 2 || a.r.outboxes.FollowsResent(tx, t, a.m)
	return t
}

func (a *acceptance) chooseForSession(tx *txn.Tx, h *hit) outbox.Target {
	return a.chooseOutbox(tx, outbox.Target{Kind: outbox.ToSession, Session: h.id}, min(h.sub.qos, a.m.QoS))
}

// chooseForClean is for another node, whose subscriptions this one does not know.
func (a *acceptance) chooseForClean(tx *txn.Tx, node message.NodeID) outbox.Target {
	return a.chooseOutbox(tx, outbox.Target{Kind: outbox.ToCleanSessions, Node: node}, a.m.QoS)
}

// chooseForOwnClean returns false if the clean sessions of this node get the message without an outbox.
func (a *acceptance) chooseForOwnClean(tx *txn.Tx) (t outbox.Target, isHeld bool) {
	if a.o.Inbound != nil && slices.ContainsFunc(a.hits, func(h hit) bool { return h.sub.qos == 2 }) {
		t = a.chooseForClean(tx, a.r.cfg.Self)
	}
	return t, t.IsResent
}

// A history is not a subscriber. It has no limit that could refuse a message, and does not count as a match. It shares the batch of a
// message that needs the disk anyway. Otherwise it has a batch of its own, whose failure the publisher does not see.

// addToHistories has to follow all other destinations of the transaction.
func (a *acceptance) addToHistories(tx *txn.Tx) {
	for _, g := range a.histories {
		a.r.groups.AddToHistory(tx, a.arrivalAt(g))
	}
	a.isInHistories = true
}

// commitHistories makes the publisher wait for the histories, so that they have each acknowledged message after the loss of this node.
func (a *acceptance) commitHistories() {
	txns, finish := a.r.cfg.Txns, a.p.finishFunc
	txns.AwaitRoom(a.o.Waker)
	tx := txns.Begin(a.o.Waker)
	defer tx.Commit()
	if a.receivedAt == 0 {
		a.receivedAt = a.r.groups.IssueReceipt(tx)
	}
	a.addToHistories(tx)
	a.p.addDestination()
	tx.Answer(func(_ error, w wake.Waker) { finish(nil, w) })
}

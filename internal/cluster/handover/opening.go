package handover

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/mqadmin/mqadmin/internal/base/cadence"
	"github.com/mqadmin/mqadmin/internal/cluster/meta/state"
	"github.com/mqadmin/mqadmin/internal/engine/queue"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
)

// Result is the result of Open.
type Result struct {
	Queue *queue.Queue
	// ReportAsNew says that CONNACK must have session present = 0, so that the client discards its messages in flight.
	ReportAsNew bool
	// PreviousIncomplete says that the previous owner has not handed over all its messages in time, whether it has answered or not.
	PreviousIncomplete bool
	Wait               *Wait // nil if there was no source
}

// Open opens the queue of a session for a client that is connecting: it waits until the former owner has
// closed its connection, and fetches the messages. It returns when every source was asked, at the latest
// after remote_enqueue_timeout; the transfer then continues in the background. See openQueue for o.
func (r *Receiver) Open(ctx context.Context, o queue.OpenRequest, reg state.Registration) (result Result, err error) {
	result.Queue, err = r.openQueue(o, reg)
	if err == nil && reg.Previous != 0 && reg.Previous != r.cfg.Self && reg.Connected {
		err = r.cfg.Metadata.WaitVisible(ctx, reg.Index)
	}
	if err == nil && reg.Present {
		if len(reg.Sources) > 0 {
			err = r.fetchForClient(ctx, &result, reg)
		}
		r.countWithheld(result.Queue)
	}
	if err == nil && reg.ResetPending && !result.ReportAsNew {
		result.ReportAsNew, err = true, r.repeatReset(ctx, result.Queue, reg)
	}
	if err != nil && result.Queue != nil { // no client attaches
		result.Queue.SetOfflineSince(r.cfg.Txns.Clock().Now())
	}
	return result, err
}

// fetchForClient fetches the messages of all sources, as long as the client waits.
func (r *Receiver) fetchForClient(ctx context.Context, result *Result, reg state.Registration) error {
	began := time.Now()
	t := r.Start(result.Queue.ID(), reg.Epoch)
	answers, err := r.awaitSources(ctx, t, time.After(r.cfg.Settings.EnqueueTimeout()))
	if err == nil && answers.storeErr != nil { // the transfer continues as soon as the store works again
		waiting, cancel := context.WithTimeout(ctx, r.cfg.Settings.EnqueueTimeout()-time.Since(began))
		defer cancel()
		t.progress.Await(waiting, func() bool { return t.stored.IsClosed() || len(t.listMissing()) == 0 })
		t.updateMissing() // the transfer may still be waiting for a source whose replica is merged
		answers.missing = t.listMissing()
	}
	result.Wait = t.countWait(began)
	if err == nil && len(answers.missing) > 0 {
		result.PreviousIncomplete = slices.Contains(answers.missing, reg.Previous)
		result.ReportAsNew, err = r.choosePacketIDs(ctx, result.Queue, reg, answers)
		r.recordSplitBrain(reg.ID)
	} else if err == nil && r.sharesHalfWithSealed(reg) {
		err = r.setHalf(ctx, result.Queue, reg.Epoch, !reg.UpperHalf, false)
	}
	return err
}

// awaitSources waits until a transfer has asked every source or is almost done, or limit fires.
func (r *Receiver) awaitSources(ctx context.Context, t *transfer, limit <-chan time.Time) (answers firstAnswers, err error) {
	select {
	case answers = <-t.asked:
		err = answers.err()
	case <-t.almostDone.Done():
	case <-limit:
		t.updateMissing() // a silent source must not hold back what the others have handed over
		answers.missing = t.listMissing()
	case <-ctx.Done():
		err = ctx.Err()
	}
	return answers, err
}

// BeginRegistration announces that this node is about to register a session, and will call Open or
// FetchOffline. The returned function ends that. If the client gave up or the answer was lost, the
// registration may be committed all the same: then the session is offline here, and its queue has to
// be opened.
func (r *Receiver) BeginRegistration(id message.SessionID) (end func()) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.registrations[id]++
	r.awaitOpening(id)
	return func() {
		r.mu.Lock()
		r.registrations[id]--
		if r.registrations[id] == 0 {
			delete(r.registrations, id)
		}
		r.mu.Unlock()
		r.Expect(id)
	}
}

// Expect opens the queue of a session that has moved to this node, in the background, unless a registration will do so. Other
// nodes keep their entries for the session until then.
func (r *Receiver) Expect(id message.SessionID) {
	s, ok := r.cfg.Metadata.Session(id)
	if !ok || !s.Durable {
		return
	}
	lacksMessages := len(s.Sources) > 0 || !r.cfg.Queues.HasQueue(id)
	if lacksMessages && !r.isRegistering(id) {
		r.cfg.Tasks.AddTask(func() { r.openExpected(id) })
	}
}

// beginOpening reports whether the caller may open the queue of a session, because no registration but its own will do so.
// Registrations that begin later wait until end is called; otherwise the caller would take the queue from their client.
func (r *Receiver) beginOpening(id message.SessionID, ownRegistrations int) (end func(), ok bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.awaitOpening(id)
	if r.registrations[id] > ownRegistrations {
		return nil, false
	}
	r.opening[id] = true
	return func() {
		r.mu.Lock()
		defer r.mu.Unlock()
		delete(r.opening, id)
		r.opened.Broadcast()
	}, true
}

// awaitOpening waits until no queue is being opened without its client. The caller has locked r.mu; the wait unlocks it.
func (r *Receiver) awaitOpening(id message.SessionID) {
	for r.opening[id] {
		r.opened.Wait()
	}
}

func (r *Receiver) isRegistering(id message.SessionID) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.registrations[id] > 0
}

// isOpen reports whether a session of this node has a queue for its present tenure.
func (r *Receiver) isOpen(s *state.Session) bool {
	q, ok := r.cfg.Queues.Info(s.ID)
	return ok && q.State != queue.Drain && !(s.HasSource(r.cfg.Self) && isOfFormerTenure(q, s))
}

// openAdopted opens the queue of an offline session that the caller has registered. It returns nil if its client is connecting or has
// connected. If both opened the queue, it could end up with the older registration, and the client would later lose its connection.
func (r *Receiver) openAdopted(id message.SessionID) (*state.Session, error) {
	end, ok := r.beginOpening(id, 1)
	if !ok {
		return nil, nil
	}
	defer end()
	s, ok := r.cfg.Metadata.Session(id)
	if !ok || s.Owner != r.cfg.Self || s.IsConnected() {
		return nil, nil
	}
	return s, r.openOffline(s)
}

// reopenPause is the pause after the queue of an expected session could not be opened.
const reopenPause = 2 * time.Second

// openExpected opens the queue of an expected session, unless a running registration
// will do so.
func (r *Receiver) openExpected(id message.SessionID) {
	end, ok := r.beginOpening(id, 0)
	if !ok {
		return
	}
	defer end()
	s, ok := r.cfg.Metadata.Session(id)
	if !ok || !s.Durable || s.Owner != r.cfg.Self {
		return
	}
	if r.isOpen(s) {
		if len(s.Sources) > 0 && r.findTransfer(s) == nil {
			r.Start(id, s.Epoch)
		}
		return
	}
	if r.cfg.Failover.IsProvisional() && s.Epoch.Index < state.OverlayIndex(0) { // nobody would fetch the queue if the registration is dropped
		return
	}
	if err := r.openOffline(s); err != nil {
		r.cfg.Logger.Error("could not open the queue of a session that moved to this node; retrying", "client", id.String(), "error", err)
		r.cfg.Tasks.Go(func() {
			if cadence.Pause(r.ctx, reopenPause) {
				r.cfg.Tasks.AddTask(func() { r.openExpected(id) })
			}
		})
		return
	}
	r.Start(id, s.Epoch)
}

// openOffline opens the queue of a session without a connection.
func (r *Receiver) openOffline(s *state.Session) error {
	o := queue.OpenRequest{ID: s.ID, Durable: true, Expiry: s.Expiry, Options: r.cfg.Settings.QueueOptions()}
	o.Done = r.cfg.Groups.FormerTickets(s.ID) // the session may have expired here during a netsplit; see state.ExpiryStamp
	reg := state.Registration{Session: *s}
	reg.Present, reg.Previous = true, 0
	q, err := r.openQueue(o, reg)
	if err != nil {
		return err
	}
	since := r.cfg.Txns.Clock().Now()
	if s.OfflineSince > 0 {
		since = time.UnixMilli(s.OfflineSince)
	}
	q.SetOfflineSince(since)
	return nil
}

// openQueue opens the queue of a registered session. The caller sets ID, Durable, Expiry and Options of o.
func (r *Receiver) openQueue(o queue.OpenRequest, reg state.Registration) (*queue.Queue, error) {
	o.Epoch, o.Stamp = reg.Epoch, reg.Stamp.Time
	o.UpperHalf = reg.UpperHalf
	o.ResetPending = reg.ResetPending
	o.Clean = !reg.Present || r.hasEndedQueue(reg)
	o.WillFetch = len(reg.Sources) > 0
	o.IsReturning = reg.HasSource(r.cfg.Self)
	o.SourcesUntil = findSourcesUntil(reg.Sources, r.cfg.Self)
	o.SilentUntil = r.findSilentUntil(&reg.Session, nil)
	o.Durable = o.Durable || o.WillFetch // messages of the sources are stored, even if the session ends with its connection
	o.Subscriptions = func() []message.Subscription { return r.cfg.Metadata.Subscriptions(o.ID) }
	o.MayHaveSources = r.cfg.Failover.MayHaveSources()
	mayLackTombstone := reg.CleanStartStamp == 0 || reg.WithoutQuorum
	if !reg.Present && o.Durable && mayLackTombstone {
		o.Done = r.cfg.Groups.FormerTickets(o.ID) // without a tombstone, dispatchers take the session for its predecessor
	}
	hasTombstone := reg.CleanStartStamp != 0 && reg.CleanStartStamp < reg.Stamp.Time
	isKnownClient := reg.Previous != 0 || hasTombstone || len(o.Done) > 0
	o.HasPredecessor = !reg.Present && o.Durable && isKnownClient
	q, err := r.cfg.Queues.Open(o)
	if o.MayHaveSources != r.cfg.Failover.MayHaveSources() { // EndDoubts may have come too early for this queue
		r.Restart(&reg.Session)
	}
	if err == nil && o.WillFetch {
		r.cfg.Gaps.OnArrival(q)
	}
	if err == nil {
		err = r.cfg.dropCopied(r.ctx, &reg.Session)
	}
	if err != nil || !o.WillFetch || reg.Previous == r.cfg.Self {
		return q, err
	}
	if s, ok := r.cfg.Metadata.Session(o.ID); ok && s.HasForgottenNode(r.cfg.Self) {
		err = q.ResetInFlight() // in flight during the earlier tenure on this node
	}
	return q, err
}

// hasEndedQueue reports whether a session comes from another node, and this one has not yet deleted the queue of its predecessor.
func (r *Receiver) hasEndedQueue(reg state.Registration) bool {
	if reg.CleanStartStamp == 0 || reg.Previous == 0 || reg.Previous == r.cfg.Self || reg.HasSource(r.cfg.Self) {
		return false
	}
	q, ok := r.cfg.Queues.Info(reg.ID)
	return ok && isOfFormerTenure(q, &reg.Session)
}

func isOfFormerTenure(q queue.Info, s *state.Session) bool {
	return q.Epoch.Cluster == s.Epoch.Cluster && q.Epoch.Generation == s.Epoch.Generation && q.Epoch.Index < s.Since
}

// FetchAll opens the queues of the sessions of this node that have none, and starts to fetch the messages of
// those that have sources. It is for a start, and for a replaced view.
func (r *Receiver) FetchAll() {
	for s := range r.cfg.Metadata.Sessions {
		switch {
		case s.Owner != r.cfg.Self:
		case s.Durable && !r.isOpen(s):
			r.openExpected(s.ID)
		case len(s.Sources) > 0:
			r.Restart(s)
		}
	}
}

// findSourcesUntil returns queue.OpenRequest.SourcesUntil for the sources that have not answered.
func findSourcesUntil(sources []state.Source, self message.NodeID) (until uint64) {
	const beforeAllEntries = 1 // the queue is incomplete, but no entry is in doubt
	for _, src := range sources {
		if src.Copied || src.Node == self { // what that node has delivered is known already
			src.UntilStamp = beforeAllEntries
		}
		until = max(until, src.UntilStamp)
	}
	return until
}

// choosePacketIDs selects the half of the packet identifiers for the new messages of a session that has missing sources.
//
// For example, node A has sent a QoS 2 message with identifier 5, and is now unreachable. The client still remembers 5. If this node
// gave 5 to a new message, the client would take that for a repetition and drop it. So this node uses the half that A did not use. If
// missing nodes have used both halves, no identifier is safe. forget is then true, and the client has to discard its messages in
// flight.
func (r *Receiver) choosePacketIDs(ctx context.Context, q *queue.Queue, reg state.Registration, a firstAnswers) (forget bool, err error) {
	id, missing := q.ID(), a.missing
	s, ok := r.cfg.Metadata.Session(id)
	isUsed := func(upper bool) bool {
		return ok && slices.ContainsFunc(s.Sources, func(src state.Source) bool {
			isOver := s.HasForgotten(src) || src.Copied && !r.cfg.Metadata.IsMember(src.Node) // a lost disk stays a source for ever
			return src.UpperHalf == upper && src.Node != r.cfg.Self && slices.Contains(missing, src.Node) && !isOver
		})
	}
	if !slices.Contains(missing, reg.Previous) && !isUsed(reg.UpperHalf) {
		return false, nil
	}
	upper := !reg.UpperHalf
	forget = isUsed(upper)
	if forget && a.storeErr != nil { // the client keeps its session if it tries again later, or on another node
		return false, a.storeErr
	}
	if err = r.setHalf(ctx, q, reg.Epoch, upper, forget); err == nil && forget {
		r.forgotten.Inc()
		r.cfg.Logger.Warn("a client gets session present = 0 (no stored session), because two nodes that owned the session earlier "+
			"did not return its in-flight messages; the client's subscriptions and messages are kept", "client", id.String())
	}
	return forget, err
}

// repeatReset resets the messages in flight again, because the client may have missed the CONNACK of the last reset.
// It would then still hold packet identifiers that this node considers free, and drop new messages that use them.
// A session that was restored from a backup gets its first reset here.
func (r *Receiver) repeatReset(ctx context.Context, q *queue.Queue, reg state.Registration) error {
	upper := reg.UpperHalf
	if s, ok := r.cfg.Metadata.Session(q.ID()); ok {
		upper = s.UpperHalf // choosePacketIDs may have changed it
	}
	return r.setHalf(ctx, q, reg.Epoch, upper, true)
}

// setHalf records the half of the packet identifiers, and with forget resets the messages in flight.
func (r *Receiver) setHalf(ctx context.Context, q *queue.Queue, epoch message.Epoch, upper, forget bool) error {
	id := q.ID()
	_, err := r.cfg.Metadata.SetHalf(ctx, id, epoch, upper, forget)
	if err == nil && forget {
		err = q.BeginReset()
	}
	if err != nil {
		return fmt.Errorf("could not change the packet identifiers of session %s: %w", id, err)
	}
	q.SetUpperHalf(upper)
	return nil
}

// sharesHalfWithSealed reports whether a session would use the same packet identifiers as the node from whose sealed
// replica it comes. That node may start again behind a cut, and use them for other messages.
func (r *Receiver) sharesHalfWithSealed(reg state.Registration) bool {
	s, ok := r.cfg.Metadata.Session(reg.ID)
	if !ok || len(s.Sources) == 0 {
		return false
	}
	last := s.Sources[len(s.Sources)-1]
	replica, _ := r.cfg.Metadata.Replica(last.Node)
	return last.Copied && replica.MayGoAlone && last.UpperHalf == reg.UpperHalf
}

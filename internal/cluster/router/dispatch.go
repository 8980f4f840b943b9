package router

import (
	"errors"
	"slices"
	"sync"

	"github.com/mqadmin/mqadmin/internal/base/wake"
	"github.com/mqadmin/mqadmin/internal/cluster/peer"
	"github.com/mqadmin/mqadmin/internal/cluster/router/copies"
	"github.com/mqadmin/mqadmin/internal/engine/queue"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/observe/loss"
)

// dispatch sends one message to one member of a shared group. Its mode says why, its pass which members
// may get the message; DESIGN.md has a table of both.
//
// A dispatch is a loop that asks one member at a time, and continues in the callback with the answer:
//
//  1. findMember chooses a member. If none is left, finishRefused ends the dispatch.
//  2. tryCurrent sends the message to the queue of that member, or over the link to its node. Before the
//     first attempt, start checks whether a member has a resumed message already.
//  3. onLocalAnswer or onRemoteAnswer ends the dispatch, or returns to step 1 through skipCurrent.
//
// The goroutine that calls the callback continues the loop: the sending one if the answer comes at once,
// otherwise for example one of the message store or of the link. At most one answer is outstanding, so the
// fields need no lock. Each step either leads to one further step or calls pending.finishDestination, so a
// dispatch that has started finishes exactly once.
type dispatch struct {
	undelivered
	router      *Router
	group       *group // nil if it has no members
	policy      Policy
	pass        dispatchPass
	pending     *pending
	turn        int              // rotates the members
	current     *member          // the member that has been asked, or is asked next
	refused     []*member        // members that have refused the message in this pass
	unreachable []message.NodeID // nodes whose link has failed during the dispatch
	copy        *copies.Kept     // for the current member; nil if it needs none
	anyFull     bool             // a member's queue was full
	storeErr    error            // error of a member that should have stored the message
	isOwned     bool             // see scratch.isOwned
	// onLocalAnswerFunc is the method onLocalAnswer, bound once because binding allocates.
	onLocalAnswerFunc func(error)
}

var unusedDispatches = sync.Pool{New: func() any { return new(dispatch) }}

// dispatchMode is the reason for a dispatch.
type dispatchMode byte

const (
	// modeRedispatch: a member had the message and cannot receive it. If no other member can store it,
	// the caller tries again later.
	modeRedispatch dispatchMode = iota
	// modeRedispatchResume: like modeRedispatch, but the process has restarted since, so another
	// member may have the message.
	modeRedispatchResume
	// modeRecall: the message is in the spool for an unreachable node, and stays there unless a member
	// that is online takes it.
	modeRecall
	// modePublish: a client has published the message.
	modePublish
	// modeResume: like modePublish, but the routing was interrupted before, so a member may have the
	// message.
	modeResume
)

// isResumed reports whether a member may have the message already.
func (m dispatchMode) isResumed() bool { return m == modeRedispatchResume || m == modeResume }

// isRedispatched reports whether a member had accepted the message before.
func (m dispatchMode) isRedispatched() bool { return m < modePublish }

// dispatchPass selects the members that may get the message. Only findMember and tryUnreachable change it.
type dispatchPass byte

const (
	// passOnline: members that are online.
	passOnline dispatchPass = iota
	// passStoring: members that can store the message, the durable ones in their queues, those of
	// unreachable nodes in the spool for that node.
	passStoring
	// passLast: only the current member. The message is for the spool.
	passLast
)

// errNoMemberOnline: a message for online members only was refused by all of them.
var errNoMemberOnline = errors.New("no subscriber of the shared subscription is online")

// findMember makes the next member the current one. It begins the second pass when the first has no more
// members, and returns false after the last member.
func (d *dispatch) findMember() bool {
	if d.group == nil || d.pass == passLast {
		return false
	}
	d.current = d.chooseMember()
	if d.current == nil && d.pass == passOnline && d.mode != modeRecall {
		d.pass, d.refused = passStoring, nil
		d.current = d.chooseMember()
	}
	return d.current != nil
}

// tieredRank is a rank with its tier for one dispatch.
type tieredRank struct {
	*rank
	tier int
}

// chooseMember returns a member of the lowest tier that has one for this pass, or nil.
func (d *dispatch) chooseMember() *member {
	g := d.group
	if d.router.tables.outdatedRanks.Load() > 0 {
		g.updateRank(g.listMembers()...)
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	g.forgetRefusals()
	if d.turn == 0 {
		g.turn++
		d.turn = g.turn
	}
	var memory [16]tieredRank // enough for most groups
	ranks := memory[:0]
	for _, r := range g.ranks {
		if tier, ok := d.tierOf(r.rankKey); ok {
			ranks = append(ranks, tieredRank{r, tier})
		}
	}
	slices.SortStableFunc(ranks, func(a, b tieredRank) int { return a.tier - b.tier })
	for end := 0; len(ranks) > 0; ranks, end = ranks[end:], 0 {
		count := 0
		for ; end < len(ranks) && ranks[end].tier == ranks[0].tier; end++ {
			count += len(ranks[end].members)
		}
		if m := d.chooseFrom(ranks[:end], count); m != nil {
			return m
		}
	}
	return nil
}

// chooseFrom returns a member of one tier that is not out: with ByTopic the one with the highest weight
// for the topic, otherwise the next in turn.
func (d *dispatch) chooseFrom(tier []tieredRank, count int) (chosen *member) {
	if d.policy == ByTopic {
		topic, highest := hashText(d.message.Topic), uint64(0)
		for _, r := range tier {
			for _, m := range r.members {
				if w := weight(m.hash, topic); (chosen == nil || w > highest) && !d.isOut(m) {
					chosen, highest = m, w
				}
			}
		}
		return chosen
	}
	for i := range count {
		at := (d.turn + len(d.refused) + i) % count
		for _, r := range tier {
			if at >= len(r.members) {
				at -= len(r.members)
				continue
			}
			if m := r.members[at]; !d.isOut(m) {
				return m
			}
			break
		}
	}
	return nil
}

// isOut reports whether m is not to be tried, or has refused the message in this pass.
func (d *dispatch) isOut(m *member) bool {
	return d.except != nil && m.session == *d.except || slices.Contains(d.refused, m)
}

// tierOf returns the tier of the members of a rank in this pass, and false if they are not to be tried.
func (d *dispatch) tierOf(k rankKey) (int, bool) {
	tier, ok := d.router.tierOf(k, d.policy)
	if d.pass == passOnline {
		return tier, ok && tier < tierOffline
	}
	if tier&tierRefused != 0 {
		tier += tierRefusedStoring - tierRefused
	}
	if !k.durable {
		ok = ok && d.message.QoS > 0 && (tier&tierUnreachable != 0 || slices.Contains(d.unreachable, k.node))
		tier += tierClean
	}
	return tier, ok
}

// tryNext sends the message to the next member, or finishes the dispatch if none is left.
func (d *dispatch) tryNext() {
	if d.findMember() {
		d.tryCurrent(wake.Waker{})
	} else {
		d.finishRefused()
	}
}

// tryCurrent sends the message to the current member. w is the publisher's round; it is nil after
// Publish may have returned.
func (d *dispatch) tryCurrent(w wake.Waker) {
	phase := d.router.routing.enter() // the hand-over of a session waits for messages that are being sent to it
	defer d.router.routing.leave(phase)
	m := d.current
	if d.pass == passOnline && !m.online.Load() {
		d.skipCurrent()
		return
	}
	owner := m.owner()
	if d.inherited != nil && !d.prepareCopy(owner == d.router.cfg.Self) {
		return
	}
	if owner == d.router.cfg.Self {
		t := newDelivery(d.message, &m.sub, m.ids)
		t.Group, t.Filter, t.RefuseIfOffline = d.key.name, d.key.filter, d.pass == passOnline
		t.MayRepeat, t.Redispatched = d.mode == modeResume, d.mode.isRedispatched()
		t.Previous, t.Waker = d.previous, w
		t.Owned = d.isOwned && w.IsBatched() && !m.durable
		if d.inherited != nil && d.inherited.isTakenOver {
			t.Copy = d.inherited.Copy
		}
		if d.onLocalAnswerFunc == nil {
			d.onLocalAnswerFunc = d.onLocalAnswer
		}
		d.router.cfg.Queues.Deliver(m.session, t, d.onLocalAnswerFunc)
		return
	}
	d.sendToNode(owner, w)
}

// sendToNode sends the message for the current member to another node.
func (d *dispatch) sendToNode(to message.NodeID, w wake.Waker) {
	f := d.newFrame()
	var err error
	switch d.copy, err = d.router.copies.Keep(to, &f); {
	case errors.Is(err, copies.ErrFull):
		d.router.counters.sharedFull.Inc()
		d.skipCurrent()
	case err != nil:
		d.unreachable = append(d.unreachable, to)
		d.skipCurrent()
	default:
		d.router.counters.matchesRemote.Inc()
		d.pending.elsewhere.Store(true)
		f.Waker = w
		d.router.cfg.Links.Send(to, &f, d.onRemoteAnswer)
	}
}

// finishRefused finishes a dispatch that no member has taken.
func (d *dispatch) finishRefused() {
	switch {
	case d.mode == modeRecall:
		d.pending.finishDestination(errNoMemberOnline)
		return
	case d.mode.isRedispatched() && d.anyFull:
		d.pending.finishDestination(queue.ErrFull)
		return
	}
	d.router.counters.sharedNoMember.Inc()
	err := d.storeErr // an acknowledgement would promise that the message is stored
	if err == nil || d.message.QoS == 0 {
		err = nil
		reason := loss.NoMember
		if d.anyFull {
			reason = loss.QueueFull
		}
		d.router.recordLoss(reason, message.SessionID{}, d.message)
	}
	d.pending.finishDestination(err)
}

// newFrame returns the frame that carries the message to the current member.
func (d *dispatch) newFrame() peer.Direct {
	m, isOnline := d.current, d.pass == passOnline
	return peer.Direct{
		Applied: d.router.cfg.Metadata.Applied(), Message: d.message, Session: m.session,
		QoS: m.sub.qos, SubscriptionIDs: m.ids, Group: d.key.name, Filter: d.key.filter,
		RefuseIfOffline: isOnline, Clean: isOnline && !m.durable, Spooled: !isOnline && d.mode.isResumed(),
		Relayed: d.mode == modeRedispatch,
	}
}

// skipCurrent tries the next member.
func (d *dispatch) skipCurrent() {
	d.refused = append(d.refused, d.current)
	d.tryNext()
}

// skipRefusing is skipCurrent for a member that has refused the message.
func (d *dispatch) skipRefusing(isFull bool) {
	d.anyFull = d.anyFull || isFull
	d.router.counters.sharedRedispatch.Inc()
	d.group.recordRefusal(d.current)
	d.skipCurrent()
}

// onLocalAnswer handles the answer of a queue on this node. If the queue is full, offline or
// deleted, the next member is tried.
func (d *dispatch) onLocalAnswer(err error) {
	if err != nil && d.inherited != nil {
		d.inherited.isTakenOver = false
	}
	switch code := codeOf(err); {
	case code == peer.CodeNoSession && d.pass != passOnline && d.followMember():
	case code == peer.CodeAccepted, code == peer.CodeError:
		d.finishAndFree(err)
	default:
		d.skipRefusing(code == peer.CodeFull)
	}
}

// finishAndFree finishes the dispatch after the answer of a member. Nothing refers to d then.
func (d *dispatch) finishAndFree(err error) {
	p := d.pending
	*d = dispatch{onLocalAnswerFunc: d.onLocalAnswerFunc}
	unusedDispatches.Put(d)
	p.finishDestination(err)
}

// followMember forwards the message to a durable member that moved to another node after it was
// chosen, since no other member may be able to store the message. It reports whether it forwarded
// the message.
func (d *dispatch) followMember() bool {
	s, ok := d.router.cfg.Metadata.Session(d.current.session)
	if !ok || !s.Durable || s.Owner == d.router.cfg.Self {
		return false
	}
	d.pending.elsewhere.Store(true)
	d.router.forwardToOwner(d.newFrame(), nil, func(code peer.Code) { d.onRemoteAnswer(code, nil) })
	return true
}

// errNotStored: the owner of a durable session failed to store a message for it.
var errNotStored = errors.New("the node that owns the session could not store the message")

// onRemoteAnswer handles the answer of another node. If the link failed before the answer, the
// message for a durable member is in the spool; of a message for a clean member this node keeps a
// copy until the other node reports its state.
func (d *dispatch) onRemoteAnswer(code peer.Code, err error) {
	switch {
	case err == nil && code == peer.CodeAccepted:
		d.finishAndFree(nil)
	case errors.Is(err, peer.ErrUnknownOutcome):
		d.router.counters.remoteFailed.Inc()
		if d.copy != nil {
			d.copy.Find()
		}
		d.pending.finishDestination(nil)
	case errors.Is(err, peer.ErrAbandoned):
		d.onAbandoned(err)
	case d.copy != nil && !d.copy.Remove(): // the node has failed or restarted, and the copy went to another member first
		d.pending.finishDestination(nil)
	default:
		if err == nil && code == peer.CodeError {
			err = errNotStored
		}
		if d.pass != passOnline && err != nil {
			d.storeErr = err
		}
		if errors.Is(err, peer.ErrLinkDown) {
			d.unreachable = append(d.unreachable, d.current.owner())
		}
		d.skipRefusing(code == peer.CodeFull)
	}
}

// onAbandoned ends the dispatch when this node stops, the other node was removed, or an unanswered frame could not be
// spooled. The member may have the message, so no other member is tried. It may also be stored nowhere, so the error
// makes its queue keep it, or its publisher send it again. If the copy was removed, another member has the message.
func (d *dispatch) onAbandoned(err error) {
	if d.copy != nil && !d.copy.Remove() || min(d.current.sub.qos, d.message.QoS) == 0 {
		err = nil
	}
	d.pending.finishDestination(err)
}

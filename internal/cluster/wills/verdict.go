package wills

import (
	"slices"
	"time"

	"github.com/mqadmin/mqadmin/internal/cluster/meta/state"
	"github.com/mqadmin/mqadmin/internal/engine/queue"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
)

// verdict is the next step for a will that is due on this node.
type verdict byte

const (
	publishNow verdict = iota
	// publishLater: this node cannot know yet whether the leader publishes the will, or whether the client is back.
	publishLater
	// publishNever: the leader publishes the will, or the client is back.
	publishNever
)

// takeoverMemory is how long this node remembers a takeover for the connection that it is closing.
const takeoverMemory = time.Minute

// OnTakenOver notes an ordinary takeover of a connection of this node, which publishes the will. If this node
// learns of it late, the client may have published on its new connection already, and the will is dropped.
func (p *Publisher) OnTakenOver(e state.WillTakenOver) {
	if message.NodeID(e.Will.GetNode()) != p.node.Self || !p.node.Meta.HasLease() {
		return
	}
	token := e.Will.GetToken()
	p.takeovers.Store(token, e.IsResumed)
	time.AfterFunc(takeoverMemory, func() { p.takeovers.Delete(token) })
}

// judgeWill returns the next step for a will that is due. isLate: it has waited.
func (p *Publisher) judgeWill(id message.SessionID, w *queue.Will, isLate bool) verdict {
	if w.Token == 0 {
		return p.judgeLocalWill(id, w, isLate)
	}
	stored := p.findCopy(id, w)
	if noted, ok := p.takeovers.Load(w.Token); ok && stored == nil {
		isResumed, _ := noted.(bool)
		isCancelled := w.Delay > 0 && isResumed // [MQTT-3.1.3-9]
		if isLate || isCancelled || p.isCutOffFromMajority(w) {
			return publishNever
		}
		return publishNow
	}
	switch {
	case p.node.Meta.Status().Merging:
		return publishLater
	case stored == nil || stored.GetOrphaned():
		return publishNever
	case p.isSpokenFor(w.Epoch), p.cfg.Failover.IsCatchingUp():
		return publishLater
	}
	return publishNow
}

// judgeLocalWill is judgeWill for a will that only this node has.
func (p *Publisher) judgeLocalWill(id message.SessionID, w *queue.Will, isLate bool) verdict {
	isRestored := w.Epoch.IsZero() // its connection ended with the previous process
	if isRestored && !p.cfg.Failover.KnowsAllRegistrations() {
		return publishLater
	}
	s, ok := p.node.Meta.Session(id)
	if !ok {
		return publishNow
	}
	isBackHere := s.IsConnected() && !s.HasEpoch(w.Epoch) && s.Incarnation == p.node.Meta.Incarnation()
	isBack := isBackHere || s.Owner != p.node.Self
	isCancelled := w.Delay > 0 && s.Present // [MQTT-3.1.3-9]
	isUnwanted := isLate || isRestored || isCancelled
	if isBack && isUnwanted {
		return publishNever
	}
	return publishNow
}

// isSpokenFor reports whether another node may have published the will of a registration, because a majority may have
// declared this node down.
func (p *Publisher) isSpokenFor(registration message.Epoch) bool {
	st := p.node.Meta.Status()
	switch {
	case st.NetsplitSince.IsZero():
		return len(p.node.Meta.Members()) > 1 && (st.Provisional || !p.node.Meta.HasLease())
	case registration.Index >= state.OverlayIndex(0): // only this side knows the registration
		return false
	}
	others := slices.DeleteFunc(slices.Clone(st.Voters), func(id message.NodeID) bool { return id == p.node.Self })
	return len(others) > len(st.Voters)/2
}

// isCutOffFromMajority reports whether this node is in a netsplit whose other side may have published w.
func (p *Publisher) isCutOffFromMajority(w *queue.Will) bool {
	return !p.node.Meta.Status().NetsplitSince.IsZero() && p.isSpokenFor(w.Epoch)
}

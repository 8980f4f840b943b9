package protocol_test

import (
	"fmt"

	"github.com/mqadmin/mqadmin/internal/cluster/replica/protocol"
	"github.com/mqadmin/mqadmin/internal/storage/msgstore"
)

type holderDisk struct {
	// replica has no store if it is missing. replicaLog and replicaCopied are its msgstore.Progress.
	replica                   content
	replicaLog, replicaCopied uint8
	stored                    takeover
	// rescued has the messages that the holder has taken into its own store.
	rescued messageSet
}

type holderProcess struct {
	machine uint32 // a number in model.holders
	run     runState
	stalls  uint8
	// mirroring is the takeover that is being committed. The holder handles no other request meanwhile.
	mirroring takeover
	// followerCopied is that of StartFollower.
	followerCopied uint8
	// hasCompared is evidence: this process has compared the store since the last seal.
	hasCompared bool
}

func (t takeover) expand() protocol.Takeover {
	return protocol.Takeover{Number: uint64(t.number), Log: expandLog(t.log), Position: msgstore.Position(t.position), Basis: t.basis}
}

func compactTakeover(t protocol.Takeover) takeover {
	return takeover{uint8(t.Number), compactLog(t.Log), uint8(t.Position), t.Basis}
}

func holderSteps() []step {
	return []step{
		{"take over", chance, 0, func(m *model) bool { return m.takeOver(protocol.ServeIfCurrent) }},
		{"take over even if stale", chance, 0, func(m *model) bool {
			return m.holderState() == protocol.StateStale && m.takeOver(protocol.ServeEvenIfStale)
		}},
		{"mirror the takeover", work, 0, (*model).mirrorTakeover},
		{"crash the holder", chance, holderCrashes, func(m *model) bool {
			m.w.holder = holderProcess{}
			return true
		}},
		{"start the holder", recovery, 0, (*model).startHolder},
		{"stall the holder", chance, holderStalls, func(m *model) bool {
			if m.w.holder.run == running {
				m.w.holder.run = stalled
			}
			return true
		}},
		{"resume the holder", recovery, 0, (*model).resumeHolder},
		{"lose the holder's disk", chance, lostDisks, func(m *model) bool { return m.resetHolderDisk(holderDisk{}) }},
		{"put the holder's disk back", chance, oldImages, func(m *model) bool {
			return m.resetHolderDisk(holderDisk{replica: oldImage, replicaLog: oldImageLog, replicaCopied: oldImage.copied})
		}},
	}
}

func (m *model) startHolder() bool {
	if m.w.holder.run != down {
		return false
	}
	m.w.holder.run = running
	if t := m.w.stored; t.number != 0 {
		m.stepHolder(protocol.TakeoverLoaded{Takeover: t.expand(), IsComplete: true})
	}
	return true
}

func (m *model) resumeHolder() bool {
	h := &m.w.holder
	if h.run != stalled {
		return false
	}
	h.run = running
	h.stalls++
	if m.removed != newHoldAfterStall {
		m.stepHolder(protocol.Stalled{})
	}
	return true
}

func (m *model) resetHolderDisk(d holderDisk) bool {
	m.w.holder, m.w.holderDisk = holderProcess{}, d
	m.w.isReplicaReset = true
	m.w.forgetDestroyed()
	return true
}

func (m *model) holderMachine() protocol.Holder { return m.holders.values[m.w.holder.machine] }
func (m *model) holderState() protocol.State    { return m.holderMachine().State(m.readHolderView()) }
func (m *model) isHolderFree() bool             { return m.w.holder.mirroring == takeover{} }

func (m *model) readHolderView() protocol.HolderView {
	w := &m.w
	v := protocol.HolderView{Record: m.expand(w.record), IsMember: true, Stalls: uint64(w.holder.stalls)}
	v.HasEnded = w.primary.run == down && w.cut == notCut
	if r := w.replica; r.store != 0 {
		v.Replica = protocol.Replica{
			Condition: protocol.Intact, Store: msgstore.StoreID(r.store), Log: expandLog(w.replicaLog), Position: msgstore.Position(r.position),
			Copied: msgstore.Position(w.replicaCopied), EndsWithSeal: r.isSeal, IsComplete: true,
		}
	}
	m.removeFromHolderView(&v)
	return v
}

// stepHolder handles an event and the results of its actions, and returns the answer. It leaves MirrorTakeover pending.
func (m *model) stepHolder(event protocol.HolderEvent) (answer protocol.Answer) {
	w, machine := &m.w, m.holderMachine()
	for event != nil {
		m.log("holder", event)
		next, actions := machine.Step(m.readHolderView(), event)
		if !m.forgets(event) {
			machine = next
		}
		event = nil
		for _, action := range actions {
			m.log("holder", action)
			if a, ok := action.(protocol.Answer); ok {
				answer = a
			} else {
				event = m.performOnHolder(action)
			}
		}
	}
	w.holder.machine = m.holders.add(machine)
	return answer
}

func (m *model) performOnHolder(action protocol.HolderAction) protocol.HolderEvent {
	w := &m.w
	switch a := action.(type) {
	case protocol.CloseStandIns:
	case protocol.StopFollower:
		w.holder.followerCopied = 0
	case protocol.AdoptLog:
		w.replicaLog = compactLog(a.Log)
	case protocol.StartFollower:
		w.holder.followerCopied = uint8(a.Copied)
		w.hasLeft = w.hasLeft && (w.replicaLog != compactLog(a.Log) || !w.replica.messages.has(w.answered))
	case protocol.RescueTail:
		m.rescueTail(uint8(a.After))
		return protocol.TailRescued{Request: a.Request}
	case protocol.StoreTakeover:
		if m.removed != storedTakeover {
			w.stored = compactTakeover(a.Takeover)
		}
		return protocol.TakeoverStored{Purpose: a.Purpose}
	case protocol.MirrorTakeover:
		w.holder.mirroring = compactTakeover(a.Takeover)
	default:
		panic(fmt.Sprintf("the model lacks the action %T", a))
	}
	return nil
}

// rescueTail records the jobs as taken. A primary asks for that record whenever it learns of a takeover.
func (m *model) rescueTail(after uint8) {
	w := &m.w
	tail := w.replica.messages & w.findAfter(after) &^ w.rescued
	if hasAsked := w.primary.announced == w.stored.log; hasAsked && tail&w.store.messages != 0 && !w.mayDiverge {
		m.report(unreportedRescue)
	}
	if m.removed != rescueOfTail {
		w.rescued |= tail
	}
}

// takeOver is possible whenever the holder cannot reach the primary.
func (m *model) takeOver(purpose protocol.Purpose) bool {
	w := &m.w
	isUsed := w.used.log == w.record.log && w.stored.number != 0
	if w.takeovers == m.takeovers || w.holder.run != running || m.isLinked() || !m.isHolderFree() || isUsed {
		return false
	}
	answer := m.stepHolder(protocol.TakeoverRequested{Purpose: purpose})
	if answer.Refusal != 0 {
		return false
	}
	w.takeovers++
	if m.isHolderFree() {
		m.openStandIn(answer.Takeover, purpose == protocol.ServeEvenIfStale)
	}
	return true
}

func (m *model) mirrorTakeover() bool {
	w, t := &m.w, m.w.holder.mirroring
	if w.holder.run != running || m.isHolderFree() {
		return false
	}
	w.holder.mirroring = takeover{}
	next, ok := m.expand(w.record).Fence(expandLog(t.log), uint64(t.position))
	if m.removed != mirroredTakeover {
		w.record = compact(next)
	}
	if ok || m.removed == refusalOfTakeover {
		m.openStandIn(m.stepHolder(protocol.TakeoverMirrored{}).Takeover, false)
	}
	return true
}

// openStandIn records that clients have continued from the replica.
func (m *model) openStandIn(t protocol.Takeover, isStale bool) {
	w, p := &m.w, &m.w.primary
	lacksMessages := !w.replica.messages.has(w.answered) && !w.isReplicaReset
	isSealUnbroken := w.replica.isSeal && !w.holder.hasCompared
	couldKnow := w.record.isBehind || w.hasLeft && !isSealUnbroken
	if lacksMessages && couldKnow && !isStale && w.used.log != compactLog(t.Log) {
		m.report(usedOutdatedReplica)
	}
	isStillServing := p.run != down && p.stream != collecting && p.log == compactLog(t.Log) && !p.isStopping
	if isStillServing && t.Basis == protocol.BasisCurrent && w.record.mayGoAlone && w.record.fenced == 0 {
		m.report(trustedSilence)
	}
	w.promised |= w.replica.messages
	if w.used.log == compactLog(t.Log) || p.announced == compactLog(t.Log) {
		return
	}
	w.used, w.isUnannounced = compactTakeover(t), true
	w.repeated = (w.store.messages | p.message) &^ w.replica.messages
	p.isOutlived = p.log == w.used.log
	if p.run != down && !p.isOutlived { // a process admits no client before it has caught up, so these writes are its own
		w.repeated &^= w.findAfter(p.firstPosition)
	}
	if w.record.mayGoAlone && (!isSameSeries(w.inStep, w.used.log) || isStale) {
		w.mayDiverge = true
	}
}

package protocol_test

import (
	"fmt"

	"github.com/mqadmin/mqadmin/internal/cluster/replica/protocol"
	"github.com/mqadmin/mqadmin/internal/storage/msgstore"
)

type primaryDisk struct {
	store        content
	inStep       uint8
	hasAloneFile bool
}

type primaryProcess struct {
	// machine and pending are numbers in the tables of the model. pending is the action whose result is awaited.
	machine, pending uint32
	run              runState
	stalls           uint8
	firstPosition    uint8
	reported         takeover

	// commit is being written or waits at the gate, unless its position is 0. message is the one that it adds, if any.
	commit           content
	message          messageSet
	wantsEmptyCommit bool
	isOpen, isLate   bool
	accepted         uint8
	// isStopping: the seal is written. isSealed: the holder has it.
	isStopping, isSealed bool
	// isWaived: an operator has given up the holder.
	isWaived bool

	stream              streamState
	log, after          uint8
	sentLog, checkedLog uint8
	// unsent has the messages from before a continued log, which its entries do not carry.
	unsent messageSet

	// The rest is evidence. isOutlived: the log of this process was taken over.
	wasOpen, isOutlived bool
	// isUncompared: the previous process has crashed in step, and the holder has not answered this one.
	isUncompared bool
	announced    uint8
}

func primarySteps() []step {
	return []step{
		{"write a message", chance, 0, (*model).writeMessage},
		{"sync", work, 0, (*model).syncCommit},
		{"wake the primary", work, 0, func(m *model) bool {
			return m.w.primary.run == running && m.w.primary.pending == 0 && m.stepPrimary(protocol.Woken{})
		}},
		{"finish the call", work, 0, func(m *model) bool { return m.w.primary.run == running && m.finishCall() }},
		{"time out at the gate", chance, timeouts, func(m *model) bool {
			p := &m.w.primary
			p.isLate = p.isLate || p.run == running && p.commit.position != 0
			return true
		}},
		{"time out in the metadata", chance, timeouts, (*model).timeOutProposal},
		{"give up the holder", chance, 0, func(m *model) bool {
			if p := &m.w.primary; p.run == running && m.machine().AwaitsHolder() {
				p.isWaived, m.w.mayDiverge = true, true
			}
			return true
		}},
		{"seal", chance, plannedStops, (*model).writeSeal},
		{"finish the seal", work, 0, (*model).finishSeal},
		{"exit", recovery, 0, func(m *model) bool { return m.w.primary.isStopping && m.endPrimary() }},
		{"crash the primary", chance, primaryCrashes, (*model).endPrimary},
		{"start the primary", recovery, 0, (*model).startPrimary},
		{"stall the primary", chance, primaryStalls, func(m *model) bool {
			if m.w.primary.run == running {
				m.w.primary.run = stalled
			}
			return true
		}},
		{"resume the primary", recovery, 0, (*model).resumePrimary},
		{"lose the primary's disk", chance, lostDisks, func(m *model) bool {
			m.w.lastStore++
			return m.resetPrimaryDisk(primaryDisk{store: content{store: m.w.lastStore}})
		}},
		{"put the primary's disk back", chance, oldImages, func(m *model) bool {
			isOlderThanReplica := m.w.replicaCopied > oldImage.copied // otherwise no node can tell
			return isOlderThanReplica && m.resetPrimaryDisk(primaryDisk{store: oldImage, inStep: oldImageLog})
		}},
	}
}

func (m *model) startPrimary() bool {
	w := &m.w
	if w.primary.run != down {
		return false
	}
	position := msgstore.Position(w.store.position)
	o := protocol.Opening{InStepLog: expandLog(w.inStep), HasAloneFile: w.hasAloneFile, Position: position, OpenedAt: position, IsSealed: w.store.isSeal}
	switch m.removed {
	case aloneFile:
		o.HasAloneFile = false
	case positionBeforeTakeover:
		o.Position = 255
	}
	w.clock++
	w.primary = primaryProcess{run: running, machine: m.primaries.add(protocol.NewPrimary(o)), firstPosition: w.store.position}
	w.primary.isUncompared = w.inStep != 0 && !w.store.isSeal && w.record.mayGoAlone
	return m.stepPrimary(protocol.Woken{})
}

func (m *model) endPrimary() bool {
	if m.w.primary.run != refused {
		m.w.primary = primaryProcess{}
	}
	return true
}

func (m *model) resetPrimaryDisk(d primaryDisk) bool {
	m.w.primary, m.w.primaryDisk = primaryProcess{}, d
	m.w.forgetDestroyed()
	return true
}

// resumePrimary fails the calls to the holder, whose time has run out.
func (m *model) resumePrimary() bool {
	p := &m.w.primary
	if p.run != stalled {
		return false
	}
	p.run = running
	p.stalls++
	if p.stream == agreed || p.stream == working {
		p.stream = asking
	}
	switch a := m.actions.values[p.pending].(type) {
	case protocol.LeaveLog:
		m.stepPrimary(protocol.Finished{Action: a})
	case protocol.Compare:
		m.stepPrimary(protocol.Compared{Holder: a.Holder})
	}
	return true
}

func (m *model) machine() protocol.Primary { return m.primaries.values[m.w.primary.machine] }

func (m *model) canWrite() bool {
	p := &m.w.primary
	return p.run == running && p.commit.position == 0 && !p.isStopping && !m.machine().IsSuspended()
}

// beginCommit passes a commit to the log. It is not on the disk yet.
func (m *model) beginCommit(message messageSet) {
	w, p := &m.w, &m.w.primary
	w.clock++
	p.commit = content{
		store: w.store.store, position: w.clock, copied: max(p.accepted, w.store.copied), messages: w.store.messages | message,
		formerPosition: w.store.position, formerCopied: w.store.copied,
	}
	p.message = message
	p.wantsEmptyCommit = false
}

func (m *model) writeMessage() bool {
	w := &m.w
	if w.writes == m.writes || !m.canWrite() {
		return false
	}
	m.beginCommit(1 << w.writes)
	w.positions[w.writes] = w.clock
	w.writes++
	m.logf("store", "writes message %d at position %d", w.writes, w.clock)
	return true
}

func (m *model) syncCommit() bool {
	if p := &m.w.primary; p.run == running && p.commit.position != 0 {
		m.w.store = p.commit
	}
	return true
}

func (m *model) writeSeal() bool {
	p := &m.w.primary
	if !m.canWrite() || p.stream != working {
		return false
	}
	m.beginCommit(0)
	p.commit.isSeal, p.isStopping = true, true
	m.w.holder.hasCompared = false
	m.logf("store", "writes the seal at position %d", m.w.clock)
	return m.syncCommit()
}

func (m *model) finishSeal() bool {
	w, p := &m.w, &m.w.primary
	isCurrent := p.stream == working && !p.isOpen && !w.record.isBehind && p.accepted == w.store.position
	if p.run == running && p.isStopping && isCurrent && p.pending == 0 && w.late == (record{}) {
		p.isSealed = true
	}
	return true
}

// runCommitter answers the commit that the gate lets pass, and writes the first commit of a log.
func (m *model) runCommitter() {
	w, p := &m.w, &m.w.primary
	if p.run != running {
		return
	}
	isWaiting := p.commit.position != 0 && p.commit == w.store
	if isWaiting && (p.isOpen || p.accepted >= p.commit.position) {
		m.answerCommit()
	}
	if p.wantsEmptyCommit && m.canWrite() {
		m.beginCommit(0)
		m.syncCommit()
		m.runCommitter()
	}
}

func (m *model) answerCommit() {
	w, p := &m.w, &m.w.primary
	if p.message != 0 {
		m.logf("store", "acknowledges position %d", p.commit.position)
	}
	hasOtherState := w.isUnannounced || p.isOutlived || w.store.messages&w.repeated != 0
	if p.commit.position > w.used.position && hasOtherState && !w.mayDiverge {
		m.report(answeredAfterTakeover)
	}
	w.answered |= p.message
	w.promised |= p.message
	p.commit, p.message = content{}, 0
	p.isLate = false
}

// head returns the content after the last commit of the log.
func (m *model) head() content {
	if p := &m.w.primary; p.commit.position != 0 {
		return p.commit
	}
	return m.w.store
}

func (m *model) lineage() msgstore.Lineage {
	s := m.w.store
	return msgstore.Lineage{Store: msgstore.StoreID(s.store), Position: msgstore.Position(s.position), Copied: msgstore.Position(s.copied)}
}

func (m *model) readPrimaryView() protocol.PrimaryView {
	w, p := &m.w, &m.w.primary
	v := protocol.PrimaryView{
		Record: m.expand(w.record), HasRecord: true, IsCurrent: m.hasMajority(), HasPeers: true, CanAskHolder: true, WantsReplica: true,
		MayGoAlone: w.isPair, Store: m.lineage(), IsSealed: p.isSealed, Appended: msgstore.Position(m.head().position),
		Accepted: msgstore.Position(p.accepted), IsLate: p.isLate, Stream: p.stream.toProtocol(), Reported: p.reported.expand(),
		UnusedLog: uint64(w.lastLog + 1), Stalls: uint64(p.stalls), IsHolderWaived: p.isWaived, CanResume: m.isLinked() && !p.isLate,
	}
	p.reported = takeover{}
	if !v.IsCurrent {
		v.Record.Fenced = 0
	}
	m.removeFromPrimaryView(&v)
	return v
}

// stepPrimary handles an event, and all actions up to a call. It returns true.
func (m *model) stepPrimary(event protocol.PrimaryEvent) bool {
	m.w.primary.pending = 0
	machine := m.machine()
	for event != nil {
		m.log("primary", event)
		before := machine.Phase()
		var actions []protocol.PrimaryAction
		machine, actions = machine.Step(m.readPrimaryView(), m.removeFromEvent(event))
		if machine.Phase() != before {
			m.log("primary", machine.Phase())
		}
		event = nil
		for _, a := range actions {
			m.log("primary", a)
			event = m.performLocally(a, machine)
		}
	}
	if m.w.primary.run == running {
		m.w.primary.machine = m.primaries.add(machine)
	}
	return true
}

// performLocally returns the result of an action. It leaves a call pending.
func (m *model) performLocally(action protocol.PrimaryAction, machine protocol.Primary) protocol.PrimaryEvent {
	w, p := &m.w, &m.w.primary
	done := protocol.Finished{Action: action, HasSucceeded: true}
	if m.skips(action) {
		return done
	}
	switch a := action.(type) {
	case protocol.ChooseHolder:
		return protocol.HolderChosen{Holder: holderNode}
	case protocol.WriteInStep:
		w.inStep = compactLog(a.Log)
		return done
	case protocol.DeleteInStep:
		w.inStep = 0
		return done
	case protocol.WriteAlone:
		w.hasAloneFile = true
		return done
	case protocol.CloseGate:
		p.isOpen = false
		return protocol.GateClosed{Last: msgstore.Position(m.head().position)}
	case protocol.InspectStore:
		return protocol.StoreInspected{MayHaveMessages: w.store.messages != 0}
	case protocol.Compare, protocol.LeaveLog, protocol.AwaitHolder, protocol.PutRecord, protocol.FetchReplica, protocol.MatchReplica:
		p.pending = m.actions.add(a)
	case protocol.AnnounceTakeover:
		m.announce(a.Takeover, machine)
	default:
		m.apply(action)
	}
	return nil
}

func (m *model) apply(action protocol.PrimaryAction) {
	w, p := &m.w, &m.w.primary
	switch a := action.(type) {
	case protocol.ReportChecked, protocol.AttachGate:
	case protocol.OpenGate:
		p.isOpen, p.wasOpen = true, true
		wasCurrent := w.record.copied != 0 || !w.record.isBehind
		if wasCurrent && w.replica.store != w.store.store && w.replica.messages&w.promised != 0 {
			m.report(servedEmptyStore)
		}
	case protocol.StartLog:
		m.startStream(a)
	case protocol.SendLog:
		p.log, p.checkedLog = compactLog(a.Log), compactLog(a.CheckedLog)
		p.stream, p.wantsEmptyCommit = asking, true
	case protocol.StopLog:
		m.startStream(protocol.StartLog{})
	case protocol.DeleteAlone:
		w.hasAloneFile = false
	case protocol.Suspend:
		p.isOpen = false
	case protocol.KeepStore:
		w.inStep, w.mayDiverge = 0, true
	case protocol.RefuseStore:
		w.hasAloneFile, *p = true, primaryProcess{run: refused}
	case protocol.ReplaceStore, protocol.Reopen:
		m.endPrimary()
	default:
		panic(fmt.Sprintf("the model lacks the action %T", a))
	}
}

func (m *model) announce(t protocol.Takeover, machine protocol.Primary) {
	w, p := &m.w, &m.w.primary
	p.announced = compactLog(t.Log)
	if protocol.Continues(t.Log, expandLog(w.used.log)) {
		w.isUnannounced = false
	}
	isAvailable := w.record.log == p.announced && w.replicaLog == p.announced && w.replica.position == uint8(t.Position)
	lacksTail := isAvailable && w.store.position < w.replica.position
	if lacksTail && !p.wasOpen && !machine.IsSuspended() {
		m.report(ignoredTail)
	}
}

// finishCall completes the pending action, unless that has to wait.
func (m *model) finishCall() bool {
	w, p := &m.w, &m.w.primary
	switch a := m.actions.values[p.pending].(type) {
	case protocol.Compare:
		if !m.isLinked() {
			// A takeover from the time as a pair is not in the metadata, so this is like a LeaveLog that fails.
			isHidden := m.mayGrow && w.isUnannounced && w.record.fenced == 0 && !w.record.mayGoAlone
			w.mayDiverge = w.mayDiverge || isHidden
			return m.stepPrimary(protocol.Compared{Holder: a.Holder})
		}
		return m.isHolderFree() && m.stepPrimary(protocol.Compared{Holder: a.Holder, IsAnswered: true, Required: m.callHold(0).Required})
	case protocol.LeaveLog:
		return (!m.isLinked() || m.isHolderFree()) && m.callLeaveLog(a)
	case protocol.AwaitHolder:
		isReached := msgstore.Position(p.accepted) >= a.Position
		return (isReached || p.stream != working) && m.stepPrimary(protocol.Finished{Action: a, HasSucceeded: isReached})
	case protocol.PutRecord:
		isApplied := m.hasMajority() && m.commitRecord(compact(a.Record))
		w.lastLog = max(w.lastLog, w.record.log&seriesMask)
		return m.stepPrimary(protocol.Finished{Action: a, HasSucceeded: isApplied})
	case protocol.FetchReplica:
		return m.isLinked() && m.isHolderFree() && m.fetchReplica()
	case protocol.MatchReplica:
		return m.stepPrimary(protocol.Fetched{Holder: a.Holder, Result: m.matchReplica(a.Takeover)})
	}
	return false
}

func (m *model) timeOutProposal() bool {
	w := &m.w
	put, ok := m.actions.values[w.primary.pending].(protocol.PutRecord)
	if !ok || w.primary.run != running {
		return false
	}
	w.late = compact(put.Record)
	w.lastLog = max(w.lastLog, w.late.log&seriesMask)
	return m.stepPrimary(protocol.Finished{Action: put})
}

func (m *model) callLeaveLog(a protocol.LeaveLog) bool {
	w := &m.w
	if m.isLinked() {
		m.reportTakeover(m.stepHolder(protocol.LeaveRequested{Log: a.Log}).Takeover)
	} else if !w.primary.isUncompared {
		w.mayDiverge = true
	}
	w.hasLeft = w.hasLeft || w.cut == notCut
	return m.stepPrimary(protocol.Finished{Action: a, HasSucceeded: m.isLinked()})
}

func (m *model) fetchReplica() bool {
	result := protocol.FetchMissing
	if m.stepHolder(protocol.TakeoverRequested{Purpose: protocol.RestorePrimary}).Refusal == 0 {
		m.w.store, result = m.w.replica, protocol.FetchComplete
	}
	return m.stepPrimary(protocol.Fetched{Holder: holderNode, Result: result})
}

// matchReplica drops the last commit if that is enough, and otherwise fetches the state of the replica.
func (m *model) matchReplica(t protocol.Takeover) protocol.FetchResult {
	w, at := &m.w, uint8(t.Position)
	m.syncCommit()
	m.w.primary.commit = content{}
	switch {
	case w.store.formerPosition == at:
		w.store = content{store: w.store.store, position: at, copied: at, messages: w.store.messages &^ w.findAfter(at)}
	case !m.isLinked():
		return protocol.FetchUnreachable
	case !isSameSeries(w.replicaLog, compactLog(t.Log)) || w.replica.position != at:
		return protocol.FetchMissing
	default:
		w.store = w.replica
	}
	return protocol.FetchComplete
}

// findAfter returns the messages that were written after a position.
func (w *world) findAfter(position uint8) (found messageSet) {
	for i, at := range w.positions {
		if at > position {
			found |= 1 << i
		}
	}
	return found
}

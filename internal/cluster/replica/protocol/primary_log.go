package protocol

import (
	"github.com/mqadmin/mqadmin/internal/cluster/meta/state"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
)

// This file decides when a log begins, when the gate opens and closes, and what the record says.

// maintainReplica is for a store that may be used.
func (s *primaryStep) maintainReplica() {
	isFollowed := s.log.isRecorded && s.log.id == s.v.Record.Log && s.v.Stream != StreamEnded
	switch {
	case !s.v.WantsReplica:
		s.giveUpReplica()
	case s.round.holder == 0:
		s.ask(ChooseHolder{s.v.Record.Holder})
	case isFollowed && s.log.holder == s.round.holder: // the usual case
		s.followLog()
	case s.mayResume():
		s.resumeLog()
	default: // there is no log, it has ended, or the holder changes
		s.beginLog(s.round.holder)
	}
}

// giveUpReplica returns to one copy.
func (s *primaryStep) giveUpReplica() {
	if !s.v.HasRecord {
		s.stopLog()
		s.detachGate()
	} else if s.leaveLog() && s.v.IsCurrent {
		s.proposal = proposedOther
		s.ask(DropRecord{s.v.Record})
	}
}

// continueLog begins a log that follows the last commit of the previous process, so a holder that has the same commit needs no
// snapshot. A store that is neither sealed nor in step may have been repaired.
func (s *primaryStep) continueLog() {
	wasInStep := s.inStep.log != 0 || s.opening.IsSealed
	if at := s.opening.OpenedAt; at != 0 && s.v.HasRecord && wasInStep {
		s.log = ownLog{id: s.v.UnusedLog, holder: s.v.Record.Holder}
		s.do(StartLog{Holder: s.log.holder, Log: s.log.id, After: at})
	}
}

// beginLog replaces the log. The holder keeps its replica until it has the snapshot of the new log.
func (s *primaryStep) beginLog(holder message.NodeID) {
	if !s.leaveLog() {
		return
	}
	record := s.v.Record
	record.Holder, record.Log = holder, s.v.UnusedLog
	if s.isCollectingFor(holder) { // the log has all commits since the start, which may save the snapshot
		record.Log = s.log.id
	} else {
		s.stopLog()
	}
	s.putRecord(record, ReasonNewLog)
}

// isCollectingFor reports whether the log of continueLog can still be sent to a holder.
func (s *primaryStep) isCollectingFor(holder message.NodeID) bool {
	return !s.log.isRecorded && s.v.Stream != StreamEnded && s.log.holder == holder
}

func (s *primaryStep) stopLog() {
	if s.log.id != 0 {
		s.log = ownLog{}
		s.do(StopLog{})
	}
	s.stopNextLog() // only now, so that the gate lets no further commit pass
}

// followLog opens the gate when the holder fails, and closes it when the holder has caught up.
func (s *primaryStep) followLog() {
	if s.v.Stream == StreamFailing || s.v.IsLate || s.isNextHolderFailing() {
		if s.mayResume() { // a start waits for the holder's first answer, so that the replica stays usable if the start fails
			return
		}
		// The decision lasts for the round. After LeaveLog, the holder no longer follows, even if the stream seems to work again.
		s.round.task = taskInterrupt
	}
	switch {
	case s.round.task == taskInterrupt:
		s.interruptLog()
	case s.gate == gateOpen:
		s.catchUp()
	case s.v.Accepted >= s.aloneUntil: // the gate is closed, so the holder has every answered commit
		s.recordCurrent()
	case s.round.wait == notAwaited:
		s.ask(AwaitHolder{s.aloneUntil})
	}
}

// interruptLog records Behind before the gate opens. In this order nobody takes the replica for exact after a batch was
// answered without it.
func (s *primaryStep) interruptLog() {
	switch {
	case !s.leaveLog():
	case !s.v.Record.Behind:
		s.putRecord(s.v.Record, ReasonFailure)
	case s.proposal == committedBehind:
		s.goAlone()
	default: // an earlier proposal may still clear Behind
		s.putRecord(s.v.Record, ReasonStillBehind)
	}
}

// catchUp closes the gate when the holder is so close that batches can wait for it again.
func (s *primaryStep) catchUp() {
	switch {
	case s.round.wait == notAwaited: // a trial: a holder that misses the timeout now would make batches late at a closed gate
		s.ask(AwaitHolder{s.v.Appended})
	case s.round.wait == waitSucceeded && s.v.Stream == StreamWorking:
		s.gate = gateClosed
		s.ask(CloseGate{})
	case !s.v.Record.Behind: // the gate has opened without a majority, and the record has yet to say so
		s.putRecord(s.v.Record, ReasonStillBehind)
	}
}

// recordCurrent is called when the gate is closed, and the holder has the commits that were answered without it.
func (s *primaryStep) recordCurrent() {
	s.wasCurrent = true
	switch {
	case s.inStep.log != s.log.id && !s.round.hasWriteFailed:
		// The file comes first, because the holder may take over as soon as Behind is cleared. The next process then needs the file to
		// know that it may drop its last commits. A failed write does not keep the replica behind.
		s.sentLog, s.inStep.isDeleted = s.log.id, false
		s.ask(WriteInStep{s.log.id})
	case s.v.Record.Behind:
		s.putRecord(s.v.Record, ReasonCaughtUp)
	case s.move.isJoint: // batches are waiting for two holders, so this precedes the changes that can wait
		s.recordNextHolder()
	case s.v.Record.MayGoAlone != s.v.MayGoAlone:
		s.putRecord(s.v.Record, ReasonSettings)
	default:
		s.moveReplica()
	}
}

// putRecord does nothing without a leader, because the record may be outdated then.
func (s *primaryStep) putRecord(record state.Replica, reason Reason) {
	if !s.v.IsCurrent {
		return
	}
	record.Behind = reason.setsBehind()
	if reason != ReasonMoveBegun { // every other change ends a move
		record.NextHolder = 0
	}
	record.Store, record.Copied = uint64(s.v.Store.Store), uint64(s.v.Store.Copied)
	// Until the holder has applied this record, it can take over without the metadata. An earlier LeaveLog says nothing about that.
	if s.v.Record.MayGoAlone && !s.v.MayGoAlone {
		s.inexactLog, s.round.hasLeft = s.inStep.log, false
	}
	record.MayGoAlone = s.v.MayGoAlone
	s.proposal = proposedOther
	s.ask(PutRecord{record, reason})
}

func (s *primaryStep) onBehindRecorded(put PutRecord) {
	s.proposal, s.round.task = committedBehind, taskOpenGate
	if put.Reason == ReasonNewLog {
		s.sendLog(put.Record.Holder, put.Record.Log)
	}
}

// sendLog begins the transfer of a log that the metadata names.
func (s *primaryStep) sendLog(holder message.NodeID, log uint64) {
	if s.log.id == 0 {
		s.do(StartLog{Holder: holder, Log: log, SentLog: s.sentLog})
	}
	s.log = ownLog{id: log, holder: holder, isRecorded: true}
	if s.gate == gateDetached {
		s.gate = gateOpen
		s.do(AttachGate{})
	}
	s.do(SendLog{Log: log, CheckedLog: s.checked.Log})
}

// leaveLog reports whether the store may stop waiting for the holder. It opens the gate if that needs no majority. In the other
// case the metadata has any takeover, and refuses Behind until this node has seen it.
func (s *primaryStep) leaveLog() bool {
	// The holder of an inexact replica takes over without the metadata, so only a call can find that out. The call also tells the holder
	// that its replica is no longer recent.
	isInexact := s.v.MayGoAlone || s.v.Record.MayGoAlone || s.inStep.log == s.inexactLog
	mustTellHolder := s.inStep.log != 0 && isInexact
	hasStalled := s.v.Stalls != s.round.stalls || s.v.IsIsolated
	switch {
	case mustTellHolder && !s.round.hasLeft:
		s.round.hasLeft, s.round.stalls = true, s.v.Stalls
		s.ask(LeaveLog{s.v.Record.Holder, s.inStep.log})
	case mustTellHolder && hasStalled: // the call may have failed because of this node, so it says nothing about the holder
		return false
	case s.v.MayGoAlone: // the holder was told or cannot be reached, and batches must not wait for a majority
		s.goAlone()
	}
	return !s.isWaiting
}

// openAfterBehind opens the gate once Behind is recorded. If MayGoAlone has changed with that proposal or just before, the metadata
// could not refuse it because of a takeover, so the holder is asked again.
func (s *primaryStep) openAfterBehind() {
	isInexact := s.inStep.log != 0 && (s.inStep.log == s.inexactLog || s.v.Record.MayGoAlone)
	switch hasAnswer := s.round.hasLeft && s.round.stalls == s.v.Stalls; {
	case isInexact && !hasAnswer:
		s.round.hasLeft, s.round.stalls = true, s.v.Stalls
		s.ask(LeaveLog{s.v.Record.Holder, s.inStep.log})
	case !isInexact || s.checkStore(): // the answer may have reported a takeover that supersedes the store
		s.goAlone()
	}
}

// goAlone opens the gate although the store has a replica. A store that is not confirmed may still turn out to be outdated, and the
// file alone then keeps the replica from replacing the messages that it is about to accept.
func (s *primaryStep) goAlone() {
	if s.phase == PhaseConfirmed || s.writeAloneFile() {
		s.openGate()
	}
}

// openWithoutReplica opens the gate of a store for which the metadata has no record. Outdated metadata may get one later.
func (s *primaryStep) openWithoutReplica() {
	if s.phase != PhaseConfirmed && s.v.HasPeers {
		s.writeAloneFile()
	}
	if !s.isWaiting {
		s.openGate()
	}
}

// openGate deletes in-step first. A process that found the file would take the state of the replica, and drop answered batches.
// A failing store answers none, and keeps the file, because only the replica may have the commit whose write has failed.
func (s *primaryStep) openGate() {
	if !s.v.IsStoreFailing && s.deleteInStep() && s.gate == gateClosed {
		s.gate = gateOpen
		s.do(OpenGate{})
	}
}

func (s *primaryStep) detachGate() {
	if s.gate == gateOpen {
		s.gate = gateDetached
		s.do(DetachGate{})
	}
}

// deleteInStep reports whether the file is gone. Otherwise it asks for that, once in a round.
func (s *primaryStep) deleteInStep() bool {
	if !s.inStep.isDeleted && !s.round.hasDeleteFailed {
		s.ask(DeleteInStep{})
	}
	return s.inStep.isDeleted
}

// writeAloneFile reports whether the file exists. Otherwise it asks for it, once in a round.
func (s *primaryStep) writeAloneFile() bool {
	if !s.hasAloneFile && !s.round.hasWriteFailed {
		s.ask(WriteAlone{})
	}
	return s.hasAloneFile
}

// The remaining functions let a process begin its log without recording Behind, so that the replica stays usable if the start fails at any step:
//
//  1. The record names the next log of the series. That ends a takeover in the metadata, and the next one has the new id.
//  2. The file in-step names that log, so no later process acts on the former record.
//  3. The holder follows the log, if this process has checked its takeover.
//
// The gate stays closed all the time.

// mayResume reports whether the replica has every answered batch, and this process can still wait for the holder's first answer.
func (s *primaryStep) mayResume() bool {
	record := s.v.Record
	isInStep := s.inStep.log != 0 && !s.round.hasWriteFailed && !s.round.hasLeft
	isRecordedInStep := !record.Behind && record.Holder == s.round.holder && Continues(record.Log, s.inStep.log)
	canWait := s.v.CanResume && s.v.CanAskHolder && !s.wasCurrent
	mayBeCurrent := isRecordedInStep || !s.v.IsCurrent // an outdated record says nothing
	return canWait && isInStep && mayBeCurrent
}

// resumeLog takes the first step, once the holder has compared the store and there is a leader.
func (s *primaryStep) resumeLog() {
	if !s.v.IsCurrent || s.comparedBy != s.round.holder {
		return
	}
	if !s.isCollectingFor(s.round.holder) {
		s.stopLog()
	}
	record := s.v.Record
	record.Log, record.Copied = findUnusedLog(record), uint64(s.v.Store.Copied)
	record.NextHolder = 0
	s.proposal = proposedOther
	s.ask(PutRecord{record, ReasonResumed})
}

func (s *primaryStep) onResumeRecorded(log uint64) {
	s.round.task = taskResume
	s.ask(WriteInStep{log})
}

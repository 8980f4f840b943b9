package protocol

import (
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/storage/msgstore"
)

// Primary is the state of a store's replication in the process that writes the store.
//
// It works in rounds. A round begins with Woken, continues with the result of each action that has one, and ends with the first
// step that has no such action.
type Primary struct {
	// phase never returns to an earlier one. From PhaseDiverged on, the gate is closed and there is no log.
	phase Phase
	// gate opens only after the file in-step is deleted. If the store has a record, it also needs Behind or PrimaryView.MayGoAlone.
	gate gateState
	// log is the one for whose holder the closed gate waits.
	log ownLog
	// move is set only while log is recorded, and ends with it.
	move move
	// formerLog is the log that the last move has replaced, or 0. The gate does not wait for its holder, so a takeover of that log does
	// not keep further commits from being answered.
	formerLog uint64
	// aloneUntil is the last commit that may have been answered without the holder. It is set whenever the gate closes for a holder that
	// has caught up. Neither is in-step written nor Behind cleared before the holder has accepted that commit.
	aloneUntil msgstore.Position
	// proposal shows whether Behind in the record can be trusted. A proposal that has timed out may still clear it, so only
	// committedBehind permits a node that needs a majority to open the gate.
	proposal proposal
	// comparedBy is the holder that has found the store not to be outdated, or 0. If the record names another one, that is asked too.
	comparedBy message.NodeID
	// awaitsHolder: the last attempt to reach the holder has failed, and the store may not be used without its answer.
	awaitsHolder bool

	inStep inStepFile
	// sentLog is the last log that was in step in this process, or 0. Unlike inStep.log, it stays when the gate opens, and never names
	// the log of a former process.
	sentLog uint64
	// wasCurrent: the holder has followed a log of this process closely, which ends the start. It is never cleared, so any further log
	// that the gate waits for begins with Behind or with a move.
	wasCurrent bool
	// hasAloneFile: the store may have answered batches before any holder has compared it. Before PhaseConfirmed, the gate of a store
	// with a record opens only if it is set. That phase clears it.
	hasAloneFile bool
	// opening never changes.
	opening Opening

	// reported is a takeover that has not been checked yet. A view has a report only once, so it waits here for checkTakeover.
	reported Takeover
	// checked is the last takeover that has been announced and compared with the store. Further reports of its log have no effect.
	checked Takeover

	// round is zero between two rounds, so the next round repeats whatever has failed.
	round round
	// inexactLog is the log during which this process has cleared Record.MayGoAlone. The holder may have taken it over just before,
	// and the metadata would not show that. While in-step names this log, the gate therefore opens only after LeaveLog.
	inexactLog uint64
}

// Phase says how far a process trusts its store.
type Phase uint8

// The phases of a primary. A process only moves down this list.
const (
	// PhaseOpening lasts for the first round, which needs the local disk only.
	PhaseOpening Phase = iota
	// PhaseChecking means that the store answers no batch, because it may be outdated.
	PhaseChecking
	// PhaseProvisional means that nothing shows the store to be outdated, but the holder or a leader could not be asked.
	PhaseProvisional
	// PhaseConfirmed means that current metadata has no record, or names the holder that has compared the store.
	PhaseConfirmed
	// PhaseSealed means that the replica is final, so its record must stay as it is.
	PhaseSealed
	// PhaseDiverged means that the store is outdated, and may have messages that the replica has never had.
	PhaseDiverged
	// PhaseOutdated means that the store is damaged or has lost messages, and is replaced by the replica.
	PhaseOutdated
	// PhaseSuperseded means that other nodes have continued from the replica, so the store takes its state.
	PhaseSuperseded
	// PhaseEnded means that the node is about to exit, or to be opened again with another store.
	PhaseEnded
)

// String returns the name of the phase.
func (p Phase) String() string {
	return [...]string{"opening", "checking", "provisional", "confirmed", "sealed", "diverged", "outdated", "superseded", "ended"}[p]
}

type gateState uint8

const (
	gateClosed   gateState = iota // a commit is answered when both disks have it
	gateOpen                      // the local disk is enough
	gateDetached                  // likewise, and the store has no log
)

// ownLog is the log of this process. It is zero between two logs.
type ownLog struct {
	// id can change until isRecorded is set, because a start learns only from a leader which log of the series comes next.
	id     uint64
	holder message.NodeID
	// isRecorded: the metadata has named the log. Until then it only collects commits, and no holder knows of it.
	isRecorded bool
}

// proposal is the last change of the record that this process has proposed.
type proposal uint8

const (
	proposedNothing proposal = iota
	proposedOther            // it may clear Behind, even after it has failed
	committedBehind
)

// inStepFile is what this process knows about the file in-step, which names a log whose holder has every answered batch. A store
// without it may have been alone, so it never drops a write.
type inStepFile struct {
	// log is from Opening or from the last write that has succeeded. It is 0 from the first attempt to delete the file.
	log uint64
	// isDeleted: the file is known not to exist, so log is 0. It is false after a failed write or deletion, which may have left a file.
	isDeleted bool
}

// round has the results that apply until the end of a round.
type round struct {
	task task
	// agreed has compared the store, and the former holder is being asked.
	agreed        message.NodeID
	isUnreachable bool // Compare has failed, and is not repeated in this round
	// holder and nextHolder are from HolderChosen. While holder is 0, the choice has yet to be made.
	holder, nextHolder message.NodeID
	hasJoinFailed      bool // see JoinNextLog
	// hasLeft: LeaveLog was called, after this number of stalls. The call is valid only until the next stall.
	hasLeft bool
	stalls  uint64
	// wait is the result of AwaitHolder. GateClosed resets it, so a round waits once at the open gate and once at the closed one.
	wait waitResult
	// These keep a round from repeating a change of a file for ever. They are separate, because a full disk fails writes only.
	hasWriteFailed, hasDeleteFailed bool
}

// task is a decision that later views in the same round do not change.
type task uint8

const (
	taskNone      task = iota
	taskInterrupt      // the holder has failed
	taskOpenGate       // Behind is recorded
	taskResume         // the record names the next log of the series
)

type waitResult uint8

const (
	notAwaited waitResult = iota
	waitSucceeded
	waitFailed
)

// NewPrimary returns the state in which a process begins.
func NewPrimary(o Opening) Primary {
	return Primary{opening: o, inStep: inStepFile{log: o.InStepLog}, hasAloneFile: o.HasAloneFile}
}

// Phase returns the present phase.
func (p Primary) Phase() Phase { return p.phase }

// IsSuspended reports whether the store answers no further batch, because it is about to be replaced.
func (p Primary) IsSuspended() bool { return p.phase >= PhaseDiverged }

// IsVerified reports whether a holder, or the record in current metadata, has shown the store not to be outdated.
func (p Primary) IsVerified() bool { return p.comparedBy != 0 || p.proposal != proposedNothing }

// AwaitsHolder reports whether the store stays unused until the holder answers, or PrimaryView.IsHolderWaived is set.
func (p Primary) AwaitsHolder() bool { return p.awaitsHolder }

// MayKeepStore reports whether the store may have been alone since a former process, and so does not take the tail of a replica.
func (p Primary) MayKeepStore() bool { return p.inStep.log == 0 && p.sentLog == 0 }

// Step handles an event.
func (p Primary) Step(v PrimaryView, event PrimaryEvent) (Primary, []PrimaryAction) {
	s := primaryStep{Primary: p, v: v}
	if v.Reported.Log != 0 {
		s.reported = v.Reported
	}
	continues := s.applyEvent(event)
	if continues && !s.isWaiting {
		s.advance()
	}
	if !s.isWaiting {
		s.round = round{}
	}
	return s.Primary, s.actions
}

// primaryStep is a call of Primary.Step.
type primaryStep struct {
	Primary
	v       PrimaryView
	actions []PrimaryAction
	// isWaiting: the last action has a result, so no other may follow it.
	isWaiting bool
}

// do adds an action that has no result.
func (s *primaryStep) do(a PrimaryAction) { s.actions = append(s.actions, a) }

// ask adds an action that has a result.
func (s *primaryStep) ask(a PrimaryAction) {
	s.do(a)
	s.isWaiting = true
}

// applyEvent records a result, and reports whether the round continues.
func (s *primaryStep) applyEvent(event PrimaryEvent) (continues bool) {
	switch e := event.(type) {
	case Finished:
		return s.onFinished(e.Action, e.HasSucceeded)
	case Compared:
		s.onCompared(e)
	case HolderChosen:
		s.round.holder, s.round.nextHolder = e.Holder, e.Next
		return e.Holder != 0
	case GateClosed:
		s.aloneUntil, s.round.wait = e.Last, notAwaited
	case StoreInspected:
		s.onInspected(e)
	case Fetched:
		s.onFetched(e)
	}
	return true
}

func (s *primaryStep) onFinished(action PrimaryAction, hasSucceeded bool) (continues bool) {
	switch a := action.(type) {
	case WriteInStep:
		s.round.hasWriteFailed = !hasSucceeded
		if hasSucceeded {
			return s.onInStepWritten(a.Log)
		}
	case DeleteInStep:
		s.round.hasDeleteFailed = !hasSucceeded
		s.inStep = inStepFile{isDeleted: hasSucceeded}
	case WriteAlone:
		s.hasAloneFile = hasSucceeded
		s.round.hasWriteFailed = !hasSucceeded
	case AwaitHolder:
		s.round.wait = waitFailed
		if hasSucceeded {
			s.round.wait = waitSucceeded
		}
	case JoinNextLog:
		s.move.isJoint, s.round.hasJoinFailed = hasSucceeded, !hasSucceeded
	case PutRecord:
		if !hasSucceeded { // the record is unknown, so the next round decides again
			return false
		}
		return s.onRecorded(a)
	case DropRecord:
		return false
	}
	return true
}

func (s *primaryStep) onInStepWritten(log uint64) (continues bool) {
	s.inStep.log = log
	if s.round.task != taskResume {
		return true
	}
	s.sendLog(s.round.holder, log) // the last step of resumeLog
	s.sentLog = log
	return false
}

// onRecorded takes the step that had to wait for a change of the record. Only Behind is followed by further decisions at once, because
// batches may be waiting for the gate to open.
func (s *primaryStep) onRecorded(put PutRecord) (continues bool) {
	switch {
	case put.Reason == ReasonMoveBegun:
		s.startNextLog(put.Record)
	case put.Reason == ReasonResumed:
		s.onResumeRecorded(put.Record.Log)
	case put.Record.Behind:
		s.onBehindRecorded(put)
		return true
	}
	return false
}

// advance takes the next step towards a current replica.
func (s *primaryStep) advance() {
	s.followMove()
	switch {
	case s.phase == PhaseOpening:
		s.openStore()
	case s.phase == PhaseOutdated || s.phase == PhaseDiverged:
		s.replaceStore()
	case s.phase >= PhaseSealed: // the record is final, or the process is about to end
	case s.v.IsSealed:
		s.phase = PhaseSealed
	case s.round.task == taskOpenGate:
		s.openAfterBehind()
	case s.checkStore():
		s.maintainReplica()
	}
}

// openStore decides whether batches wait for the next round.
func (s *primaryStep) openStore() {
	if !s.v.HasRecord && !s.v.HasFormerHolder {
		s.openWithoutReplica()
	}
	if s.isWaiting {
		return
	}
	// A store without a replica has nothing to be compared with. Any other answers no batch before its holder was asked.
	if s.gate == gateOpen {
		s.detachGate()
		s.phase = PhaseProvisional
		s.do(ReportChecked{})
	} else {
		s.continueLog()
		s.do(AttachGate{})
		s.phase = PhaseChecking
	}
	if s.v.NeedsRepair {
		s.suspend(PhaseOutdated)
	}
}

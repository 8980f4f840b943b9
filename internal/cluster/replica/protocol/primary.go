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
	phase Phase
	gate  gateState
	log   ownLog
	move  move
	// aloneUntil is the last group that may have been answered without the holder.
	aloneUntil msgstore.Position
	proposal   proposal
	// comparedBy is the holder that has found the store not to be outdated.
	comparedBy message.NodeID

	inStep inStepFile
	// sentLog is the last log that was in step in this process.
	sentLog uint64
	// wasCurrent: the holder has followed a log of this process closely, which ends the start.
	wasCurrent bool
	// hasAloneFile: the store may have answered batches before any holder has compared it.
	hasAloneFile bool
	opening      Opening

	// reported is a takeover that has not been checked yet, and checked is the last one that has.
	reported, checked Takeover

	round round
	// inexactLog is the log during which this process has cleared Record.MayGoAlone. The holder may have taken it over just before,
	// and the metadata would not show that.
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
	gateClosed   gateState = iota // a group is answered when both disks have it
	gateOpen                      // the local disk is enough
	gateDetached                  // likewise, and the store has no log
)

// ownLog is the log of this process. It is zero between two logs.
type ownLog struct {
	id     uint64
	holder message.NodeID
	// isRecorded: the metadata names the log. Until then it only collects groups.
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
	log uint64
	// isDeleted: the file is known not to exist. After a failed write, neither field is set.
	isDeleted bool
}

// round has the results that apply until the end of a round.
type round struct {
	task task
	// agreed has compared the store, and the former holder is being asked.
	agreed        message.NodeID
	isUnreachable bool // Compare has failed
	// holder and nextHolder are from HolderChosen.
	holder, nextHolder message.NodeID
	hasJoinFailed      bool // see JoinNextLog
	// hasLeft: LeaveLog was called, after this number of stalls.
	hasLeft bool
	stalls  uint64
	wait    waitResult
	// A full disk fails writes only.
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
			s.inStep.log = a.Log
		}
		if hasSucceeded && s.round.task == taskResume {
			s.sendLog(s.round.holder, a.Log)
			s.sentLog = a.Log
			return false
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
		if hasSucceeded && a.Reason == ReasonMoveBegun {
			s.startNextLog(a.Record)
		}
		if hasSucceeded && a.Reason == ReasonResumed {
			s.onResumeRecorded(a.Record.Log)
		}
		if !hasSucceeded || !a.Record.Behind {
			return false
		}
		s.onBehindRecorded(a)
	case DropRecord:
		return false
	}
	return true
}

// advance takes the next step towards a current replica.
func (s *primaryStep) advance() {
	s.followMove()
	switch {
	case s.phase == PhaseOpening:
		s.openStore()
	case s.phase == PhaseOutdated || s.phase == PhaseDiverged:
		s.replaceStore()
	case s.phase >= PhaseSealed:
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
	if !s.v.HasRecord {
		s.openWithoutReplica()
	}
	if s.isWaiting {
		return
	}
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

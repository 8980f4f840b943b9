package protocol

import (
	"cmp"
	"math"

	"github.com/mqadmin/mqadmin/internal/storage/msgstore"
)

// Holder is the state of one replica in the process of its holder. A process begins with the zero value.
type Holder struct {
	// following is the log whose entries may change the replica, or 0. Only HoldRequested sets it, after the store has passed the
	// comparison. It is 0 while a stand-in may be opened, so all checkpoints of one takeover are equal.
	following uint64
	// contact makes a replica recent. It is set when the replica belongs to the log that this process follows. It stays when the
	// follower stops, because the primary may have failed. LeaveRequested and a reported takeover clear it, and a stall makes it invalid.
	contact contact
	// takeover is the last one, which need not be in force. Each has a higher Number than the one before. Its Position may be
	// outdated or missing, so InForce takes that from the replica.
	takeover Takeover
	// stage is that of takeover. Only takeoverGranted permits a stand-in, and no process begins in that stage, so a restart repeats
	// the steps that lead to it.
	stage takeoverStage
	// endedLog is the last log that a takeover has interrupted, and is not followed again. It is needed beside takeover.Log, because
	// the replica still belongs to an earlier log while a snapshot arrives.
	endedLog uint64
	// rescuedLog is the last log whose tail was rescued, or is known to be in the store. A process rescues each tail once at most.
	rescuedLog uint64
	// brokenSeal is the position of the replica when the primary last compared its store. A seal at this position no longer applies,
	// because the primary has started since. The seal of its next stop has a higher position.
	brokenSeal msgstore.Position
}

// contact says that this process has followed a log after a number of stalls. It is valid until HolderView.Stalls changes, because the
// LeaveLog of the primary may have timed out during a stall.
type contact struct{ log, stalls uint64 }

// takeoverStage says how far a takeover has come. Its log has ended in all stages.
type takeoverStage uint8

const (
	takeoverBegun   takeoverStage = iota // a restart may forget it
	takeoverStored                       // a restart keeps it
	takeoverGranted                      // stand-ins may be opened
)

// State returns the state of the replica.
func (h Holder) State(v HolderView) State {
	isRecorded := v.isRecordedAsCurrent()
	switch {
	case v.Replica.Condition == Damaged:
		return StateDamaged
	case v.Replica.Condition != Intact:
		return StateNone
	case h.InForce(v).PermitsStandIn() && (isRecorded || !v.IsMember):
		// The takeover alone is not enough. If the record of a member no longer describes this replica, the member has continued without it.
		return StateTakenOver
	case !isRecorded:
		return StateBehind
	case h.IsSealed(v):
		return StateSealed
	case h.isInContact(v, v.Replica.Log) || !v.Record.MayGoAlone:
		// Without MayGoAlone, the primary records Behind before it goes alone, so the contact does not matter.
		return StateCurrent
	}
	return StateStale
}

// isRecordedAsCurrent reports whether the metadata describes this replica, and not a later state that its disk has lost.
func (v HolderView) isRecordedAsCurrent() bool {
	r, record := v.Replica, v.Record
	// A start records its log before the holder has it. The replica of an earlier log stands for it, unless this disk was put back.
	isResumed := Continues(record.Log, r.Log) && uint64(r.Position) >= record.Copied
	hasLog := record.Log == r.Log || isResumed
	return record.Store == uint64(r.Store) && hasLog && !record.Behind
}

// InForce returns the takeover of the replica, or the zero value.
func (h Holder) InForce(v HolderView) Takeover {
	t := h.takeover
	// The log of a damaged replica cannot be read, so its takeover is in force until a snapshot replaces the replica.
	isSalvaged := v.Replica.Condition == Damaged && t.Basis == BasisDamaged
	if !isSalvaged && (t.Log == 0 || !Continues(t.Log, v.Replica.Log)) {
		return Takeover{}
	}
	t.Position = v.Replica.Position
	return t
}

// IsSealed reports whether the replica is final, as far as this node knows.
func (h Holder) IsSealed(v HolderView) bool {
	return v.Replica.EndsWithSeal && v.Replica.Position != h.brokenSeal
}

// Follows reports whether the entries and snapshots of a log may change the replica.
func (h Holder) Follows(log uint64) bool { return h.following == log }

func (h Holder) isInContact(v HolderView, log uint64) bool {
	return h.contact == contact{log, v.Stalls}
}

// Step handles an event. The replica must not change between the reading of the view and the end of the call.
func (h Holder) Step(v HolderView, event HolderEvent) (Holder, []HolderAction) {
	s := holderStep{Holder: h, v: v}
	switch e := event.(type) {
	case TakeoverLoaded:
		s.loadTakeover(e)
	case HoldRequested:
		s.answerHold(e)
	case TailRescued:
		s.rescuedLog = s.takeover.Log
		s.answerHold(e.Request)
	case LeaveRequested:
		s.answerLeave(e.Log)
	case SnapshotInstalled:
		s.contact = contact{e.Log, v.Stalls}
	case TakeoverRequested:
		s.takeOver(e.Purpose)
	case TakeoverStored:
		s.stage = takeoverStored
		s.takeOver(e.Purpose)
	case TakeoverMirrored:
		s.grantTakeover()
	case CheckpointRequested:
		s.answerCheckpoint(e.Takeover)
	case Stalled:
		s.dropStaleFollower()
	case FollowerFailed:
		s.stopFollowing()
	case Released:
		s.closeStandIns()
		s.stopFollowing()
		s.stage = takeoverBegun // the record is deleted with the replica
	}
	return s.Holder, s.actions
}

// holderStep is a call of Holder.Step.
type holderStep struct {
	Holder
	v       HolderView
	actions []HolderAction
}

func (s *holderStep) do(a HolderAction) { s.actions = append(s.actions, a) }

func (s *holderStep) loadTakeover(e TakeoverLoaded) {
	s.takeover = e.Takeover
	if e.IsComplete {
		s.stage = takeoverStored
	}
}

func (s *holderStep) stopFollowing() {
	if s.following != 0 {
		s.following = 0
		s.do(StopFollower{})
	}
}

func (s *holderStep) closeStandIns() {
	s.stage = min(s.stage, takeoverStored)
	s.do(CloseStandIns{})
}

// reportTakeover returns the takeover that the primary has to learn of. That of a damaged replica has no position to go back to.
func (s *holderStep) reportTakeover() Takeover {
	if s.v.Replica.Condition != Intact {
		return Takeover{}
	}
	return s.InForce(s.v)
}

// answerHold never lets a store replace a replica that has messages which the store has lost.
func (s *holderStep) answerHold(req HoldRequested) {
	if s.reportTakeover().Log != 0 { // the primary has outlived the takeover, so its later end proves nothing about the replica
		s.contact = contact{}
	}
	switch r := s.v.Replica; {
	case r.Condition == Unreadable:
		s.do(Answer{Refusal: RefusedDisk})
	case r.Condition == Intact && r.Store != req.Store:
		// The id of a store is on its disk before the first snapshot, so the primary has lost that disk. No position is high enough.
		s.do(Answer{Required: math.MaxUint64})
	case req.Copied < r.Copied:
		// Either the store was put back, or the log has overtaken the request. The primary tells them apart with IsOutdated.
		s.do(Answer{Required: r.Copied})
	case req.Log == 0:
		s.answerComparison(req)
	default:
		s.answerLog(req)
	}
}

// answerComparison reports the takeover to a store that is not outdated. The replica stays as it is, and so do its stand-ins.
func (s *holderStep) answerComparison(req HoldRequested) {
	t := s.reportTakeover()
	s.brokenSeal = s.v.Replica.Position
	// A failing disk cannot take the tail, but the primary must still learn of the takeover. answerLog rescues the tail later.
	if s.v.IsDiskFailing || s.secureTail(req, t) {
		s.do(Answer{Takeover: t})
	}
}

// answerLog decides whether to follow the log of a store that is not outdated.
func (s *holderStep) answerLog(req HoldRequested) {
	switch t := s.reportTakeover(); {
	case req.Log == s.endedLog || Continues(s.takeover.Log, req.Log):
		// A takeover has ended this log. A further entry would let the primary answer a batch that the stand-in lacks.
		s.do(Answer{Takeover: t, HasLogEnded: true})
	case IsSameSeries(req.Log, t.Log) && !Continues(req.CheckedLog, t.Log):
		// The primary has begun this log without knowing of the takeover. It may have to drop commits that the log would confirm.
		s.do(Answer{Takeover: t, HasLogEnded: true})
	case s.v.IsDiskFailing:
		s.do(Answer{Refusal: RefusedDisk})
	case s.secureTail(req, t):
		s.followLog(req)
		s.do(Answer{Takeover: t})
	}
}

// secureTail reports whether the request can be answered, and otherwise asks for the rescue of the tail. The store may have that
// tail after all. So the rescue happens as early as the comparison, after which the primary asks which jobs this node has taken.
func (s *holderStep) secureTail(req HoldRequested, t Takeover) bool {
	after, lacksTail := s.findLostTail(req, t)
	if lacksTail {
		s.do(RescueTail{after, req})
	} else if t.Log != 0 && req.FirstPosition != 0 { // a later process of the primary could no longer show that
		s.rescuedLog = t.Log
	}
	return !lacksTail
}

// findLostTail precedes the log that replaces a replica that was taken over. The replica can have a commit that never reached the
// disk of the primary, and a publisher may have been acknowledged from it. A primary that has gone on alone keeps its store, so
// this node has to take those messages.
func (s *holderStep) findLostTail(req HoldRequested, t Takeover) (after msgstore.Position, lacksTail bool) {
	switch {
	case t.Log == 0 || t.Log == s.rescuedLog:
		return 0, false
	case s.v.Replica.Log == req.SentLog || req.FirstPosition == 0: // the process that has sent the commit has also written it
		return 0, false
	case req.FirstPosition < t.Position: // the store is certain to lack the commits between the two
		return req.FirstPosition, true
	}
	// Each process skips a position, so a higher one was written by a process after the takeover, and says nothing about the commit.
	// The rescue then begins after Copied, which the store is certain to have.
	hasRestartedSince := req.FirstPosition > t.Position+1
	return req.Copied, hasRestartedSince && req.Copied < t.Position
}

// followLog lets a log change the replica.
func (s *holderStep) followLog(req HoldRequested) {
	r := s.v.Replica
	// The primary is back, so its own store serves the queues again. An earlier follower must not write beside the new one.
	s.closeStandIns()
	s.stopFollowing()
	// A replica that equals the store at the beginning of the log needs no snapshot.
	isAtBeginning := r.IsComplete && r.Store == req.Store && r.Position == req.After
	if r.Log != req.Log && isAtBeginning {
		s.do(AdoptLog{req.Log})
	}
	// Any other replica becomes recent only with SnapshotInstalled.
	if r.Log == req.Log || isAtBeginning {
		s.contact = contact{req.Log, s.v.Stalls}
	}
	s.following = req.Log
	s.do(StartFollower{req.Log, req.Copied})
}

// answerLeave reports the takeover. A replica without one is no longer recent, until the next Hold restores the contact.
func (s *holderStep) answerLeave(log uint64) {
	if IsSameSeries(s.following, log) {
		s.stopFollowing()
	}
	if IsSameSeries(s.contact.log, log) {
		s.contact = contact{}
	}
	s.do(Answer{Takeover: s.reportTakeover()})
}

// dropStaleFollower makes the primary call Hold again after a stall. Entries that have waited in a socket meanwhile do not show
// that the primary is still waiting for this node.
func (s *holderStep) dropStaleFollower() {
	if s.contact.log == s.following && !s.isInContact(s.v, s.following) {
		s.stopFollowing()
	}
}

// takeOver ends the log, and takes the next step that the use of the replica requires.
func (s *holderStep) takeOver(purpose Purpose) {
	if s.v.Replica.Condition == Unreadable {
		s.do(Answer{Refusal: RefusedDisk})
		return
	}
	basis := s.findBasis(purpose)
	if basis == 0 {
		s.do(Answer{Refusal: RefusedUnusable})
		return
	}
	s.endLog(basis)
	// Each result leads here again, until the takeover is stored, mirrored if necessary, and granted.
	switch t := s.InForce(s.v); {
	case s.stage == takeoverBegun: // a process that forgot the takeover would follow its log again
		s.do(StoreTakeover{t, purpose})
	case purpose == RestorePrimary: // the answer goes to the primary itself, so the metadata need not tell it
		s.do(Answer{Takeover: t})
	case s.needsMirror():
		s.do(MirrorTakeover{t})
	default:
		s.grantTakeover()
	}
}

// endLog makes the position of the replica final. It begins a takeover, unless the one in force has the same basis and log.
func (s *holderStep) endLog(basis Basis) {
	if s.following != 0 {
		s.endedLog = s.following
	}
	s.stopFollowing()
	if t, log := s.InForce(s.v), s.findLogToEnd(); basis != t.Basis || log != t.Log {
		s.takeover = Takeover{Number: s.takeover.Number + 1, Log: log, Position: s.v.Replica.Position, Basis: basis}
		s.stage = takeoverBegun
	}
}

// findLogToEnd returns the latest log for which the replica stands. A primary checks one takeover for each log, so a start that has
// failed after it has recorded its log needs another takeover.
func (s *holderStep) findLogToEnd() uint64 {
	log := cmp.Or(s.InForce(s.v).Log, s.v.Replica.Log)
	if s.v.isRecordedAsCurrent() && Continues(s.v.Record.Log, log) {
		return s.v.Record.Log
	}
	return log
}

// findBasis returns the basis on which the replica may be used for a purpose, or 0. A replica that is behind is used only after
// the primary was removed: until then it may return, and its messages then arrive once and in order.
func (s *holderStep) findBasis(purpose Purpose) Basis {
	r, inForce := s.v.Replica, s.InForce(s.v)
	isLastCopy := purpose == RestorePrimary || !s.v.IsMember
	switch state := s.State(s.v); {
	case state == StateNone:
		return 0
	case state == StateDamaged && isLastCopy:
		return BasisDamaged
	case purpose == RestorePrimary && inForce.Basis != 0: // a fetch must not replace the takeover under which stand-ins are open
		return inForce.Basis
	case purpose != RestorePrimary && s.v.Record.Store != uint64(r.Store): // the record names another holder or another store
		return 0
	case state == StateTakenOver && s.v.HasEnded && s.isInContact(s.v, r.Log): // a client has noticed the end sooner than this node
		return BasisCurrent
	case state == StateTakenOver:
		return inForce.Basis
	case state == StateCurrent && purpose != RestorePrimary && s.v.Record.MayGoAlone && !s.v.HasEnded:
		return BasisStale
	case state == StateCurrent || state == StateSealed:
		return BasisCurrent
	case purpose == RestorePrimary: // the replica is behind or stale, and the fetch must not make it usable for stand-ins
		return BasisFetched
	case isLastCopy, state == StateStale && purpose == ServeEvenIfStale:
		return BasisStale
	}
	return 0
}

// needsMirror is true for a primary that needs a majority to go alone. Either it learns of the takeover from the metadata before
// it answers a batch alone, or it has recorded Behind first, and the replica is not used.
func (s *holderStep) needsMirror() bool {
	needsMajority := s.v.IsMember && !s.v.Record.MayGoAlone
	return needsMajority && s.v.Record.Fenced == 0 && !s.v.SkipsMirror
}

func (s *holderStep) grantTakeover() {
	s.stage = takeoverGranted
	s.do(Answer{Takeover: s.InForce(s.v)})
}

// answerCheckpoint refuses a caller whose takeover has ended since it was granted, because the replica may have changed.
func (s *holderStep) answerCheckpoint(t Takeover) {
	switch {
	case s.v.Replica.Condition == Unreadable:
		s.do(Answer{Refusal: RefusedDisk})
	case s.stage != takeoverGranted || t.Number == 0 || t != s.InForce(s.v):
		s.do(Answer{Refusal: RefusedEnded})
	default:
		s.do(Answer{Takeover: t})
	}
}

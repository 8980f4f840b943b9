package protocol

import (
	"cmp"

	"github.com/mqadmin/mqadmin/internal/storage/msgstore"
)

// This file decides whether a process may use its store, and replaces a store that it may not use.

// checkStore reports whether the store may be used, and may replace the replica.
func (s *primaryStep) checkStore() bool {
	hasHolder := s.v.HasRecord || s.v.HasFormerHolder
	if hasHolder && !(s.compareStore() && s.checkTakeover()) {
		return false
	}
	// Nothing speaks against the store, so the node may serve, even if the holder could not be asked.
	if s.phase == PhaseChecking {
		s.phase = PhaseProvisional
		s.do(ReportChecked{})
	}
	// Outdated metadata may name a former holder, or lack the record. So only a leader makes the comparison final.
	isCompared := !s.v.HasRecord || s.comparedBy == s.v.Record.Holder
	if s.phase == PhaseProvisional && s.v.IsCurrent && isCompared {
		s.confirmStore()
	}
	if !s.v.HasRecord {
		s.openWithoutReplica()
	}
	return !s.isWaiting
}

func (s *primaryStep) confirmStore() {
	s.phase = PhaseConfirmed
	if s.hasAloneFile {
		s.hasAloneFile = false
		s.do(DeleteAlone{})
	}
}

// compareStore asks each holder once. The node waits for a holder that cannot be reached if the metadata shows that the store is outdated,
// or if the store has a last write that the holder may have overruled.
func (s *primaryStep) compareStore() (mayBeUsed bool) {
	record := s.v.Record
	switch {
	case s.v.Stream == StreamRefused: // each request to follow a log is a comparison too
		s.markOutdated()
		s.replaceStore()
		return false
	case s.comparedBy == record.Holder || !s.v.CanAskHolder:
		s.awaitsHolder = false
		return true
	case !s.round.isUnreachable:
		s.ask(Compare{record.Holder})
		return false
	}
	// The holder is unreachable. The record has a position that the store has had, although not the latest one.
	hasCopiedCommits := record.Store == uint64(s.v.Store.Store) && record.Copied <= uint64(s.v.Store.Copied)
	wasNeverCurrent := record.Copied == 0 && record.Behind // a crash before its first commit gives a store another id
	isLatest := hasCopiedCommits || wasNeverCurrent
	s.awaitsHolder = isLatest && s.mayDifferFromReplica() && !s.v.IsHolderWaived
	return isLatest && !s.awaitsHolder
}

// mayDifferFromReplica reports whether the previous process has crashed in step, so that its last write may be on only one of the two disks.
// The holder may have continued from its own version, and a store that has answered a batch alone could no longer adopt that. The
// metadata shows such a takeover only to a node that needs a majority.
func (s *primaryStep) mayDifferFromReplica() bool {
	return s.phase == PhaseChecking && s.inStep.log != 0 && !s.opening.IsSealed && s.v.Record.MayGoAlone
}

func (s *primaryStep) onCompared(e Compared) {
	former := s.v.Record.FormerHolder
	s.awaitsHolder = s.awaitsHolder && !e.IsAnswered
	switch {
	case !e.IsAnswered:
		s.round.isUnreachable = true
	case IsOutdated(s.v.Store, e.Required):
		s.markOutdated()
	case former != 0 && s.round.agreed == 0 && !s.IsVerified(): // the new holder may have nothing to compare with yet
		s.round.agreed = e.Holder
		s.ask(Compare{former})
	default:
		s.comparedBy = cmp.Or(s.round.agreed, e.Holder)
		s.round.agreed = 0
	}
}

// IsOutdated reports whether Answer.Required shows that a store has lost messages. The lineage has to be read after the
// answer, because the log may have overtaken the request.
func IsOutdated(store msgstore.Lineage, required msgstore.Position) bool {
	return store.Copied < required
}

// markOutdated distinguishes an earlier state of the same store, which has no messages of its own unless it has been used since
// it was put back.
func (s *primaryStep) markOutdated() {
	mayHaveBeenUsed := s.hasAloneFile || s.phase == PhaseConfirmed
	if mayHaveBeenUsed || s.v.Record.Store != uint64(s.v.Store.Store) {
		s.suspend(PhaseDiverged)
	} else {
		s.suspend(PhaseOutdated)
	}
}

func (s *primaryStep) suspend(next Phase) {
	s.phase, s.gate = next, gateClosed
	s.do(Suspend{IsSuperseded: next == PhaseSuperseded})
	s.stopLog()
}

// replaceStore fetches the replica in place of an outdated store, unless the store has messages of its own.
func (s *primaryStep) replaceStore() {
	switch {
	case !s.deleteInStep(): // the file describes the store that is lost
	case s.phase == PhaseDiverged:
		s.ask(InspectStore{})
	default:
		s.ask(FetchReplica{s.v.Record.Holder})
	}
}

func (s *primaryStep) onInspected(e StoreInspected) {
	if e.MayHaveMessages {
		s.end(RefuseStore{})
	} else {
		s.phase = PhaseOutdated
	}
}

func (s *primaryStep) onFetched(e Fetched) {
	former := s.v.Record.FormerHolder
	switch {
	case s.phase == PhaseSuperseded:
		s.onMatched(e)
	case e.Result == FetchMissing && former != 0 && former != e.Holder:
		s.ask(FetchReplica{former})
	case e.Result == FetchMissing && s.v.CanAskHolder && s.v.Record.Holder != e.Holder && former == 0:
		s.ask(FetchReplica{s.v.Record.Holder}) // the holder was removed, and the record has passed back to the former one
	default: // without a replica, the next process continues with what the store has
		s.end(ReplaceStore{e.IsExact})
	}
}

func (s *primaryStep) end(last PrimaryAction) {
	s.phase = PhaseEnded
	s.do(last)
}

// checkTakeover reports whether this process may continue with its store, as far as the known takeovers show. Clients may have
// repeated their unanswered requests on other nodes, so the store should have exactly those requests that the replica had.
func (s *primaryStep) checkTakeover() bool {
	t := s.findTakeover()
	s.reported = Takeover{}
	if t.Log == 0 || t.Log == s.checked.Log {
		return true
	}
	s.checked = t
	s.do(AnnounceTakeover{t}) // even if the store stays, because the holder may have dispatched its jobs
	if !s.isSupersededBy(t) {
		return true
	}
	s.suspend(PhaseSuperseded)
	s.ask(MatchReplica{Holder: s.v.Record.Holder, Takeover: t, IsUrgent: t.Log == s.sentLog})
	return false
}

// findTakeover returns the takeover in the record, or else the one that a holder has reported, or the zero value.
func (s *primaryStep) findTakeover() Takeover {
	record := s.v.Record
	isReplaced := Continues(s.inStep.log, NextLog(record.Log)) // a starting node may see an earlier record
	if record.Fenced == 0 || isReplaced {
		return s.reported
	}
	mirrored := Takeover{Log: record.Log, Position: msgstore.Position(record.Fenced)}
	if s.reported.Log == mirrored.Log {
		mirrored.Number = s.reported.Number
	}
	return mirrored
}

// isSupersededBy reports whether the store has to take the state of the replica. That drops the commits after the takeover, so it is
// true only if none of them can have been answered.
func (s *primaryStep) isSupersededBy(t Takeover) bool {
	switch {
	case !IsSameSeries(t.Log, s.inStep.log) && !s.precedes(t): // the store may have been alone
		return false
	case t.Position < max(s.v.Store.Copied, s.v.Accepted): // the holder has lost commits that it had confirmed
		return false
	case t.Log == s.formerLog: // the metadata has refused this takeover, and the new holder can confirm a later commit at any moment
		return false
	}
	// A process that has sent the log ends even without a tail, because repeated requests may be in its sockets.
	return t.Position != s.opening.OpenedAt || t.Log == s.log.id
}

// precedes reports whether the store has not been alone, because its last commit is older than that of the replica. Only a holder
// that has just reported the takeover is sure to have the rest.
func (s *primaryStep) precedes(t Takeover) bool {
	isReported := s.v.Record.Fenced == 0 && s.v.Record.Log == t.Log
	mayHaveBeenAlone := s.inStep.isDeleted || s.v.MayLackInStep
	return isReported && !mayHaveBeenAlone && s.opening.Position < t.Position
}

// onMatched ends a superseded process. The next one compares the positions again, so it repeats a step that has failed here.
func (s *primaryStep) onMatched(e Fetched) {
	s.awaitsHolder = e.Result == FetchUnreachable && s.v.MayGoAlone && !s.v.IsHolderWaived
	mustWait := e.Result == FetchUnreachable && !s.v.MayGoAlone || s.awaitsHolder
	switch {
	case e.Result == FetchComplete || s.checked.Log == s.sentLog: // connected clients must not wait for a long transfer
		s.end(Reopen{})
	case e.Result == FetchFailed || mustWait:
		s.ask(MatchReplica{Holder: e.Holder, Takeover: s.checked})
	default: // the replica no longer exists, or an operator has given up the holder
		s.do(KeepStore{})
		s.end(Reopen{})
	}
}

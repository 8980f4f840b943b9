package protocol

import "github.com/mqadmin/mqadmin/internal/cluster/meta/state"

// This file moves an exact replica to another holder without recording Behind:
//
//  1. The record names the next holder, and a later log of the series for it. That log begins with a snapshot, and no group waits for it.
//  2. When the next holder has caught up, the gate waits for both holders. Both replicas are exact from then on.
//  3. The record names the next holder and its log in place of the present ones. That ends the present holder's right to take over.
//  4. The former log ends, and the file in-step names the new one.
//
// Every other change of the record ends the move. The metadata then refuses step 3, even if it was proposed earlier.

// move is the zero value unless the log for a next holder is being sent.
type move struct {
	log ownLog
	// isJoint: the gate waits for both holders, and step 3 may have been proposed.
	isJoint bool
}

// findUnusedLog returns a later log of the series than any that a holder may have.
func findUnusedLog(record state.Replica) uint64 {
	if record.NextHolderLog != 0 && Continues(record.NextHolderLog, record.Log) {
		return NextLog(record.NextHolderLog)
	}
	return NextLog(record.Log)
}

// moveReplica is called while the replica is current, and its record needs no other change.
func (s *primaryStep) moveReplica() {
	record, wanted := s.v.Record, s.round.nextHolder
	isAbandoned := wanted != s.move.log.holder || s.v.NextStream == StreamEnded || s.round.hasJoinFailed
	switch {
	case !s.v.IsCurrent:
	case s.move.log.id == 0 && record.NextHolder != 0:
		s.putRecord(record, ReasonMoveEnded)
	case s.move.log.id == 0:
		if wanted != 0 && record.IsExact() && s.inStep.log == s.log.id {
			record.NextHolder, record.NextHolderLog = wanted, findUnusedLog(record)
			s.putRecord(record, ReasonMoveBegun)
		}
	case isAbandoned:
		s.stopNextLog()
		s.putRecord(record, ReasonMoveEnded)
	case s.v.NextStream == StreamWorking:
		s.ask(JoinNextLog{})
	}
}

func (s *primaryStep) startNextLog(record state.Replica) {
	s.move.log = ownLog{id: record.NextHolderLog, holder: record.NextHolder, isRecorded: true}
	s.do(StartNextLog{Holder: record.NextHolder, Log: record.NextHolderLog, SentLog: s.sentLog, CheckedLog: s.checked.Log})
}

// recordNextHolder is step 3. It is repeated until the record changes, or a holder fails.
func (s *primaryStep) recordNextHolder() {
	record := s.v.Record
	record.Holder, record.Log = s.move.log.holder, s.move.log.id
	s.putRecord(record, ReasonMoved)
}

// followMove precedes every other decision, because the record can change after a proposal has timed out.
func (s *primaryStep) followMove() {
	next := s.move.log
	switch {
	case next.id == 0:
	case s.v.Record.Log == next.id || s.reported.Log == next.id: // the next holder can take over only after step 3
		s.log, s.move = next, move{}
		s.comparedBy, s.sentLog = next.holder, next.id
		s.round.holder = 0
		s.v.Record.Holder, s.v.Stream = next.holder, s.v.NextStream
		s.do(SwitchLog{})
	case s.v.Record.NextHolder == 0:
		s.stopNextLog()
	}
}

// isNextHolderFailing reports whether the gate waits for a next holder that does not answer.
func (s *primaryStep) isNextHolderFailing() bool {
	return s.move.isJoint && (s.v.NextStream == StreamFailing || s.v.NextStream == StreamEnded)
}

func (s *primaryStep) stopNextLog() {
	if s.move.log.id != 0 {
		s.move = move{}
		s.do(StopNextLog{})
	}
}

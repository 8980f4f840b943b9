package protocol

import "github.com/mqadmin/mqadmin/internal/cluster/meta/state"

// This file moves an exact replica to another holder without recording Behind:
//
//  1. The record names the next holder, and a later log of the series for it. That log begins with a snapshot, and no commit waits for it.
//  2. When the next holder has caught up, the gate waits for both holders. Both replicas are exact from then on.
//  3. The record names the next holder and its log in place of the present ones. That ends the present holder's right to take over.
//  4. The former log ends, and the file in-step names the new one.
//
// Every other change of the record ends the move. The metadata then refuses step 3, even if it was proposed earlier.
//
// The invariant is that the gate waits for whichever holder the record may name as exact. A proposal can be applied after it has timed
// out, so from step 2 on the gate waits for both, until this node has seen the record change. If the next holder fails in that time,
// the move ends with Behind, like any failure of a holder. Before that time, giving the move up costs only the snapshot.

// move is the zero value unless the log for a next holder is being sent. A move does not outlive its process: the next one clears
// Record.NextHolder with its first change of the record.
type move struct {
	// log has the NextHolder and the NextHolderLog that step 1 has recorded. Its id differs from that of the present log, so a holder
	// can mirror a takeover only while the record names it as the holder.
	log ownLog
	// isJoint: the gate waits for both holders, and step 3 may have been proposed. Only the end of the move clears it.
	isJoint bool
}

// findUnusedLog returns a later log of the series than any that a holder may have. The next holder of an abandoned move may still have
// a replica of NextHolderLog, and would take the entries of another log with that id for its continuation.
func findUnusedLog(record state.Replica) uint64 {
	if record.NextHolderLog != 0 && Continues(record.NextHolderLog, record.Log) {
		return NextLog(record.NextHolderLog)
	}
	return NextLog(record.Log)
}

// moveReplica takes step 1 or 2, or gives the move up. It is called while the replica is current, its record needs no other change, and
// the move is not joint.
func (s *primaryStep) moveReplica() {
	record, wanted := s.v.Record, s.round.nextHolder
	isAbandoned := wanted != s.move.log.holder || s.v.NextStream == StreamEnded || s.round.hasJoinFailed
	switch {
	case !s.v.IsCurrent: // step 3 needs a leader, and batches should not wait for two holders until there is one
	case s.move.log.id == 0 && record.NextHolder != 0:
		// Step 1 was applied after it had timed out, or the end of a move is not recorded yet. That blocks the moves of all other nodes.
		s.putRecord(record, ReasonMoveEnded)
	case s.move.log.id == 0:
		// The holder of an inexact replica could take over without the metadata, even after step 3. The file in-step has to name the
		// series, so that a crash at any step leaves a store that can take the state of either replica.
		if wanted != 0 && record.IsExact() && s.inStep.log == s.log.id {
			record.NextHolder, record.NextHolderLog = wanted, findUnusedLog(record)
			s.putRecord(record, ReasonMoveBegun)
		}
	case isAbandoned: // step 3 has not been proposed, so the second log can end before the record changes
		s.stopNextLog()
		s.putRecord(record, ReasonMoveEnded)
	case s.v.NextStream == StreamWorking:
		s.ask(JoinNextLog{})
	}
}

// startNextLog completes step 1. It follows the change of the record, because a node deletes a replica that its metadata does not name.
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

// followMove takes step 4, or ends a move that the record no longer has. It precedes every other decision, because the record can change
// after a proposal has timed out.
func (s *primaryStep) followMove() {
	next := s.move.log
	switch {
	case next.id == 0:
	case s.v.Record.Log == next.id || s.reported.Log == next.id: // the next holder can take over only after step 3
		s.formerLog = s.log.id
		s.log, s.move = next, move{}
		// The new holder has compared the store before it followed the log, and has been in step since step 2.
		s.comparedBy, s.sentLog = next.holder, next.id
		// The choice of this round and parts of the view describe the former holder. The rest of the step must not act on them.
		s.round.holder = 0
		s.v.Record.Holder, s.v.Stream = next.holder, s.v.NextStream
		s.do(SwitchLog{}) // recordCurrent then writes in-step
	case s.v.Record.NextHolder == 0: // the metadata refuses step 3 from now on, so the gate need not wait for the next holder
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

package protocol

// This file lets a process begin its log without recording Behind, so that the replica stays usable if the start fails at any step:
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

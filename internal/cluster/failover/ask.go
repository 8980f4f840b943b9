package failover

import (
	"context"
	"time"

	"github.com/mqadmin/mqadmin/internal/base/latch"
	"github.com/mqadmin/mqadmin/internal/cluster/failover/phase"
)

// answerQuestions finds the answer to the question of each phase, until the node stops.
func (f *Failover) answerQuestions() {
	for f.cfg.Context().Err() == nil {
		s := f.tracker.current()
		switch s.Question {
		case phase.AskStore:
			f.askStore(s)
		case phase.AskMembers:
			f.askMembers(s)
		case phase.AskQueues:
			f.askQueues(s)
		case phase.AskHolder:
			f.askHolder(s)
		case phase.AskTimer:
			f.askTimer(s)
		case phase.NoQuestion:
			if s.Phase.DispatchesStoredJobs() {
				f.rememberRelease(s.round)
			}
		}
		<-s.round.Done()
	}
}

func (f *Failover) answer(s snapshot, e phase.Event) { f.perform(f.tracker.answer(s.Round, e)) }

// perform carries out the actions that the tracker leaves to its caller.
func (f *Failover) perform(actions phase.Actions) {
	if actions.Has(phase.ReleaseJobs) {
		f.releaseJobs()
	}
	if actions.Has(phase.BypassHeldJobs) {
		f.bypassHeldJobs()
	}
	if actions.Has(phase.ReleaseMessages) {
		f.cfg.AddTask(f.cfg.Sessions.ReleaseMessages)
	}
	if actions.Has(phase.ResumeService) {
		f.cfg.Groups.Wake()
	}
}

func (f *Failover) askStore(s snapshot) {
	if f.cfg.Primary.AwaitChecked(s.round) == nil {
		f.answer(s, phase.Compared)
	}
}

func (f *Failover) askMembers(s snapshot) {
	var verdict phase.Event
	deadline := s.contactChangedAt.Add(f.cfg.Grace)
	timeout := time.AfterFunc(time.Until(deadline), f.tracker.changes.Wake)
	defer timeout.Stop()
	isDecided := f.awaitChange(s.round, func() bool {
		survey := f.surveyMembers(s.journals)
		survey.HasTimedOut = !time.Now().Before(deadline)
		verdict = s.Judge(survey)
		return verdict != phase.NoEvent
	})
	if isDecided && f.cfg.Primary.AwaitChecked(s.round) == nil { // a holder that has just returned may know of finished jobs
		f.answer(s, verdict)
	}
}

// askQueues waits for the tasks that the metadata has caused so far.
func (f *Failover) askQueues(s snapshot) {
	f.cfg.Meta.AwaitObserved()
	done := make(chan struct{})
	f.cfg.AddTask(func() { close(done) })
	select {
	case <-done:
		f.answer(s, phase.Reconciled)
	case <-s.round.Done():
	}
}

// askTimer gives the holder as long to return as the holder would give this node.
func (f *Failover) askTimer(s snapshot) {
	f.report.logWithholding.Do(func() {
		f.cfg.Log.Warn("this node holds its stored jobs and QoS 2 messages back, because other nodes may have delivered them while it was down; "+
			"start those nodes, or run mqadmin node release-held", "at_most", f.cfg.Settings.ReassignAfter())
	})
	for {
		changed := f.tracker.changes.Next() // the setting may change
		select {
		case <-time.After(time.Until(f.findEndOfWithholding())):
			f.answer(s, phase.Overdue)
			return
		case <-changed:
		case <-s.round.Done():
			return
		}
	}
}

func (f *Failover) findEndOfWithholding() time.Time {
	if f.report.isWaived.Load() {
		return f.cfg.Started
	}
	return f.cfg.Started.Add(f.cfg.Settings.ReassignAfter())
}

// awaitChange checks a condition after each change of the phase, the metadata or a link. It returns false if ctx ends first.
func (f *Failover) awaitChange(ctx context.Context, holds func() bool) bool {
	return latch.AwaitAny(ctx, [3]*latch.Changes{&f.tracker.changes, f.cfg.Meta.Changes(), f.cfg.Port.Changes()}, holds)
}

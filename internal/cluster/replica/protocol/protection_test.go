package protocol_test

import (
	"testing"

	"github.com/mqadmin/mqadmin/internal/cluster/replica/protocol"
	"github.com/mqadmin/mqadmin/internal/storage/msgstore"
)

// protection is a part of the protocol that the model can do without, by changing an input or dropping an action.
type protection string

const (
	behindBeforeGate       protection = "Behind is recorded before the gate opens"
	behindAfterProposal    protection = "Behind is recorded again after a proposal has timed out"
	behindBeforeCatchUp    protection = "Behind is recorded before the replica catches up"
	waitForAloneCommits    protection = "Behind is cleared when the holder has the commits that were answered alone"
	recordAfterSeal        protection = "the record stays as it is after the seal"
	inStepWritten          protection = "the file in-step is written"
	inStepDeleted          protection = "the file in-step is deleted before the gate opens"
	leaveLog               protection = "the primary calls LeaveLog before it goes alone"
	leaveLogAfterStall     protection = "the primary repeats LeaveLog after a stall"
	reportedTakeover       protection = "the holder reports its takeover"
	positionBeforeTakeover protection = "a store that precedes the takeover takes the tail"
	confirmedCommits       protection = "a store drops no commit that the holder has confirmed"
	comparedStore          protection = "the holder refuses another store"
	comparedCopied         protection = "the holder refuses an earlier state of the store"
	copiedInRecord         protection = "the metadata shows an outdated store while the holder is down"
	inspectedStore         protection = "an outdated store with messages of its own is not replaced"
	aloneFile              protection = "the file alone tells the next process that the store was used"
	samePosition           protection = "a log is continued at the same position only"
	endOfLog               protection = "a takeover ends the log"
	storedTakeover         protection = "the takeover is stored before it is granted"
	mirroredTakeover       protection = "the takeover of an exact replica is in the metadata"
	refusalOfBehind        protection = "the metadata refuses Behind from a primary that has not seen the takeover"
	refusalOfTakeover      protection = "the metadata refuses a takeover after Behind"
	unusedIfBehind         protection = "a replica that is behind is not used"
	staleAfterLeave        protection = "a replica is not recent after LeaveLog"
	staleAfterStall        protection = "a replica is not recent after a stall of its holder"
	newHoldAfterStall      protection = "the holder stops its follower after a stall"
	brokenSeal             protection = "a seal no longer applies when its node has started"
	rescueOfTail           protection = "the holder takes the tail that a store lacks"
	rescueBeforeReport     protection = "the holder takes that tail before it reports its takeover"
	resumedLog             protection = "a start continues the series of logs instead of recording Behind"
	checkedTakeover        protection = "the holder continues a series only if the primary has checked its takeover"
	awaitedComparison      protection = "a store that has crashed in step waits for its holder"
	silenceIsNoEnd         protection = "a takeover is final only if the primary has ended"
	inexactInPair          protection = "a replica stops being exact with the removal of the third node"
)

type counterexample struct {
	removed protection
	bounds  bounds
	want    fault
}

func listCounterexamples() []counterexample {
	two := func(writes, faults uint8, kinds faultKind) bounds { return bounds{2, writes, 1, faults, kinds} }
	three := func(writes, faults uint8, kinds faultKind) bounds { return bounds{3, writes, 1, faults, kinds} }
	return []counterexample{
		{behindBeforeGate, three(1, 1, holderCrashes), inexactReplica},
		{behindAfterProposal, bounds{3, 1, 0, 3, holderStalls | timeouts}, inexactReplica},
		{behindBeforeCatchUp, two(1, 2, primaryStalls|primaryCrashes), usedOutdatedReplica},
		{waitForAloneCommits, three(1, 1, holderCrashes), inexactReplica},
		{recordAfterSeal, three(1, 1, plannedStops), sealedBehind},
		{inStepWritten, three(1, 2, primaryCrashes), answeredAfterTakeover},
		{inStepDeleted, two(1, 2, cuts|primaryCrashes), lostMessage},
		{leaveLog, two(1, 1, primaryStalls), answeredAfterTakeover},
		{leaveLogAfterStall, two(1, 2, primaryStalls), answeredAfterTakeover},
		{reportedTakeover, two(1, 1, primaryCrashes), answeredAfterTakeover},
		{positionBeforeTakeover, two(1, 2, cuts|primaryCrashes), ignoredTail},
		{confirmedCommits, three(1, 2, oldImages|primaryCrashes), lostMessage},
		{comparedStore, three(1, 1, lostDisks), lostMessage},
		{comparedCopied, three(1, 1, oldImages), lostMessage},
		{copiedInRecord, two(1, 2, lostDisks|cuts), servedEmptyStore},
		{inspectedStore, two(1, 2, oldImages|cuts), lostMessage},
		{aloneFile, bounds{2, 1, 0, 3, oldImages | cuts | primaryCrashes}, lostMessage},
		{samePosition, three(1, 1, primaryCrashes), noProgress},
		{endOfLog, three(1, 1, cuts), answeredAfterTakeover},
		{storedTakeover, two(1, 2, crashes), answeredAfterTakeover},
		{mirroredTakeover, three(1, 1, cuts), answeredAfterTakeover},
		{refusalOfBehind, three(1, 1, cuts), answeredAfterTakeover},
		{refusalOfTakeover, three(1, 1, cuts), answeredAfterTakeover},
		{unusedIfBehind, two(1, 2, cuts), usedOutdatedReplica},
		{staleAfterLeave, two(1, 2, primaryStalls), usedOutdatedReplica},
		{staleAfterStall, two(1, 2, stalls), usedOutdatedReplica},
		{newHoldAfterStall, two(1, 1, holderStalls), noProgress},
		{brokenSeal, two(1, 2, plannedStops|primaryCrashes), usedOutdatedReplica},
		{rescueBeforeReport, three(1, 3, primaryCrashes|timeouts), unreportedRescue},
		{resumedLog, two(0, 1, plannedStops), unusableReplica},
		{checkedTakeover, two(1, 2, cuts|primaryCrashes), answeredAfterTakeover},
		{awaitedComparison, two(1, 2, crashes), answeredAfterTakeover},
		{silenceIsNoEnd, two(0, 1, cuts), trustedSilence},
		{inexactInPair, three(1, 1, cuts), inexactReplica},
		{rescueOfTail, two(1, 2, cuts|primaryCrashes), lostMessage},
	}
}

func TestEachProtectionIsNeeded(t *testing.T) {
	if testing.Short() {
		t.Skip("searches many states; not with -short")
	}
	for _, c := range listCounterexamples() {
		t.Run(string(c.removed), func(t *testing.T) {
			if c.bounds.faults > 2 { // TestAllStates includes the other bounds
				checkAllStates(t, c.bounds)
			}
			m := newModel(c.bounds, c.removed)
			m.sought, m.mayShrink = c.want, c.removed == inexactInPair
			result := runSearch(m)
			t.Logf("%s after: %s", result.Fault, result.Trace)
			if result.Fault != c.want.String() {
				t.Errorf("the search has found %q, want %q", result.Fault, c.want)
			}
		})
	}
}

func (m *model) removeFromPrimaryView(v *protocol.PrimaryView) {
	switch m.removed {
	case resumedLog, inStepWritten, brokenSeal: // the last two matter for a start that records Behind
		v.CanResume = false
	case awaitedComparison:
		v.IsHolderWaived = true
	case recordAfterSeal:
		v.IsSealed = false
	case leaveLogAfterStall:
		v.Stalls = 0
	case reportedTakeover:
		v.Reported, v.CanResume = protocol.Takeover{}, false
	case confirmedCommits:
		if v.Reported.Log != 0 || v.Record.Fenced != 0 {
			v.Accepted, v.Store.Copied = 0, 0
		}
	case copiedInRecord:
		v.Record.Store, v.Record.Copied = uint64(v.Store.Store), 0
	}
}

func (m *model) removeFromEvent(event protocol.PrimaryEvent) protocol.PrimaryEvent {
	switch event.(type) {
	case protocol.GateClosed:
		if m.removed == waitForAloneCommits {
			return protocol.GateClosed{}
		}
	case protocol.StoreInspected:
		if m.removed == inspectedStore {
			return protocol.StoreInspected{}
		}
	}
	return event
}

// skips reports whether an action of the primary succeeds without any effect.
func (m *model) skips(action protocol.PrimaryAction) bool {
	switch a := action.(type) {
	case protocol.PutRecord:
		return m.removed == behindBeforeGate && a.Reason == protocol.ReasonFailure ||
			m.removed == behindAfterProposal && a.Reason == protocol.ReasonStillBehind
	case protocol.WriteInStep:
		return m.removed == inStepWritten
	case protocol.DeleteInStep:
		return m.removed == inStepDeleted
	case protocol.LeaveLog:
		return m.removed == leaveLog
	}
	return false
}

func (m *model) removeFromRequest(req *protocol.HoldRequested) {
	r := m.w.replica
	switch {
	case m.removed == comparedStore && uint8(req.Store) != r.store:
		req.Store, req.Copied = msgstore.StoreID(r.store), msgstore.Position(r.copied)
	case m.removed == checkedTakeover:
		req.CheckedLog = req.Log
	case m.removed == comparedCopied:
		req.Copied = max(req.Copied, msgstore.Position(m.w.replicaCopied))
	case m.removed == samePosition && req.After != 0:
		req.After = msgstore.Position(r.position)
	}
}

func (m *model) removeFromHolderView(v *protocol.HolderView) {
	switch m.removed {
	case staleAfterStall:
		v.Stalls = 0
	case silenceIsNoEnd:
		v.HasEnded = true
	case unusedIfBehind:
		v.Record.Behind = false
	}
}

// forgets reports whether the holder answers an event, but keeps its former state.
func (m *model) forgets(event protocol.HolderEvent) bool {
	switch e := event.(type) {
	case protocol.LeaveRequested:
		return m.removed == staleAfterLeave
	case protocol.HoldRequested:
		return m.removed == brokenSeal && e.Log == 0
	}
	return false
}

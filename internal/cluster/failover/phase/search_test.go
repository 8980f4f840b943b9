package phase_test

import (
	"flag"
	"regexp"
	"testing"

	"github.com/mqadmin/mqadmin/internal/cluster/failover/phase"
	"github.com/mqadmin/mqadmin/internal/test/search"
)

var maxFaults = flag.Uint("faults", 2, "number of crashes, stalls, cuts and lost disks in each history of the search")

// stepPattern matches a step in the trace of package search.
var stepPattern = regexp.MustCompile(`([^,]+) ([012])(?:, |$)`)

// formatTrace returns the steps as in testdata, one on each line.
func formatTrace(trace string) (lines string) {
	for _, step := range stepPattern.FindAllStringSubmatch(trace, -1) {
		lines += "\n" + nameStep(search.Step{Name: step[1], Of: int(step[2][0] - '0')})
	}
	return lines
}

func nameStep(s search.Step) string { return string(rune('A'+s.Of)) + " " + s.Name }

func TestAllHistories(t *testing.T) {
	if testing.Short() {
		t.Skip("slow, and has no goroutines for the race detector; not with -short")
	}
	for _, l := range []layout{pair, trio, trioServingAlone} {
		for _, s := range []subject{theSession, theJob} {
			t.Run(l.String()+"/"+s.String(), func(t *testing.T) {
				m := &model{layout: l, subject: s}
				r := search.Run(m, m.begin(uint8(*maxFaults)))
				t.Logf("%d states", r.States)
				if r.Fault != "" {
					t.Errorf("%s:%s", r.Fault, formatTrace(r.Trace))
				}
			})
		}
	}
}

// flaw removes one protection. It changes what the state machine is told, or what is done with its results.
type flaw struct {
	event    func(phase.Event) phase.Event
	survey   func(phase.Phase, *phase.Survey)
	outage   func(*phase.Outage)
	takeover func(phase.Takeover) phase.Takeover
	omits    phase.Actions
	// permits names a method of Phase that is true in all phases.
	permits string

	trustsRefusals, trustsWorker                                    bool
	skipsComparison, skipsTasks, ignoresCrash                       bool
	ignoresRounds, ignoresSeal, ignoresHoldersLink, ignoresTakeover bool
}

func replace[T comparable](old, with T) func(T) T {
	return func(v T) T {
		if v == old {
			return with
		}
		return v
	}
}

func mistakeContact(old, with phase.Contact) flaw {
	return flaw{survey: func(_ phase.Phase, v *phase.Survey) { v.Contact = replace(old, with)(v.Contact) }}
}

func mistakeJournal(old, with phase.Journal) flaw {
	return flaw{survey: func(_ phase.Phase, v *phase.Survey) { v.Journal = replace(old, with)(v.Journal) }}
}

func mistakeEvent(old, with phase.Event) flaw { return flaw{event: replace(old, with)} }

func TestEachProtectionIsNeeded(t *testing.T) {
	if testing.Short() {
		t.Skip("slow, and has no goroutines for the race detector; not with -short")
	}
	for _, c := range []struct {
		protection string
		layout     layout
		faults     uint8
		flaw       flaw
		want       string
	}{
		{"the store is compared first", pair, 2, flaw{skipsComparison: true}, emptyHandover},
		{"a lost majority ends the service", trio, 1, mistakeEvent(phase.MajorityLost, phase.ContactChanged), movedSession},
		{"a new link ends the service of a node that is alone", trio, 1, mistakeEvent(phase.ContactChanged, phase.NoEvent), movedSession},
		{"a stall ends the service", pair, 1, mistakeEvent(phase.Stalled, phase.NoEvent), movedSession},
		{"a stall ends the survivor's lead", pair, 2, mistakeEvent(phase.Stalled, phase.MajorityLost), movedSession},
		{"a node that is aside does not serve", pair, 1, mistakeEvent(phase.SteppedAside, phase.NoEvent), movedSession},
		{"reports from before a change are forgotten", pair, 1, flaw{omits: phase.ForgetJournals}, earlyDeletion},
		{"a node searches for a leader first", pair, 1, mistakeContact(phase.Searching, phase.Isolated), movedSession},
		{"it waits for an election", trio, 1, mistakeContact(phase.Electing, phase.Isolated), movedSession},
		{"it waits for the current metadata", trio, 2, mistakeContact(phase.Confirming, phase.Current), earlyDeletion},
		{"it waits for a member's answer", pair, 1, mistakeJournal(phase.Unanswered, phase.Stuck), earlyDeletion},
		{"it waits for a member without a leader", pair, 1, mistakeJournal(phase.Stuck, phase.Merged), earlyDeletion},
		{"a merge has no time limit", pair, 1, mistakeJournal(phase.Committing, phase.Stuck), earlyDeletion},
		{"the wait for a serving partner has no time limit", pair, 1, flaw{survey: func(p phase.Phase, v *phase.Survey) {
			v.HasOtherServedAlone = v.HasOtherServedAlone && p == phase.Ahead
		}}, earlyDeletion},
		{"a survivor is not ahead of a partner that has served", pair, 1, mistakeEvent(phase.PartnerServedAlone, phase.NoEvent), movedSession},
		{"a survivor keeps serving", pair, 1, mistakeEvent(phase.PartnerAbsent, phase.MajorityAbsent), survivorWaits},
		{"the queues are updated before clients use them", pair, 1, flaw{skipsTasks: true}, movedSession},
		{"an outdated answer is ignored", pair, 2, flaw{ignoresRounds: true}, movedSession},
		{"a seal withholds old messages", pair, 2, flaw{ignoresSeal: true}, repeatedMessage},
		{"a crash withholds old jobs", pair, 2, flaw{ignoresCrash: true}, repeatedJob},
		{"the seal lasts until the report", trioServingAlone, 2, mistakeEvent(phase.HolderAbsent, phase.Reported), repeatedJob},
		{"the withholding ends", pair, 2, mistakeEvent(phase.Overdue, phase.NoEvent), search.NoProgress},
		{"jobs are held when the holder returns", pair, 3, flaw{ignoresHoldersLink: true}, repeatedJob},
		{"jobs are held after a takeover", trio, 2, flaw{ignoresTakeover: true}, repeatedJob},
		{"held jobs lead to a report", pair, 1, mistakeEvent(phase.JobsHeld, phase.NoEvent), search.NoProgress},
		{"jobs wait for the holder of an exact replica", trio, 2, mistakeEvent(phase.ReportMissing, phase.Reported), repeatedJob},
		{"silence proves no end", pair, 1, flaw{outage: func(o *phase.Outage) { o.HasEnded = true }}, repeatedJob},
		{"a refusal after silence proves no end", pair, 1, flaw{trustsRefusals: true}, repeatedJob},
		{"a worker that changes sides proves no end", pair, 1, flaw{trustsWorker: true}, repeatedJob},
		{"the default time releases nothing", pair, 1, flaw{outage: func(o *phase.Outage) { o.IsReleased = o.IsOverdue }}, repeatedJob},
		{"a stale replica waits", pair, 2, flaw{takeover: replace(phase.TakeRecent, phase.TakeAll)}, repeatedJob},
		{"it is used after a release", pair, 2, flaw{takeover: replace(phase.TakeAll, phase.TakeStale)}, search.NoProgress},
		{"HandsOverQueues", pair, 1, flaw{permits: "HandsOverQueues"}, emptyHandover},
		{"AcceptsOffers", pair, 1, flaw{permits: "AcceptsOffers"}, strayOffer},
		{"KnowsSources", pair, 1, flaw{permits: "KnowsSources"}, repeatedMessage},
		{"DeletesQueues", pair, 1, flaw{permits: "DeletesQueues"}, earlyDeletion},
		{"ServesOwnSessions", pair, 1, flaw{permits: "ServesOwnSessions"}, movedSession},
	} {
		t.Run(c.protection, func(t *testing.T) {
			m := &model{layout: c.layout, flaw: c.flaw}
			if c.want == repeatedJob || c.want == search.NoProgress {
				m.subject = theJob
			}
			r := search.Run(m, m.begin(c.faults))
			t.Logf("without it, %s:%s", r.Fault, formatTrace(r.Trace))
			if r.Fault != c.want {
				t.Errorf("the search found %q, want %q", r.Fault, c.want)
			}
		})
	}
}

package protocol_test

import (
	"testing"

	"github.com/mqadmin/mqadmin/internal/test/search"
)

// This model asks whether the node of a pair that starts alone after a power failure could serve, with any design of its store. A
// publisher has sent message 1 to the other node, and has no answer. It repeats that PUBLISH on the survivor, and then sends message 2.
// The survivor sees the same packets whether or not the other node has delivered message 1, so it needs one policy for both cases.

type survivorPolicy string

const (
	deliverResent survivorPolicy = "deliver the resent message"
	dropResent    survivorPolicy = "drop the resent message"
	holdResent    survivorPolicy = "hold the resent message until the partner answers"
	holdAll       survivorPolicy = "hold all messages of the publisher, or serve nobody"
)

const (
	repeatedMessage  = "the subscriber gets message 1 twice"
	missingMessage   = "the subscriber never gets message 1"
	overtakenMessage = "the subscriber gets message 2 first"
	stoppedService   = "message 2 waits for a node that is off"
)

type survivorStage uint8

const (
	beforeFailure survivorStage = iota
	afterFailure
	afterResend
	afterSecond
	afterReturn
)

type survivorWorld struct {
	stage survivorStage
	// isOnPartner is what the survivor cannot know.
	isOnPartner bool
	firstCopies uint8
	// hasSecond and isOvertaken describe the arrival of message 2.
	hasSecond, isOvertaken bool
}

func (w *survivorWorld) deliverFirst() {
	w.firstCopies++
	w.isOvertaken = w.hasSecond
}

func (p survivorPolicy) Next(w survivorWorld, visit func(search.Step, survivorWorld)) {
	next, name := w, ""
	next.stage++
	switch w.stage {
	case beforeFailure:
		visit(search.Step{Name: "the power fails"}, next)
		name, next.isOnPartner = "the partner delivers message 1, and the power fails", true
		next.deliverFirst()
	case afterFailure:
		if name = "resend message 1"; p == deliverResent {
			next.deliverFirst()
		}
	case afterResend:
		name, next.hasSecond = "send message 2", p != holdAll
	case afterSecond:
		if name = "the partner returns"; (p == holdResent || p == holdAll) && !w.isOnPartner {
			next.deliverFirst()
		}
		next.hasSecond = true
	case afterReturn:
		return
	}
	visit(search.Step{Name: name}, next)
}

func (survivorPolicy) FindFault(w survivorWorld) string {
	switch {
	case w.firstCopies > 1:
		return repeatedMessage
	case w.isOvertaken:
		return overtakenMessage
	case w.stage == afterReturn && w.firstCopies == 0:
		return missingMessage
	}
	return ""
}

func (survivorPolicy) IsSettled(w survivorWorld) bool { return w.stage == afterReturn }

// servingSurvivor also requires that new messages flow while the partner is off.
type servingSurvivor struct{ survivorPolicy }

func (s servingSurvivor) FindFault(w survivorWorld) string {
	if w.stage == afterSecond && !w.hasSecond {
		return stoppedService
	}
	return s.survivorPolicy.FindFault(w)
}

func TestLoneSurvivorCannotServeAndBeExact(t *testing.T) {
	for policy, want := range map[survivorPolicy]string{
		deliverResent: repeatedMessage, dropResent: missingMessage, holdResent: overtakenMessage, holdAll: stoppedService,
	} {
		if r := search.Run(servingSurvivor{policy}, survivorWorld{}); r.Fault != want {
			t.Errorf("%s: the search has found %q, want %q", policy, r.Fault, want)
		}
	}
	if r := search.Run(holdAll, survivorWorld{}); r.Fault != "" {
		t.Errorf("a survivor that waits is not exact: %s after %s", r.Fault, r.Trace)
	}
}

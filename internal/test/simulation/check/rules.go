package check

import "slices"

// Label says why a rule exists.
type Label string

const (
	// Impossible marks a rule that follows from MQTT, or from a fault that no design can hide.
	Impossible Label = "impossible"
	// Chosen marks a rule that follows from a design choice or a setting of this product.
	Chosen Label = "chosen"
)

// A Rule is an exception from the promises. It excuses one violation, and only with evidence about that message.
// docs/internals/allowances.md explains each rule.
type Rule struct {
	Name  string
	Label Label
	// Limit names a chosen rule as docs/reliability.md does. Several rules can stem from one limit.
	Limit string
}

// The limits of the product.
const (
	limitQueues     = "Queue limits"
	limitClean      = "Clean sessions"
	limitUndeclared = "Undeclared groups"
	limitSplitBrain = "Separated nodes"
	limitResent     = "Resent messages"
	limitReleased   = "Released work"
	limitReset      = "Session reset"
	limitOvertaking = "Overtaking"
	limitCounts     = "Group counts"
	// limitEarlyService is the only one that strict runs accept.
	limitEarlyService = "Serving before all nodes are back"
)

// rule is a Rule with its condition.
type rule[V any] struct {
	Rule
	applies func(*checker, V) bool
}

func impossible[V any](name string, applies func(*checker, V) bool) rule[V] {
	return rule[V]{Rule{Name: name, Label: Impossible}, applies}
}

func chosen[V any](name, limit string, applies func(*checker, V) bool) rule[V] {
	return rule[V]{Rule{Name: name, Label: Chosen, Limit: limit}, applies}
}

// rules has the rules for each kind of violation. The other kinds, such as a message that is stuck, have no excuse.
type rules struct {
	lost       []rule[delivery]
	twice      []rule[duplicate]
	order      []rule[swap]
	lastValue  []rule[relapse]
	late       []rule[delay]
	unreleased []rule[arrival]
	reset      []rule[reset]
	retained   []rule[staleValue]
	counts     []rule[imbalance]
	will       []rule[willFault]
}

func newRules() rules {
	return rules{
		lost: []rule[delivery]{
			impossible("lost/destroyed", (*checker).wasDestroyed),
			impossible("lost/bound-job", (*checker).wasBoundToCleanMember),
			impossible("lost/retry-request", (*checker).mayHaveLostRequest),
			impossible("lost/ended-session", (*checker).hasEndedWithConnection),
			chosen("lost/limit", limitQueues, (*checker).wasDroppedAtLimit),
			chosen("lost/clean-session", limitClean, (*checker).wasForCleanSession),
			chosen("lost/undeclared-group", limitUndeclared, (*checker).wasInUndeclaredGroup),
			chosen("lost/reset", limitReset, (*checker).wasDiscardedAtReset),
		},
		twice: []rule[duplicate]{
			impossible("twice/destroyed", (*checker).wasProgressDestroyed),
			chosen("twice/released", limitReleased, (*checker).wasRepeatedAfterRelease),
			chosen("twice/reset", limitReset, (*checker).wasInFlightAtReset),
		},
		order: []rule[swap]{
			chosen("order/power-cut", limitEarlyService, (*checker).wasOvertakenOnMissingNode),
			chosen("order/held", limitEarlyService, (*checker).wasHeldForMissingNode),
			chosen("order/resent", limitResent, (*checker).wasPassedWhileResent),
			chosen("order/unreachable", limitOvertaking, (*checker).wasOvertakenOutOfReach),
		},
		lastValue: []rule[relapse]{chosen("last-value/power-cut", limitEarlyService, (*checker).hasComeFromMissingNode)},
		late: []rule[delay]{
			impossible("late/unreachable", (*checker).hasWaitedForOutcome),
			impossible("late/resent", (*checker).hasWaitedForResent),
			impossible("late/bound-job", (*checker).hasWaitedForMember),
		},
		unreleased: []rule[arrival]{impossible("unreleased/destroyed", (*checker).wasOpenOnLostDisk)},
		reset:      []rule[reset]{chosen("session/reset", limitReset, (*checker).wasResetAnnounced)},
		retained:   []rule[staleValue]{impossible("retained/destroyed", (*checker).wasRetainedInLostMetadata)},
		counts: []rule[imbalance]{
			impossible("counts/destroyed", (*checker).wasCountedOnLostDisk),
			chosen("counts/unknown-outcome", limitCounts, (*checker).wasCountedWithoutOutcome),
		},
		will: []rule[willFault]{
			impossible("will/destroyed", (*checker).wasWillInLostMetadata),
			impossible("will/unknown-outcome", (*checker).wasWillOutcomeHidden),
			chosen("will/split-brain", limitSplitBrain, (*checker).hasReturnedToOtherSide),
		},
	}
}

// listRules returns all rules in the order of newRules.
func listRules() []Rule {
	r := newRules()
	return slices.Concat(describe(r.lost), describe(r.twice), describe(r.order), describe(r.lastValue), describe(r.late),
		describe(r.unreleased), describe(r.reset), describe(r.retained), describe(r.counts), describe(r.will))
}

func describe[V any](list []rule[V]) (all []Rule) {
	for _, r := range list {
		all = append(all, r.Rule)
	}
	return all
}

// findExcuses returns the names of the rules that apply to a violation.
func findExcuses[V any](k *checker, violation V, list []rule[V]) (names []string) {
	for _, r := range list {
		isInForce := !k.IsStrict || r.Label == Impossible || r.Limit == limitEarlyService
		if isInForce && r.applies(k, violation) {
			names = append(names, r.Name)
		}
	}
	return names
}

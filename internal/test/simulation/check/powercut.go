package check

import (
	"slices"

	"github.com/mqadmin/mqadmin/internal/test/simulation/record"
)

// This file has the rules for the one choice that strict runs accept: after a power cut, a node serves before all others are back,
// although one of them may have the only copy of newer data.

// absence is a time in which node was still off, although another one had returned from the same power cut.
type absence struct {
	record.Interval
	node string
	died record.Time
}

// hasAbsence reports whether an absence matches.
func (k *checker) hasAbsence(match func(absence) bool) bool {
	for _, off := range k.Faults {
		for _, back := range k.Faults {
			isSameCut := off.Kind == record.PowerCut && back.Kind == record.PowerCut && off.From < back.To && back.To < off.To
			if isSameCut && match(absence{record.Interval{From: back.To, To: off.To + transit}, off.Nodes[0], off.From}) {
				return true
			}
		}
	}
	return false
}

// wasHandledDuring reports whether another node than the missing one has taken a step with a message, or has delivered it.
func (k *checker) wasHandledDuring(d delivery, a absence) bool {
	steps := k.listSteps(d, a.To)
	for _, arrived := range d.copies {
		steps = append(steps, arrived.asStep())
	}
	return slices.ContainsFunc(steps, func(s step) bool { return s.node != a.node && a.Contains(s.at) })
}

// wasOpenOnMissingNode reports whether the exchange with the publisher or the subscriber was open when its node died, and another
// node has handled the message before that one was back. Only a majority serves then, and it repeats only QoS 1.
func (k *checker) wasOpenOnMissingNode(d duplicate) bool {
	mustWait := k.Nodes == 2 || d.isAtMostOnce()
	return !mustWait && k.hasAbsence(func(a absence) bool {
		// A simulated node still reads and writes while its disk is copied.
		mayHaveArrived := func(x record.Attempt) bool { return x.Node == a.node && x.At < a.died+transit }
		wasPublishing := d.Completed > a.died && slices.ContainsFunc(d.Attempts, mayHaveArrived)
		wasDelivering := d.first.Node == a.node && d.first.At < a.died+transit && d.first.Completed > a.died-transit
		return (wasPublishing || wasDelivering) && k.wasHandledDuring(d.delivery, a)
	})
}

func (k *checker) wasRepeatedForMissingNode(d delivery) bool {
	return slices.ContainsFunc(d.listDuplicates(), k.wasOpenOnMissingNode)
}

// wasOvertakenOnMissingNode reports whether a step of the message was only on a missing node while another one handled the later message.
func (k *checker) wasOvertakenOnMissingNode(s swap) bool {
	return k.hasAbsence(func(a absence) bool {
		isOnlyThere := func(x step) bool { return x.node == a.node && k.hasOnlyCopy(a.node, x.at, a.died) }
		return slices.ContainsFunc(k.listSteps(s.delivery, a.died), isOnlyThere) && k.wasHandledDuring(s.later, a)
	})
}

// wasHeldForMissingNode reports whether the message was stored before a power cut, and has waited for a missing node that may have
// delivered it. That node had the message, its second copy or its session.
func (k *checker) wasHeldForMissingNode(s swap) bool {
	return k.hasAbsence(func(a absence) bool {
		isMissing := func(node string) bool { return node == a.node }
		wasExposed := func(x step) bool { return isMissing(x.node) || k.hasHolder(x.node, x.at, a.From, isMissing) }
		stored := k.listSteps(s.delivery, a.From)
		isInDoubt := slices.ContainsFunc(stored, wasExposed) || len(stored) > 0 && len(k.listSteps(s.delivery, a.To, withheld)) > 0
		hasWaited := s.copies[len(s.copies)-1].Completed > k.findStart(a) // a client can wait for PUBREL before it uses a message
		return isInDoubt && hasWaited && k.wasHandledDuring(s.later, a)
	})
}

// findStart returns the time from which a missing node could answer again, which precedes the end of its start.
func (k *checker) findStart(a absence) record.Time {
	for _, m := range k.Starts {
		if m.Node == a.node && m.At > a.died {
			return m.At
		}
	}
	return a.To
}

// hasComeFromMissingNode applies the rule for repeats if the old value had been processed before, and otherwise that for order.
func (k *checker) hasComeFromMissingNode(r relapse) bool {
	if r.isRepeat() {
		return k.wasRepeatedForMissingNode(r.delivery)
	}
	return k.wasOvertakenOnMissingNode(r.swap) || k.wasHeldForMissingNode(r.swap)
}

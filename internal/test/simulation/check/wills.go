package check

import (
	"fmt"
	"slices"
	"time"

	"github.com/mqadmin/mqadmin/internal/test/simulation/record"
)

const (
	// willDeadline is how soon the other nodes publish the wills of a dead node, if they have a majority.
	willDeadline = 15 * time.Second
	// WillMargin covers the transit of the packets that decide about a will.
	WillMargin = 2 * transit
)

// willFault is a broken promise about the will of a device. copies are those of one watcher that got it twice.
type willFault struct {
	*record.Device
	kind   record.Kind
	copies []arrival
}

// isAfterReturn reports whether the will took effect although its device was back.
func (w willFault) isAfterReturn() bool {
	return w.Returned != record.Never && (w.kind == record.KindWillStale || w.kind == record.KindWillUnwanted)
}

func (k *checker) listWatchers() audience {
	return slices.DeleteFunc(slices.Clone(k.Subscribers), func(s *record.Subscriber) bool { return !s.WatchesWills })
}

// checkWill checks that a will was published if and only if it should have been, once, and in time.
func (k *checker) checkWill(d *record.Device) {
	report := func(kind record.Kind, text string, copies ...arrival) {
		f := record.Finding{
			Kind: kind, Text: fmt.Sprintf("%s (on %s, delay %v, %s) %s", d.ID, d.Node, d.Delay, d.Fate, text), Payloads: []string{d.ID}, Clients: []string{d.ID},
		}
		for _, s := range k.listWatchers() {
			f.Clients = append(f.Clients, s.ID)
		}
		k.judge(findExcuses(k, willFault{d, kind, copies}, k.rules.will), f)
	}
	for _, s := range k.listWatchers() {
		if copies, _ := k.findArrivals(d.Will, audience{s}); len(copies) > 1 {
			report(record.KindWillTwice, "had its will delivered twice to "+s.ID, copies...)
		}
	}
	isRetained := k.Retained[d.Topic] == d.Will
	hasMetLimit := slices.ContainsFunc(k.listWatchers(), func(s *record.Subscriber) bool { return k.hasDrop(d.Will, s.ID, "queue_full") })
	switch isPublished := isRetained || len(k.arrivals[d.Will]) > 0 || hasMetLimit; {
	case isPublished && d.Refused:
		report(record.KindWillUnwanted, "was refused, but its will was published")
	case !d.Accepted: // without a CONNACK the device does not know whether it was accepted
	case d.Fate == record.Disconnects && k.hasBegunToStop(d.Node, d.Ended): // the broker may have closed the connection first
	case isPublished && d.Fate == record.Disconnects:
		report(record.KindWillUnwanted, "had its will published")
	case isPublished && k.hasResumedInTime(d):
		report(record.KindWillUnwanted, "resumed its session within the delay, but its will was published")
	case isRetained && d.Online:
		report(record.KindWillStale, "is online, but its former will has replaced the retained status")
	case !isPublished && k.isWillDue(d):
		report(record.KindWillLost, "never had its will published")
	case k.isWillLate(d):
		report(record.KindWillLate, "lost its node, and the other nodes did not publish its will in time")
	}
}

// hasResumedInTime reports whether the device was back before the delay of its will could have passed.
func (k *checker) hasResumedInTime(d *record.Device) bool {
	ended := d.Ended
	for _, t := range k.troubles {
		if t.Overlaps(d.Began, d.Ended) { // it may have ended the connection before the device noticed
			ended = min(ended, max(d.Began, t.From))
		}
	}
	return d.Returned < ended+d.Delay-WillMargin
}

// isWillDue reports whether the will must be published. A device that returns cancels a will that is still waiting
// for its node, for a leader or for room in a buffer.
func (k *checker) isWillDue(d *record.Device) bool {
	if d.Returned == record.Never {
		return d.Fate == record.Vanishes
	}
	from, to := d.Began, d.Returned+WillMargin
	mayWait := k.hasSmallBuffers() || k.isHastyAbout(record.NoQuorum) || k.isImpaired(d.Node, from, to) ||
		slices.ContainsFunc(k.Outages, func(o record.Outage) bool { return o.Overlaps(from, to) }) ||
		slices.ContainsFunc(k.Faults, func(f record.Fault) bool { return f.Overlaps(from, to) })
	return !mayWait && (d.Delay == 0 || d.Returning > d.Ended+d.Delay+WillMargin)
}

// isWillLate reports whether the will of a dead node's client missed its deadline. That is only known if nothing
// else disturbed the cluster, and a watcher on another node was there to see it.
func (k *checker) isWillLate(d *record.Device) bool {
	i := slices.IndexFunc(k.Faults, func(f record.Fault) bool {
		return f.Has(record.Down) && slices.Equal(f.Nodes, []string{d.Node}) && f.From > d.Began && f.From <= d.Ended
	})
	if i < 0 || d.Fate != record.Vanishes || k.Nodes < 3 || k.limitsQueues() || k.detectsSlowly() || k.IsSet("message_store.without_copy", "refuse") {
		return false
	}
	death := k.Faults[i]
	deadline := death.From + willDeadline + d.Delay
	isOther := func(f record.Fault) bool {
		return f.Interval != death.Interval && f.Overlaps(d.Began-Patience, deadline)
	}
	isWatched := slices.ContainsFunc(k.listWatchers(), func(s *record.Subscriber) bool { return s.Connections[0].Node != d.Node })
	arrivals := k.arrivals[d.Will]
	isInTime := len(arrivals) > 0 && arrivals[0].At <= deadline
	return death.To > deadline && isWatched && !slices.ContainsFunc(k.Faults, isOther) && !isInTime
}

// hasBegunToStop reports whether a planned stop began while a packet that was sent at some time, or the end of its connection, was on
// its way.
func (k *checker) hasBegunToStop(node string, at record.Time) bool {
	return k.wasStopped(node, at, at+transit) && !k.wasStopped(node, at-transit, at-transit)
}

// wasWillInLostMetadata reports whether the record that decides about a will was lost: of its publication, of its client's return, or
// of the will itself.
func (k *checker) wasWillInLostMetadata(w willFault) bool {
	switch {
	case w.kind == record.KindWillTwice:
		return k.hasTrouble(w.copies[0].At, w.copies[1].At, func(t trouble) bool { return k.hasSurvivorMissed(t, w.copies[0].At) })
	case w.isAfterReturn():
		return k.hasLostMetadata(w.Connections[len(w.Connections)-1].Node, w.Returned)
	default:
		return w.kind == record.KindWillLost && (k.hasLostMetadata(w.Node, w.Began) || k.hasLostMetadata(w.Node, w.Ended+w.Delay))
	}
}

// wasWillOutcomeHidden reports whether a trouble began before a majority knew of a DISCONNECT, or of the publication of a will.
func (k *checker) wasWillOutcomeHidden(w willFault) bool {
	isHidden := func(node string, from, at record.Time) bool {
		return k.isImpaired(node, from, k.findShared(node, from, at))
	}
	if w.kind == record.KindWillTwice {
		first := w.copies[0]
		from := min(w.Ended, first.At)
		return isHidden(w.Node, from, first.At) || isHidden(first.Node, from, k.findEnd(first))
	}
	return w.kind == record.KindWillUnwanted && !w.isAfterReturn() && isHidden(w.Node, w.Began, w.Ended)
}

// findShared returns the time by which a majority knew what a node had done during an interval. Nothing is recorded while that node has no
// quorum, or while a disk fails.
func (k *checker) findShared(node string, from, to record.Time) record.Time {
	shared := to
	for _, o := range k.Outages {
		lacksQuorum := o.Lack == record.NoQuorum && o.Node == node
		if o.Overlaps(from, to+WillMargin) && (lacksQuorum || o.Lack == record.NoDisk) {
			shared = max(shared, o.To)
		}
	}
	return shared + WillMargin
}

// hasReturnedToOtherSide reports whether a device came back while a node that serves alone could not know that.
func (k *checker) hasReturnedToOtherSide(w willFault) bool {
	return w.isAfterReturn() && k.servesAlone() && slices.ContainsFunc(w.Connections, func(c record.Connection) bool {
		return k.isImpaired(c.Node, w.Ended, w.Returned+w.Delay+WillMargin)
	})
}

package check

import (
	"slices"
	"time"

	"github.com/mqadmin/mqadmin/internal/test/simulation/record"
)

// invention is a kind of fault that is added to a history, to see whether the checker notices it.
type invention string

const (
	inventedLoss   invention = "losses"
	inventedRepeat invention = "duplicates at once"
	// inventedReplay resembles the duplicates of a failover, so it is the harder test.
	inventedReplay invention = "duplicates on the next connection"
	inventedSwap   invention = "swaps"
)

// inventionStride selects the deliveries that get an invented fault.
const inventionStride = 7

// inventFaults spoils some correct deliveries of a run, one at a time, and reports the verdict on each.
func inventFaults(r *record.Run, report func(invention, Result)) {
	k := newChecker(r)
	counts := map[invention]uint64{}
	try := func(kind invention, check func()) {
		counts[kind]++
		if (counts[kind]+r.Seed)%inventionStride == 0 {
			k.result = Result{}
			check()
			report(kind, k.result)
		}
	}
	for _, to := range k.listAudiences() {
		deliveries := slices.DeleteFunc(k.listDeliveries(to), func(d delivery) bool { return len(d.copies) != 1 || d.copies[0].HasFailed })
		for _, d := range deliveries {
			first := d.copies[0]
			// A job that became a dead letter when its worker expired would not be lost without its copy.
			isDead := first.by.Expiry > 0 && k.hasDrop(d.Payload, first.by.ID, "session_ended")
			if k.isPromised(d) && !isDead && !k.isKeptAsUnconfirmed(d) {
				try(inventedLoss, func() { k.checkLoss(d.replaceCopies()) })
			}
			if d.isAtMostOnce() {
				try(inventedRepeat, func() { k.checkDuplicates(d.replaceCopies(first, placeAfter(first))) })
			}
			if again, ok := placeOnNextConnection(first); ok && d.isAtMostOnce() {
				try(inventedReplay, func() { k.checkDuplicates(d.replaceCopies(first, again)) })
			}
		}
		for _, flow := range k.listFlows(deliveries) {
			for i, later := range flow[1:] {
				if d := flow[i]; d.copies[0].Position < later.copies[0].Position && !k.isInOverlap(swap{d, later}) {
					try(inventedSwap, func() { k.checkOrder([]delivery{d.replaceCopies(placeAfter(later.copies[0])), later}) })
				}
			}
		}
	}
}

func (d delivery) replaceCopies(copies ...arrival) delivery {
	d.copies = copies
	return d
}

func placeAfter(a arrival) arrival {
	a.At += time.Millisecond
	a.Position++
	return a
}

func placeOnNextConnection(a arrival) (arrival, bool) {
	for i, c := range a.by.Connections {
		if i > a.Connection && c.Accepted != record.Never {
			a.At, a.Completed = c.Accepted, c.Accepted
			a.Node, a.Connection = c.Node, i
			return placeAfter(a), true
		}
	}
	return a, false
}

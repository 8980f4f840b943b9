package check

import (
	"slices"
	"time"

	"github.com/mqadmin/mqadmin/internal/test/simulation/record"
)

// Patience is how long a connected subscriber with room may wait for an acknowledged message. It covers the pause
// while the cluster notices that an unrelated node has failed.
const Patience = 8 * time.Second

// delay is a message that had not arrived when it was due at an idle subscriber.
type delay struct {
	delivery
	idle *record.Subscriber
	due  record.Time
}

func (k *checker) checkProgress(d delivery) {
	if len(d.copies) == 0 || d.copies[0].At < d.Acknowledged+Patience || k.detectsSlowly() {
		return
	}
	arrived := d.copies[0].At
	if len(d.withheld) > 0 {
		arrived = min(arrived, d.withheld[0].At)
	}
	for _, s := range d.to {
		if due := k.findDue(d, s, Patience); due < arrived && !k.belongsToOther(d, s, due) {
			f := d.describe(record.KindLate, "%s had room for %s until %.3f, but it arrived at %.3f", s.ID, d.Payload, due.Seconds(), arrived.Seconds())
			k.judge(findExcuse(k, delay{d, s, due}, k.allowed.late), f)
		}
	}
}

// findDue returns the first time at which a subscriber has been connected, idle and reachable for a while since a
// message was acknowledged, or record.Never.
func (k *checker) findDue(d delivery, s *record.Subscriber, wait time.Duration) record.Time {
	for _, c := range s.Connections {
		start := max(d.Acknowledged, c.Accepted)
		if !s.Durable {
			start = max(start, c.Subscribed)
		}
		for limit := min(c.To, k.End); start+wait < limit; start += transit / 2 {
			end := k.addWork(s, start, wait)
			isBlocked := func(n string) bool { return k.areApart(n, c.Node, start, end) || k.isSuspended(n, start, end) }
			if end < limit && !k.areApart(c.Node, clients, start, end) && !slices.ContainsFunc(k.listCarriers(d, s, end), isBlocked) {
				return end
			}
		}
	}
	return record.Never
}

// addWork returns the time at which a subscriber has been idle for wait since start. Each message occupies it for its
// work and for the round trips of the exchange.
func (k *checker) addWork(s *record.Subscriber, start record.Time, wait time.Duration) record.Time {
	end := start + wait
	for _, r := range s.Receipts {
		if r.At <= end && min(r.Completed, s.Connections[r.Connection].To) >= start {
			end += s.Work + 6*k.Delay
		}
	}
	return end
}

// isSuspended reports whether the settings let a node stop its work at some time in an interval.
func (k *checker) isSuspended(node string, from, to record.Time) bool {
	return !k.servesFully() && k.hasOutage(record.NoQuorum, node, from, to) ||
		k.IsSet("message_store.without_copy", "refuse") && k.hasOutage(record.NoCopy, node, from, to)
}

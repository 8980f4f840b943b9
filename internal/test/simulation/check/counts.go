package check

import (
	"fmt"
	"slices"

	"github.com/mqadmin/mqadmin/internal/test/simulation/record"
)

// imbalance says by how many jobs the other counts of a group exceed Accepted. It can be negative.
type imbalance struct {
	surplus int
	jobs    []delivery
}

// checkCounts checks that accepted = waiting + retrying + in flight + completed + dead + dropped + moved.
func (k *checker) checkCounts(jobs []delivery) {
	c := k.Counts
	if b := (imbalance{c.Waiting + c.Retrying + c.InFlight + c.Completed + c.Dead + c.Dropped + c.Moved - c.Accepted, jobs}); b.surplus != 0 {
		k.judge(findExcuse(k, b, k.allowed.counts), record.Finding{Kind: record.KindCounts, Text: fmt.Sprintf("%+v differ by %+d", c, b.surplus)})
	}
}

// isWithin reports whether enough jobs match to explain the imbalance, with one count for each.
func (b imbalance) isWithin(match func(delivery) bool) bool {
	left := max(b.surplus, -b.surplus)
	for _, d := range b.jobs {
		if match(d) {
			left--
		}
	}
	return left <= 0
}

// wasWithCleanMemberInFault reports whether a trouble began before the lender had learned the outcome of a clean member's job.
// QoS 0 is only in memory for a durable member too.
func (k *checker) wasWithCleanMemberInFault(d delivery) bool {
	return slices.ContainsFunc(k.loans[d.Payload], func(l record.Loan) bool {
		return slices.ContainsFunc(d.to, func(s *record.Subscriber) bool {
			return s.ID == l.Client && (!s.Durable || d.QoS == 0) && k.areApart(l.Lender, l.Node, l.At, k.addWork(s, l.At, countDelay))
		})
	})
}

// countDelay is the time after which an undeclared group has stored the counts of a job that was only in memory.
const countDelay = 2 * transit

// hasLostCounts reports whether counts were only on a disk that was lost, or only in the memory of a node that crashed.
func (k *checker) hasLostCounts(b imbalance) bool {
	return k.hasTrouble(0, record.Never, func(t trouble) bool { return slices.ContainsFunc(t.Nodes, t.losesDisk) }) ||
		!k.Counts.IsDeclared && b.isWithin(func(d delivery) bool {
			return k.wasWithCleanMemberInFault(d) || d.QoS == 1 && slices.ContainsFunc(k.loans[d.Payload], func(l record.Loan) bool {
				return k.hasSuffered(record.Down, l.Lender, l.At, l.At+countDelay)
			})
		})
}

// hasForked reports whether the copy of a node was used for jobs or for a member, although the node had worked alone.
func (k *checker) hasForked(b imbalance) bool {
	return (k.servesAlone() || k.Nodes == 2) && slices.ContainsFunc(b.jobs, func(d delivery) bool {
		return k.wasLentOnBothSides(duplicate{delivery: d, second: arrival{Receipt: record.Receipt{At: k.End}}}) ||
			slices.ContainsFunc(k.loans[d.Payload], func(l record.Loan) bool {
				return k.wasBuriedFromCopy(d, l) || k.hasPlacement(l.Client, l.At, k.End, func(p placement) bool {
					return slices.ContainsFunc(p.Copied, func(n string) bool { return k.wasAlone(n, p.At-transit, p.To) })
				})
			})
	})
}

// wasBuriedFromCopy reports whether another node has ended a loan, because the copy of the member's node lacked its outcome.
func (k *checker) wasBuriedFromCopy(d delivery, l record.Loan) bool {
	return slices.ContainsFunc(k.Drops, func(x record.Drop) bool {
		return x.Payload == d.Payload && x.Client == l.Client && x.Node != l.Node && k.wasAlone(l.Node, l.At, l.At+countDelay)
	})
}

// wasQueuedWithoutSource reports whether a QoS 1 job has reached a member again, on a node that lacked the state of a former owner.
func (k *checker) wasQueuedWithoutSource(d delivery) bool {
	return !d.isAtMostOnce() && slices.ContainsFunc(k.listEntries(d, k.End), func(first entry) bool {
		isSecond := func(e record.Entry) bool {
			return e.Payload == d.Payload && e.Client == first.Client && e.Node != first.Node && e.At >= first.At && k.lacksSource(e.Client, e.Node, e.At, e.At+transit)
		}
		return slices.ContainsFunc(k.Entries, isSecond) || slices.ContainsFunc(k.Merges, func(m record.Merge) bool { return isSecond(m.Entry) })
	})
}

// wasResumedWithoutSource reports whether a member has returned to the node that crashed with the job in flight, and that node
// lacked the state of the one on which the job was completed meanwhile.
func (k *checker) wasResumedWithoutSource(d delivery) bool {
	return slices.ContainsFunc(k.loans[d.Payload], func(l record.Loan) bool {
		return k.hasSuffered(record.Down, l.Node, l.At, l.At+countDelay) && slices.ContainsFunc(d.to, func(s *record.Subscriber) bool {
			return s.ID == l.Client && slices.ContainsFunc(s.Connections, func(c record.Connection) bool {
				return c.Node == l.Node && c.From > l.At && k.lacksSource(s.ID, c.Node, c.Accepted, c.Accepted)
			})
		})
	})
}

// wasCountedOnlyInCopy reports whether a job came from a batch that its node had lost, together with the counts in that batch.
func (k *checker) wasCountedOnlyInCopy(b imbalance) bool {
	return b.surplus > 0 && slices.ContainsFunc(b.jobs, func(d delivery) bool {
		if len(d.copies) < 2 {
			return false
		}
		twice := duplicate{d, d.copies[0], d.copies[1]}
		return twice.wasResent(func(_, again record.Attempt) bool { return k.hasLeftTailInCopy(twice, d.First(), again) })
	})
}

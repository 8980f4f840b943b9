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
func (k *checker) checkCounts(c record.Group, jobs []delivery) {
	b := imbalance{c.Waiting + c.Retrying + c.InFlight + c.Completed + c.Dead + c.Dropped + c.Moved - c.Accepted, jobs}
	if b.surplus == 0 || k.IsStrict && isCountedInMemory(c, jobs) {
		return
	}
	f := record.Finding{Kind: record.KindCounts}
	for _, d := range jobs {
		if len(listFates(k.Ends, d)) > 1 {
			job := d.describe(record.KindCounts, "")
			f.Payloads, f.Clients = append(f.Payloads, d.Payload), job.Clients
		}
	}
	f.Text = fmt.Sprintf("%+v differ by %+d; jobs that have ended twice: %v", c, b.surplus, f.Payloads)
	k.judge(findExcuses(k, b, k.rules.counts), f)
}

// isCountedInMemory reports whether a group's jobs need no transaction, with which their counts would be stored.
func isCountedInMemory(c record.Group, jobs []delivery) bool {
	return !c.IsDeclared && len(jobs) > 0 && !jobs[0].to[0].Durable
}

// listFates returns the elements of Ends or Returns that belong to a job.
func listFates(all []record.Entry, d delivery) (own []record.Entry) {
	for _, e := range all {
		if e.Payload == d.Payload && d.to.find(e.Client) != nil {
			own = append(own, e)
		}
	}
	return own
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

// wasCountedOnLostDisk permits one count for each job that a node had handled before its counters were destroyed.
func (k *checker) wasCountedOnLostDisk(b imbalance) bool {
	return b.isWithin(func(d delivery) bool { return slices.ContainsFunc(k.listSteps(d, k.End), k.isDestroyed) })
}

// wasCountedWithoutOutcome permits one count for each job whose outcome a fault hid. Each node counts on its own, so two can count that
// outcome, or none.
func (k *checker) wasCountedWithoutOutcome(b imbalance) bool {
	return b.isWithin(func(d delivery) bool {
		steps := k.listSteps(d, k.End)
		isRepeated := slices.ContainsFunc(steps, func(first step) bool {
			return slices.ContainsFunc(steps, func(again step) bool { return first.at <= again.at && k.isHidden(first, again) })
		})
		return isRepeated || slices.ContainsFunc(k.listDispatches(d, k.End), func(x record.Dispatch) bool { return k.hidesOutcome(d, x) })
	})
}

// hidesOutcome reports whether a trouble began before the outcome of a dispatch was on two disks. A crash alone does so only if the member
// keeps the job in memory.
func (k *checker) hidesOutcome(d delivery, x record.Dispatch) bool {
	member := d.to.find(x.Client)
	until := k.addWork(member, x.At, 2*transit) // counts are written lazily
	if !member.Durable || d.QoS == 0 {
		return k.areApart(x.Dispatcher, x.Node, x.At, until)
	}
	return k.maySplit() && k.hasTrouble(x.At, until, func(t trouble) bool { return t.touches(x.Node) && !t.Has(record.Down) })
}

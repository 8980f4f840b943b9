package check

import (
	"slices"
	"strings"

	"github.com/mqadmin/mqadmin/internal/test/simulation/record"
)

// This file follows the jobs of a shared group through partitions and members.

func indexLoans(r *record.Run) map[string][]record.Loan {
	index := map[string][]record.Loan{}
	for _, l := range r.Loans {
		index[l.Payload] = append(index[l.Payload], l)
	}
	return index
}

// listLoans returns the loans of a job up to a time. There are none for an audience that is not a group.
func (k *checker) listLoans(d delivery, until record.Time) []record.Loan {
	return slices.DeleteFunc(slices.Clone(k.loans[d.Payload]), func(l record.Loan) bool { return l.At > until || !d.to.isGroup() })
}

// describeRoute names the partitions and members that a delivered job has passed.
func (k *checker) describeRoute(d delivery) string {
	var stops []string
	for _, l := range k.listLoans(d, d.copies[0].At) {
		stops = append(stops, d.First().Node, d.Last().Node, l.Lender, l.Client)
	}
	return strings.Join(stops, " ")
}

// findLastLoan returns the last loan of a job before it was due, with its member. The member is nil if there is none.
func (k *checker) findLastLoan(d delay) (record.Loan, *record.Subscriber) {
	loans := k.listLoans(d.delivery, d.due)
	for _, s := range d.to {
		if len(loans) > 0 && loans[len(loans)-1].Client == s.ID {
			return loans[len(loans)-1], s
		}
	}
	return record.Loan{}, nil
}

// wasLentAcrossFault reports whether the job was lent to a member whose node could not be reached. The lender cannot know
// whether that member has the job.
func (k *checker) wasLentAcrossFault(d delay) bool {
	l, member := k.findLastLoan(d)
	if member == nil {
		return false
	}
	from := d.due - Patience
	others := append(k.listHosts(&d.idle.Client, d.due, d.due), l.Lender)
	return slices.ContainsFunc(append(k.listHosts(&member.Client, l.At, d.due, l.Lender), l.Node, l.Lender), func(host string) bool {
		return k.isSuspended(host, from, d.due) || slices.ContainsFunc(others, func(n string) bool { return k.areApart(host, n, from, d.due) })
	})
}

// wasSentToAbsentMember follows from MQTT-4.8.2-4: the job waits for the durable member whose connection broke while it was sent.
func (k *checker) wasSentToAbsentMember(d delay) bool {
	l, member := k.findLastLoan(d)
	return member == d.copies[0].by && member != d.idle && member.Durable && d.isAtMostOnce() && d.copies[0].Dup &&
		slices.ContainsFunc(member.Connections, func(c record.Connection) bool {
			return (c.Node == l.Node || c.To > l.At) && c.From < d.due && c.To < d.copies[0].At && k.isBroken(c)
		})
}

// wasLentOnBothSides reports whether two nodes have lent the job, and each was without the other.
func (k *checker) wasLentOnBothSides(d duplicate) bool {
	loans, from := k.listLoans(d.delivery, d.second.At), d.First().At
	return (k.servesAlone() || k.Nodes == 2) && slices.ContainsFunc(loans, func(l record.Loan) bool {
		first := loans[0].Lender
		return l.Lender != first && k.wasAlone(first, from, l.At) && k.wasAlone(l.Lender, from, l.At)
	})
}

// wasLostWithCleanMember reports whether a trouble hid the outcome of a QoS 2 job, which then became a dead letter. It also
// accepts a job of an undeclared group that was never stored, if its lender crashed.
func (k *checker) wasLostWithCleanMember(d delivery) bool {
	l, member := k.findLastLoan(delay{delivery: d, due: k.End})
	switch {
	case member == nil || member.Durable:
		return false
	case d.isAtMostOnce():
		return slices.ContainsFunc(k.Drops, func(x record.Drop) bool {
			return x.Payload == d.Payload && x.Client == l.Client && x.Reason == "session_ended" && k.areApart(l.Lender, l.Node, l.At, x.At)
		})
	}
	until := k.addWork(member, l.At, transit)
	if k.areApart(l.Node, clients, l.At, until) {
		until = k.findDue(d, member, transit)
	}
	return !k.Counts.IsDeclared && d.QoS == 1 && k.hasSuffered(record.Down, l.Lender, l.At, until)
}

// wasSentToHungMember reports whether the job went to a connection that its client had abandoned, and no later connection could
// have told the broker so.
func (k *checker) wasSentToHungMember(d delay) bool {
	l, member := k.findLastLoan(d)
	from := d.due - Patience
	return member != nil && slices.ContainsFunc(member.Connections, func(c record.Connection) bool {
		return c.IsAbandoned && c.Node == l.Node && c.From < l.At && c.To < d.due && !slices.ContainsFunc(member.Connections, func(next record.Connection) bool {
			return next.From >= c.To && next.Accepted < from && !k.areApart(next.Node, c.Node, from, d.due)
		})
	})
}

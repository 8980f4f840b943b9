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
	for _, r := range k.Refusals {
		if d.to.isGroup() && r.Payload == d.Payload {
			stops = append(stops, r.Node, r.Client)
		}
	}
	return strings.Join(stops, " ")
}

// findLastLoan returns the last loan of a job before it was due, with its member. The member is nil if there is none.
func (k *checker) findLastLoan(d delay) (record.Loan, *record.Subscriber) {
	loans := k.listLoans(d.delivery, d.due-transit/4) // a later loan is the end of the delay, not its cause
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
	return member == d.copies[0].by && member != d.idle && member.Durable && d.isAtMostOnce() &&
		(d.copies[0].Dup || hasReset(&member.Client, l.At, d.copies[0].At)) &&
		slices.ContainsFunc(member.Connections, func(c record.Connection) bool {
			return (c.Node == l.Node || c.To > l.At) && c.From < d.due && c.To < d.copies[0].At && k.isBroken(c)
		})
}

// wasLentOnBothSides reports whether two nodes have lent the job, and each was without the other.
func (k *checker) wasLentOnBothSides(d duplicate) bool {
	loans, from := k.listLoans(d.delivery, d.second.At), d.First().At
	return (k.servesAlone() || k.Nodes == 2) && slices.ContainsFunc(loans, func(l record.Loan) bool {
		first, until := loans[0].Lender, loans[len(loans)-1].At
		return l.Lender != first && k.wasAlone(first, from, until) && k.wasAlone(l.Lender, from, until)
	})
}

// wasLentFromCopy reports whether a member's node has taken a loan from the copy of the lender, which it could not reach. The lender
// cannot know that, and has lent the job again.
func (k *checker) wasLentFromCopy(d duplicate) bool {
	loans := k.listLoans(d.delivery, d.second.At)
	if !k.servesAlone() || len(loans) < 2 {
		return false
	}
	l := loans[0]
	return slices.ContainsFunc(k.listEntries(d.delivery, d.second.At), func(e entry) bool {
		return e.Client == l.Client && e.Node == l.Node && k.hasOutage(record.NoQuorum, e.Node, e.At, e.At) && k.areApart(l.Lender, e.Node, e.At, e.At)
	})
}

// wasLentBeforeRemoval reports whether a node has lent the job while its copy was out of reach, was removed, and came back with its disk.
// The record that the copy has lent the job too ended with that copy.
func (k *checker) wasLentBeforeRemoval(d duplicate) bool {
	loans := k.listLoans(d.delivery, d.second.At)
	if len(loans) < 2 || loans[0].Lender == loans[1].Lender {
		return false
	}
	l := loans[0]
	return k.areApart(l.Lender, loans[1].Lender, l.At, l.At+transit) && k.hasRejoinedWithDisk(l.Lender, l.At, d.second.At)
}

// wasLostWithCleanMember reports whether a trouble hid the outcome of a QoS 2 job, which then became a dead letter. It also
// accepts a job of an undeclared group that was never stored, if its lender crashed.
func (k *checker) wasLostWithCleanMember(d delivery) bool {
	l, member := k.findLastLoan(delay{delivery: d, due: k.End})
	switch {
	case d.isAtMostOnce() && k.wasBuriedByLender(d), k.haveAllMembersRestarted(d):
		return true
	case member == nil || member.Durable:
		return false
	case k.hasEndedWithMembers(d):
		return true
	case d.isAtMostOnce():
		return false
	}
	until := k.addWork(member, l.At, transit)
	isHung := slices.ContainsFunc(member.Connections, func(c record.Connection) bool { return c.IsAbandoned && c.Node == l.Node && c.To < until })
	if isHung || k.areApart(l.Node, clients, l.At, until) {
		until = k.findDue(d, member, transit)
	}
	return !k.Counts.IsDeclared && d.QoS == 1 && k.hasSuffered(record.Down, l.Lender, l.At, until)
}

// wasBuriedByLender reports whether a lender made a dead letter of a job, because it could not reach the node of a clean member. That
// node may have begun a further loan, which never became durable.
func (k *checker) wasBuriedByLender(d delivery) bool {
	return slices.ContainsFunc(k.loans[d.Payload], func(l record.Loan) bool {
		isClean := slices.ContainsFunc(d.to, func(s *record.Subscriber) bool { return s.ID == l.Client && !s.Durable })
		return isClean && slices.ContainsFunc(k.Drops, func(x record.Drop) bool {
			return x.Payload == d.Payload && x.Client == l.Client && x.Reason == "session_ended" && k.areApart(l.Lender, l.Node, l.At, x.At)
		})
	})
}

// wasSentToHungMember reports whether the job went to a connection that its client had abandoned, and no later connection could
// have told the broker so.
func (k *checker) wasSentToHungMember(d delay) bool {
	l, member := k.findLastLoan(d)
	from := d.due - Patience
	return member != nil && slices.ContainsFunc(member.Connections, func(c record.Connection) bool {
		hasJob := c.Node == l.Node && c.From < l.At || slices.ContainsFunc(k.listEntries(d.delivery, from), func(e entry) bool {
			return e.Client == member.ID && e.Node == c.Node && c.From < e.At // the job has followed its member
		})
		return c.IsAbandoned && hasJob && c.To < d.due && !slices.ContainsFunc(member.Connections, func(next record.Connection) bool {
			return next.From >= c.To && next.Accepted < from && !k.areApart(next.Node, c.Node, from, d.due) && !k.isOutvoted(next, c)
		})
	})
}

// isOutvoted reports whether two connections were made during the same netsplit, the later one without a majority. The earlier one then stays.
func (k *checker) isOutvoted(later, earlier record.Connection) bool {
	return later.Node != earlier.Node && k.areApart(later.Node, earlier.Node, earlier.Accepted, earlier.Accepted) &&
		k.hasOutage(record.NoQuorum, later.Node, later.Accepted, later.Accepted)
}

// wasHeldInPartition reports whether a node has lent the later job first, while it could not ask another node whether that had lent the
// earlier one from its copy.
func (k *checker) wasHeldInPartition(s swap) bool {
	own, later := k.listLoans(s.delivery, k.End), k.listLoans(s.later, k.End)
	return len(own) > 0 && len(later) > 0 && own[0].At > later[0].At && slices.ContainsFunc(k.Outages, func(o record.Outage) bool {
		return o.Node == own[0].Lender && o.Overlaps(s.First().At, later[0].At) && k.hasTrouble(o.From, o.To, func(trouble) bool { return true })
	})
}

// hasEndedWithMembers reports whether a job was dropped with its undeclared group, which was set not to wait for its clean members.
func (k *checker) hasEndedWithMembers(d delivery) bool {
	return !k.Counts.IsDeclared && k.IsSet("message_store.reassign_after", "0", "3s") && k.hasDrop(d.Payload, "", "no_member") &&
		!slices.ContainsFunc(d.to, func(s *record.Subscriber) bool { return s.Durable })
}

// haveAllMembersRestarted reports whether a job was dropped with its undeclared group, while each member was beginning a new clean
// session by its own choice.
func (k *checker) haveAllMembersRestarted(d delivery) bool {
	return !k.Counts.IsDeclared && slices.ContainsFunc(k.Drops, func(x record.Drop) bool {
		isPending := func(c record.Connection) bool {
			return c.From < x.At && c.Accepted > x.At-transit/100 && c.Accepted < x.At+transit
		}
		return x.Payload == d.Payload && x.Reason == "no_member" &&
			!slices.ContainsFunc(d.to, func(s *record.Subscriber) bool { return s.Durable || !slices.ContainsFunc(s.Connections, isPending) })
	})
}

// belongsToOther reports whether by_topic had assigned the topic of a job to another member while the job was waiting. That member
// has received the topic, or is on a node that could not store it or was letting it finish before a stop.
func (k *checker) belongsToOther(d delivery, member *record.Subscriber, due record.Time) bool {
	return k.IsSet("shared_subscription_policy", "by_topic") && (member != d.copies[0].by || slices.ContainsFunc(d.to, func(s *record.Subscriber) bool {
		from := due - Patience
		isBlocked := slices.ContainsFunc(s.Connections, func(c record.Connection) bool {
			return c.From < from && (c.To > due || c.IsAbandoned) && (k.wasStopped(c.Node, due, due) || k.hasSuffered(record.Down, c.Node, due, due))
		}) || slices.ContainsFunc(k.listHosts(&s.Client, from, due), func(n string) bool { return k.hasOutage(record.NoDisk, n, from, due) })
		return s != member && (isBlocked || slices.ContainsFunc(s.Receipts, func(r record.Receipt) bool {
			return strings.Contains(r.Payload, ":"+d.Topic+":") && r.At > from && r.At < due
		}))
	}))
}

// hasWaitedForHolder reports whether a job was in the partition of a node that had failed, and that then lacked its copy. The holder of
// the copy may have lent the job.
func (k *checker) hasWaitedForHolder(d delay) bool {
	loans := k.listLoans(d.delivery, d.copies[0].At)
	if len(loans) == 0 {
		return false
	}
	lender, from := loans[len(loans)-1].Lender, d.due-Patience
	if k.hasHolder(lender, from, d.due, func(holder string) bool { return k.hasOutage(record.NoDisk, holder, d.due, d.due) }) &&
		!k.servesAlone() && k.countFailedDisks(from, d.due)*2 >= k.Nodes {
		return true // the lender cannot record that its copy is behind
	}
	hasFailed := k.hasSuffered(record.Down, lender, d.First().At, d.due) || k.hasOutage(record.NoQuorum, lender, d.First().At, d.due)
	return (hasFailed || k.wasStopped(lender, d.First().At, d.due)) && !k.servesAlone() && k.hasOutage(record.NoCopy, lender, from+transit, d.due) &&
		k.hasTrouble(from, d.due, func(trouble) bool { return true })
}

func (k *checker) countFailedDisks(from, to record.Time) int {
	nodes := map[string]bool{}
	for _, o := range k.Outages {
		if o.Lack == record.NoDisk && o.Overlaps(from, to) {
			nodes[o.Node] = true
		}
	}
	return len(nodes)
}

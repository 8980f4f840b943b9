package check

import (
	"slices"

	"github.com/mqadmin/mqadmin/internal/test/simulation/record"
)

// An Allowance is an exception from the promises that follows from MQTT, from a setting, or from a fault that no
// design can hide. It applies to one message, and only with evidence about that message. docs/internals/allowances.md
// explains each one.
type Allowance string

const (
	noAllowance      Allowance = ""
	allowLimit       Allowance = "limit: the message was dropped at a configured limit, and counted"
	allowBoundJob    Allowance = "bound job: a member's connection broke with the job in flight"
	allowMemory      Allowance = "clean session: the message was on its way to one when a node failed or was cut off"
	allowDestroyed   Allowance = "destroyed: every current copy of the data was lost or wiped"
	allowFork        Allowance = "fork: a node served the client without the state on a node that it could not reach"
	allowUnreachable Allowance = "unreachable: the message waited on or for a node that could not be reached"
	allowUnanswered  Allowance = "unanswered: the message was refused or had no answer when a later one was sent"
	allowWillInDoubt Allowance = "will in doubt: a fault kept the end of the connection, or the publication of its will, from the cluster"
)

func listAllowances() rules {
	return rules{
		lost: []rule[delivery]{
			{allowLimit, (*checker).wasDroppedAtLimit},
			{allowBoundJob, (*checker).wasInFlightToCleanWorker},
			{allowFork, (*checker).wasDiscardedAtReset},
			{allowMemory, (*checker).wasOnlyInMemory},
			{allowDestroyed, (*checker).wasOnLostDisk},
			{allowDestroyed, (*checker).wasRoutedWithoutSession},
		},
		twice: []rule[duplicate]{
			{allowFork, (*checker).wasInFlightAtReset},
			{allowFork, (*checker).wasAcceptedOnBothSides},
			{allowFork, (*checker).wasDeliveredOnBothSides},
			{allowFork, func(k *checker, d duplicate) bool { return k.wasLentOnBothSides(d) && k.hadSecondVersion(d) }},
			{allowDestroyed, (*checker).wasProgressLost},
		},
		order: []rule[swap]{
			{allowUnanswered, (*checker).wasUnansweredInFault},
			{allowLimit, func(k *checker, s swap) bool { return k.wasDroppedAtLimit(s.delivery) }},
			{allowUnreachable, (*checker).wasHeldOnOrigin},
			{allowUnreachable, func(k *checker, s swap) bool {
				return k.haveParted(s) && (k.wasHeldOnSource(s) || k.wasReleasedByMerge(s) || k.wasOvertakenEarlier(s))
			}},
		},
		late: []rule[delay]{
			{allowUnreachable, (*checker).wasLentAcrossFault},
			{allowBoundJob, (*checker).wasSentToAbsentMember},
			{allowBoundJob, (*checker).wasSentToHungMember},
		},
		unreleased: []rule[arrival]{{allowDestroyed, (*checker).wasOpenOnLostDisk}},
		reset: []rule[reset]{
			{allowFork, (*checker).wasResetAnnounced},
			{allowDestroyed, func(k *checker, r reset) bool { return k.hasMissedJoin(r.Node, r.client.ID, r.From) }},
		},
		retained: []rule[staleValue]{
			{allowDestroyed, func(k *checker, v staleValue) bool { return k.hasLostMetadata(v.last.Last().Node, v.last.Acknowledged) }},
			{allowFork, func(k *checker, v staleValue) bool {
				return v.value != nil && k.hasClockDecided(v.value.First().At, v.last.Acknowledged)
			}},
			{allowUnanswered, (*checker).wasRetainedLate},
		},
		counts: []rule[imbalance]{
			{allowMemory, func(k *checker, b imbalance) bool { return b.isWithin(k.wasWithCleanMemberInFault) }},
			{allowDestroyed, (*checker).hasLostCounts},
			{allowFork, (*checker).hasForked},
		},
		will: []rule[willFault]{
			{allowLimit, (*checker).wasWillDropped},
			{allowWillInDoubt, (*checker).wasWillInDoubt},
			{allowFork, (*checker).hasReturnedToOtherSide},
			{allowDestroyed, (*checker).wasWillInLostMetadata},
			{allowFork, func(k *checker, w willFault) bool {
				return w.isAfterReturn() && k.hasClockDecided(w.Began, w.Returned+WillMargin)
			}},
			{allowFork, func(_ *checker, w willFault) bool {
				return w.kind == record.KindWillTwice && hasReset(&w.copies[0].by.Client, w.copies[0].At, w.copies[1].At)
			}},
		},
	}
}

// wasDroppedAtLimit accepts a drop without a client only where the node cannot know one: for groups and clean sessions.
func (k *checker) wasDroppedAtLimit(d delivery) bool {
	return k.limitsQueues() && slices.ContainsFunc(d.to, func(s *record.Subscriber) bool {
		return k.hasDrop(d.Payload, s.ID, "queue_full", "spool_full") || d.to.isGroup() && k.hasDrop(d.Payload, "", "queue_full", "no_member") ||
			!s.Durable && slices.ContainsFunc(k.Drops, func(x record.Drop) bool { return x.Payload == d.Payload && x.Reason == "spool_full" })
	})
}

// isBroken reports whether a connection was ended by its client or by a trouble, and so not by a planned stop.
func (k *checker) isBroken(c record.Connection) bool {
	return c.ClosedByClient || k.isImpaired(c.Node, c.To-transit, c.To)
}

// wasInFlightToCleanWorker follows from MQTT-4.8.2-5: no other member may get the message.
func (k *checker) wasInFlightToCleanWorker(d delivery) bool {
	if slices.ContainsFunc(d.withheld, func(a arrival) bool { return !a.by.Durable && k.isBroken(a.by.Connections[a.Connection]) }) {
		return true
	}
	return d.isAtMostOnce() && slices.ContainsFunc(k.Drops, func(x record.Drop) bool {
		return x.Payload == d.Payload && x.Reason == "session_ended" && slices.ContainsFunc(d.to, func(s *record.Subscriber) bool {
			return !s.Durable && s.ID == x.Client && slices.ContainsFunc(s.Connections, func(c record.Connection) bool {
				isHung := c.IsAbandoned && !slices.ContainsFunc(s.Connections, func(next record.Connection) bool {
					return next.From >= c.To && next.Accepted < x.At-transit
				})
				return c.Node == x.Node && c.From < x.At && (isHung || c.To > x.At-transit || k.isImpaired(c.Node, c.To, x.At)) && k.isBroken(c)
			})
		})
	})
}

// wasDiscardedAtReset concerns a client that delivers at PUBREL.
func (k *checker) wasDiscardedAtReset(d delivery) bool {
	return slices.ContainsFunc(d.withheld, func(a arrival) bool { return a.CollidesWith == "" && hasReset(&a.by.Client, a.At, k.End) })
}

// wasOnlyInMemory reports whether the message's last queue was that of a clean session on a node that failed, or its
// publisher's node could not reach the node of such a session.
func (k *checker) wasOnlyInMemory(d delivery) bool {
	hasDurable := slices.ContainsFunc(d.to, func(s *record.Subscriber) bool { return s.Durable })
	if d.to.isGroup() && (k.Counts.IsDeclared || hasDurable || len(k.loans[d.Payload]) > 0) { // otherwise it may have ended with its members
		return k.wasLostWithCleanMember(d)
	}
	entries := k.listEntries(d, record.Never)
	return slices.ContainsFunc(d.to, func(s *record.Subscriber) bool {
		return !s.Durable && slices.ContainsFunc(s.Connections, func(c record.Connection) bool {
			if len(entries) == 0 {
				from, to := d.First().At-transit, d.Acknowledged
				isApart := func(origin string) bool { return k.areApart(origin, c.Node, from, to) }
				return c.Overlaps(from, to) && slices.ContainsFunc(listOrigins(d.Message), isApart)
			}
			e := entries[len(entries)-1]
			until := k.addWork(s, e.At, transit)
			if e.Client != s.ID || e.Node != c.Node || c.From > e.At {
				return false
			}
			isStalled := k.areApart(c.Node, clients, e.At, until)
			hasFailed := c.To > e.At-transit && k.isImpaired(c.Node, c.To, c.To+transit)
			return c.To < until && hasFailed || isStalled && (hasFailed || k.hasDrop(d.Payload, s.ID, "session_ended"))
		})
	})
}

// losesDisk reports whether a trouble destroys the only current copy of a node's messages.
func (t trouble) losesDisk(node string) bool {
	return t.Has(record.DiskLost) && t.hits(node) && !slices.Contains(t.Copied, node)
}

func (k *checker) wasOnLostDisk(d delivery) bool {
	return k.hasTrouble(d.First().At, record.Never, func(t trouble) bool {
		return d.First().At < t.From+transit && slices.ContainsFunc(d.to, func(s *record.Subscriber) bool {
			carriers := k.listCarriers(d, s, t.From)
			if entries := k.listEntries(d, t.From); len(entries) > 0 && !d.to.isGroup() { // it has left its publisher's node
				carriers = append(k.listHosts(&s.Client, entries[0].At, t.From, entries[0].Node), entries[0].Node)
			}
			return slices.ContainsFunc(carriers, t.losesDisk) && k.findDue(d, s, transit) > t.From
		})
	})
}

func (k *checker) wasOpenOnLostDisk(a arrival) bool {
	return k.hasTrouble(a.At, record.Never, func(t trouble) bool {
		return slices.ContainsFunc(k.listHosts(&a.by.Client, a.At, max(a.At, t.From), a.Node), t.losesDisk)
	})
}

// hasMissedJoin reports whether a node served without a majority, and had not heard of a session since a wipe.
func (k *checker) hasMissedJoin(node, client string, at record.Time) bool {
	return k.servesAlone() && k.hasOutage(record.NoQuorum, node, at, at+Patience) && k.hasTrouble(at, at, func(t trouble) bool {
		isNew := func(p placement) bool { return p.SeenBy == node && p.At > at }
		return t.Has(record.Wiped) && at > t.repaired && k.hasPlacement(client, at, record.Never, isNew)
	})
}

func (k *checker) wasRoutedWithoutSession(d delivery) bool {
	return k.hasMissedJoin(d.Last().Node, d.to[0].ID, d.Last().At)
}

func (k *checker) wasInFlightAtReset(d duplicate) bool {
	return hasReset(&d.first.by.Client, d.first.At, min(d.second.At, findSettled(d.first)))
}

// wasResent reports whether the second copy can stem from a resent PUBLISH that matches, with the attempt before it.
func (d duplicate) wasResent(match func(before, again record.Attempt) bool) bool {
	// Each attempt explains one copy on a connection.
	others := slices.DeleteFunc(slices.Clone(d.copies), func(a arrival) bool { return a.by != d.second.by || a.Connection != d.second.Connection })
	for i, again := range d.Attempts[1:] {
		if again.At < d.second.At && len(others) <= len(d.Attempts) && match(d.Attempts[i], again) {
			return true
		}
	}
	return false
}

// wasAlone reports whether a node ran without a current copy, or was cut off, because of a trouble during an interval. The time
// in which it catches up after its own crash does not count.
func (k *checker) wasAlone(node string, from, to record.Time) bool {
	return k.hasTrouble(from, to, func(t trouble) bool {
		until := min(to, t.To)
		if t.Has(record.Down) && t.hits(node) && len(t.Nodes) == 1 {
			until = min(to, t.From)
		}
		return t.Has(record.Cut) && t.touches(node) || k.IsSet("message_store.copies", "1") || k.hasOutage(record.NoCopy, node, min(from, until), until)
	})
}

// wasProgressLost reports whether a node was removed without a current copy, and only that node knew that the message had been
// accepted, lent or delivered.
func (k *checker) wasProgressLost(d duplicate) bool {
	from, settled, loans := d.First().At, findSettled(d.first), k.listLoans(d.delivery, d.second.At)
	isUncopied := func(n string) bool {
		return k.isImpaired(n, from, settled) || k.hasOutage(record.NoCopy, n, from, settled)
	}
	isKept := func(p placement) bool { return slices.Contains(p.Sources, d.first.Node) }
	return k.hadSecondVersion(d) && k.hasTrouble(from, d.second.At, func(t trouble) bool {
		if !t.Has(record.Removed) || t.Has(record.Wiped) || from >= t.From+transit {
			return false
		}
		isLost := func(n string) bool { return t.hits(n) && !slices.Contains(t.Copied, n) }
		isRepeated := d.first.Connection != d.second.Connection && d.first.At < t.From+transit && k.hasPlacement(d.first.by.ID, t.From, d.second.At, isKept)
		return isRepeated && isLost(d.first.Node) && isUncopied(d.first.Node) || len(loans) > 1 && isLost(loans[0].Lender) && isUncopied(loans[0].Lender) ||
			d.wasResent(func(before, again record.Attempt) bool { return isLost(before.Node) && again.At > t.From })
	})
}

func (k *checker) wasAcceptedOnBothSides(d duplicate) bool {
	return d.wasResent(func(before, again record.Attempt) bool {
		isApart := k.skipsSources() || k.areApart(before.Node, again.Node, again.At-transit, again.At) && k.wasAlone(before.Node, before.At, again.At)
		hasMoved := len(k.listHosts(&d.from.Client, before.At, again.At, again.Node)) > 1
		return hasMoved && k.hadSecondVersion(d) && (isApart || k.hasOutage(record.NoDisk, before.Node, again.At-transit, again.At))
	})
}

// wasFetchedFromCopy reports whether a session of the audience was fetched from the copy of a node that matches. The
// node must have had the message, and its trouble must have begun before the first delivery was settled.
func (k *checker) wasFetchedFromCopy(d duplicate, match func(node string) bool) bool {
	// One connection gets both copies if they came from a queue and a spool, or if a former node was fetched in between.
	isFetching := func(p placement) bool { return p.SeenBy == d.second.Node && len(p.Sources) > 0 }
	hasFetched := d.second.At > d.first.Completed && k.hasPlacement(d.second.by.ID, d.first.At, d.second.At, isFetching)
	if d.first.by == d.second.by && d.first.Connection == d.second.Connection && !hasFetched && !k.wasInTransitAtTrouble(d.delivery) {
		return false
	}
	from, settled := d.First().At, findSettled(d.first)
	return slices.ContainsFunc(d.to, func(s *record.Subscriber) bool {
		return slices.ContainsFunc(k.listHosts(&s.Client, from, d.second.At, listOrigins(d.Message)...), func(node string) bool {
			isCopied := func(p placement) bool { return p.At >= from && slices.Contains(p.Copied, node) }
			return k.hasPlacement(s.ID, from, d.second.At, isCopied) && match(node) &&
				(k.isImpaired(node, from, settled) || k.wasStopped(node, from, settled) ||
					k.hasOutage(record.NoCopy, node, from, settled) && k.hasSuffered(record.Removed, node, from, d.second.At))
		})
	})
}

// wasInTransitAtTrouble reports whether a trouble of one of its carriers began while a message was being accepted.
func (k *checker) wasInTransitAtTrouble(d delivery) bool {
	from := d.First().At
	return k.hasTrouble(from, d.Acknowledged, func(t trouble) bool { return t.From >= from-transit && k.hasCarrier(d, t.From, t.touches) })
}

// hadSecondVersion reports whether the message has entered two queues, one of them on the node that has repeated it.
func (k *checker) hadSecondVersion(d duplicate) bool {
	var nodes []string
	for _, e := range k.listEntries(d.delivery, d.second.At) {
		nodes = append(nodes, e.Node)
	}
	for _, m := range k.Merges {
		if m.Payload == d.Payload && (m.Client == d.first.by.ID || m.Client == d.second.by.ID) && !m.IsWaiting && m.At <= d.second.At {
			nodes = append(nodes, m.Node)
		}
	}
	return len(nodes) > 1 && slices.Contains(nodes, d.second.Node)
}

func (k *checker) wasDeliveredOnBothSides(d duplicate) bool {
	hasMoved := d.first.Node != d.second.Node || len(k.listHosts(&d.first.by.Client, d.first.At, min(d.first.Completed, d.second.At))) > 1
	return hasMoved && k.hadSecondVersion(d) && (k.servesAlone() || k.Nodes == 2) &&
		k.wasFetchedFromCopy(d, func(node string) bool { return k.wasAlone(node, d.first.At, d.second.At) })
}

// wasUnansweredInFault reports whether the message was refused, or reached its queue only when it was resent.
func (k *checker) wasUnansweredInFault(s swap) bool {
	from, to := s.First().At, s.copies[0].At
	return s.QoS > 0 && (s.Acknowledged == record.Never || s.Last().At >= s.later.First().At && len(s.Attempts) > 1) && k.wasQueuedLate(s) &&
		(k.hasSmallBuffers() || k.hasCarrier(s.delivery, to, func(n string) bool { return k.isImpaired(n, from, to) }))
}

// wasResetAnnounced requires that the cluster decided on a reset of this session, because it missed former nodes.
func (k *checker) wasResetAnnounced(r reset) bool {
	var since record.Time // the last connection that found the session
	for _, c := range r.client.Connections {
		if c.Accepted < r.From && !c.Reset {
			since = c.From
		}
	}
	return k.hasPlacement(r.client.ID, since, r.Accepted, func(p placement) bool {
		isApart := func(n string) bool { return k.skipsSources() || k.areApart(n, p.Owner, p.At-transit, p.At) }
		return p.Forgotten != 0 && slices.ContainsFunc(p.Sources, isApart)
	})
}

func (k *checker) hasClockDecided(from, to record.Time) bool {
	return k.servesAlone() && slices.ContainsFunc(k.Faults, func(f record.Fault) bool { return f.Has(record.ClockStep) && f.From < to }) &&
		slices.ContainsFunc(k.Outages, func(o record.Outage) bool { return o.Lack == record.NoQuorum && o.Overlaps(from, to) })
}

func (k *checker) wasRetainedLate(v staleValue) bool {
	m := v.value
	return m != nil && (m.Acknowledged == record.Never || len(m.Attempts) > 1) &&
		(k.hasSmallBuffers() || k.isImpaired(m.First().Node, m.First().At, v.last.Acknowledged))
}

func (k *checker) wasWillDropped(w willFault) bool {
	return w.kind == record.KindWillLost && k.wasDroppedAtLimit(delivery{Message: &record.Message{Payload: w.Will}, to: k.listWatchers()})
}

func (k *checker) wasWillInDoubt(w willFault) bool {
	if w.kind == record.KindWillTwice {
		first := w.copies[0]
		return k.isImpaired(w.Node, min(w.Ended, first.At), first.At+WillMargin) || k.isImpaired(first.Node, min(w.Ended, first.At), findSettled(first))
	}
	return w.kind == record.KindWillUnwanted && !w.isAfterReturn() && k.isImpaired(w.Node, w.Began, w.Ended+WillMargin)
}

func (k *checker) hasReturnedToOtherSide(w willFault) bool {
	return w.isAfterReturn() && k.servesAlone() && slices.ContainsFunc(w.Connections, func(c record.Connection) bool {
		return k.isImpaired(c.Node, w.Ended, w.Returned+w.Delay+WillMargin)
	})
}

func (k *checker) wasWillInLostMetadata(w willFault) bool {
	if w.isAfterReturn() {
		return k.hasLostMetadata(w.Connections[len(w.Connections)-1].Node, w.Returned)
	}
	return w.kind == record.KindWillLost && (k.hasLostMetadata(w.Node, w.Began) || k.hasLostMetadata(w.Node, w.Ended+w.Delay))
}

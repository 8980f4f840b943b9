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
			{allowDestroyed, (*checker).wasLentToLostDisk},
			{allowDestroyed, (*checker).wasRoutedWithoutSession},
		},
		twice: []rule[duplicate]{
			{allowFork, (*checker).wasInFlightAtReset},
			{allowFork, (*checker).wasAcceptedOnBothSides},
			{allowFork, (*checker).wasDeliveredOnBothSides},
			{allowFork, (*checker).wasDeliveredUnnoticed},
			{allowFork, func(k *checker, d duplicate) bool { return k.wasLentOnBothSides(d) && k.hadSecondVersion(d) }},
			{allowFork, (*checker).wasLentFromCopy},
			{allowFork, (*checker).wasLentBeforeRemoval},
			{allowDestroyed, (*checker).wasProgressLost},
		},
		order: []rule[swap]{
			{allowUnanswered, (*checker).wasUnansweredInFault},
			{allowLimit, func(k *checker, s swap) bool { return k.wasDroppedAtLimit(s.delivery) }},
			{allowUnreachable, (*checker).wasHeldOnOrigin},
			{allowUnreachable, (*checker).wasOnOtherSide},
			{allowUnreachable, (*checker).wasOpenOnOtherSide},
			{allowUnreachable, (*checker).wasHeldInPartition},
			{allowUnreachable, (*checker).wasResentPastDeadNode},
			{allowUnreachable, func(k *checker, s swap) bool {
				return k.haveParted(s) && (k.wasHeldOnSource(s) || k.wasReleasedByMerge(s) || k.hasWaitedForSource(s))
			}},
		},
		late: []rule[delay]{
			{allowUnreachable, (*checker).wasLentAcrossFault},
			{allowUnreachable, (*checker).hasWaitedForHolder},
			{allowUnreachable, func(k *checker, d delay) bool { return k.wasDoubted(d.delivery, d.due-Patience, d.due) }},
			{allowUnreachable, func(k *checker, d delay) bool {
				return k.hasCarrier(d.delivery, d.due, func(n string) bool { return k.isHoldingBack(n, d.First().At, d.due-Patience, d.due) })
			}},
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
			{allowFork, (*checker).wasCountedOnlyInCopy},
			{allowFork, func(k *checker, b imbalance) bool {
				return b.isWithin(func(d delivery) bool {
					return k.wasQueuedWithoutSource(d) || k.wasResumedWithoutSource(d) || k.wasWithCleanMemberInFault(d)
				})
			}},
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
				isApart := func(origin string) bool {
					return k.areApart(origin, c.Node, from, to) ||
						k.IsSet("allow_publish_during_netsplit", "on") && k.isCutFromLeader(origin, c.Subscribed, c.Subscribed) && k.isCutFromLeader(origin, to, to)
				}
				// The leader ends the clean sessions of a node that it cannot reach.
				return c.Overlaps(from, to) && (k.isCutFromLeader(c.Node, from, to) || slices.ContainsFunc(listOrigins(d.Message), isApart))
			}
			e := entries[len(entries)-1]
			until := k.addWork(s, e.At, transit)
			if e.Client != s.ID || e.Node != c.Node || c.From > e.At {
				return false
			}
			if e.At > d.Acknowledged+transit && k.areApart(d.Last().Node, c.Node, d.Last().At, e.At) && k.hasDrop(d.Payload, s.ID, "session_ended") {
				return true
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
			entries := k.listEntries(d, t.From)
			if len(entries) > 0 && !d.to.isGroup() && !k.mayBeUnstored(entries[0]) {
				// It has left its publisher's node.
				carriers = append(k.listHosts(&s.Client, entries[0].At, t.From, entries[0].Node), entries[0].Node)
			}
			return slices.ContainsFunc(carriers, func(n string) bool { return t.losesDisk(n) || k.hasLostCopy(t, n, s.ID) }) &&
				k.findDue(k.sinceLastMerge(d, s, t), s, transit) > t.From
		})
	})
}

// sinceLastMerge returns a delivery as if it had been acknowledged when a merge brought it to the disk that a trouble destroys.
func (k *checker) sinceLastMerge(d delivery, s *record.Subscriber, t trouble) delivery {
	d.Message = new(*d.Message)
	for _, m := range k.Merges {
		if m.Payload == d.Payload && m.Client == s.ID && !m.IsWaiting && m.At < t.From && t.losesDisk(m.Node) {
			d.Acknowledged = max(d.Acknowledged, m.At)
		}
	}
	return d
}

// wasLentToLostDisk reports whether the node of a member failed with a job that had no copy, and lost its disk without serving in between.
func (k *checker) wasLentToLostDisk(d delivery) bool {
	loans := k.loans[d.Payload]
	if len(loans) == 0 {
		return false
	}
	l := loans[len(loans)-1]
	return k.hasOutage(record.NoCopy, l.Node, l.At, l.At) && k.hasTrouble(l.At, l.At+transit, func(crash trouble) bool {
		return isCrash(crash.Fault) && crash.hits(l.Node) &&
			k.hasTrouble(l.At, crash.repaired+transit, func(t trouble) bool { return t.losesDisk(l.Node) })
	})
}

// hasLostCopy reports whether a further node was removed before the queue of a client had been fetched from the copy of a lost disk.
func (k *checker) hasLostCopy(first trouble, node, client string) bool {
	return first.Has(record.DiskLost) && first.hits(node) && k.hasTrouble(first.From, record.Never, func(t trouble) bool {
		return t.From > first.From && t.Has(record.Removed, record.Wiped) &&
			!k.hasPlacement(client, first.From, t.From, func(p placement) bool { return slices.Contains(p.Copied, node) })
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

// mayBeUnstored reports whether the disk or the node has failed before an entry was synced.
func (k *checker) mayBeUnstored(e entry) bool {
	return k.hasSuffered(record.BadDisk, e.Node, e.At, e.At) || k.hasTrouble(e.At, e.At+transit/10, func(t trouble) bool {
		return (isCrash(t.Fault) || t.Has(record.DiskLost)) && t.hits(e.Node) && t.From > e.At-transit/100
	})
}

func (k *checker) wasRoutedWithoutSession(d delivery) bool {
	return k.hasMissedJoin(d.Last().Node, d.to[0].ID, d.Last().At)
}

// wasUnansweredInFault reports whether the message was refused, or reached its queue only when it was resent.
func (k *checker) wasUnansweredInFault(s swap) bool {
	from, to := s.First().At, s.copies[0].At
	isOpen := s.Acknowledged == record.Never || s.Last().At >= s.later.First().At && len(s.Attempts) > 1
	isAbandoned := s.Acknowledged == record.Never && s.Last().Node != s.later.First().Node
	return s.QoS > 0 && (isAbandoned || isOpen && k.wasQueuedLate(s)) &&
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
		isApart := func(n string) bool {
			return k.skipsSources() || k.areApart(n, p.Owner, p.At-transit, p.At) || k.hasSuffered(record.Removed, n, 0, p.At)
		}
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
		isInDoubt := func(node string, known record.Time) bool {
			known = max(known, k.findQuorumBack(node, min(w.Ended, first.At), first.At)+transit) // the record is proposed only then
			for _, t := range k.troubles {                                                       // the failed disk of a watcher delays that delivery, and the record of the publication
				isOnPath := t.hits(node) || slices.ContainsFunc(k.listWatchers(), func(s *record.Subscriber) bool {
					return slices.ContainsFunc(k.listHosts(&s.Client, w.Ended, first.At, node), t.hits)
				})
				if t.Has(record.BadDisk) && t.Overlaps(first.At, first.At) && isOnPath {
					known = max(known, t.To)
				}
			}
			return k.isImpaired(node, min(w.Ended, first.At), max(known, k.findMajorityBack(first.At)))
		}
		return isInDoubt(w.Node, first.At+WillMargin) || isInDoubt(first.Node, k.findSettled(first))
	}
	known := max(w.Ended+WillMargin, k.findQuorumBack(w.Node, w.Ended, w.Ended))
	return w.kind == record.KindWillUnwanted && !w.isAfterReturn() && k.isImpaired(w.Node, w.Began, known)
}

// findQuorumBack returns the end of the outages of a node's quorum during an interval, or 0. Until then only the node itself knows
// what it has done. In a pair, the leader commits nothing while the other node cannot write.
func (k *checker) findQuorumBack(node string, from, to record.Time) (back record.Time) {
	for _, o := range k.Outages {
		if (o.Lack == record.NoQuorum && o.Node == node || o.Lack == record.NoDisk && o.Node != node && k.Nodes == 2) && o.Overlaps(from, to) {
			back = max(back, o.To)
		}
	}
	return back
}

// findMajorityBack returns the time at which the first node returns, if no majority is running at some time, and otherwise 0. A node
// can take long to notice that, so it need not have reported an outage.
func (k *checker) findMajorityBack(at record.Time) record.Time {
	down, back := map[string]bool{}, record.Never
	for _, t := range k.troubles {
		if t.Has(record.Down) && t.From <= at && at < t.repaired {
			for _, n := range t.Nodes {
				down[n], back = true, min(back, t.repaired)
			}
		}
	}
	if 2*len(down) < k.Nodes {
		return 0
	}
	return back
}

func (k *checker) hasReturnedToOtherSide(w willFault) bool {
	return w.isAfterReturn() && k.servesAlone() && slices.ContainsFunc(w.Connections, func(c record.Connection) bool {
		return k.isImpaired(c.Node, w.Ended, w.Returned+w.Delay+WillMargin)
	})
}

func (k *checker) wasWillInLostMetadata(w willFault) bool {
	if w.kind == record.KindWillTwice {
		return k.hasTrouble(w.copies[0].At, w.copies[1].At, func(t trouble) bool { return k.hasSurvivorMissed(t, w.copies[0].At) })
	}
	if w.isAfterReturn() {
		return k.hasLostMetadata(w.Connections[len(w.Connections)-1].Node, w.Returned)
	}
	return w.kind == record.KindWillLost && (k.hasLostMetadata(w.Node, w.Began) || k.hasLostMetadata(w.Node, w.Ended+w.Delay))
}

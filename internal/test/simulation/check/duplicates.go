package check

import (
	"slices"

	"github.com/mqadmin/mqadmin/internal/test/simulation/record"
)

// This file finds out why a message has arrived twice.

func (k *checker) wasInFlightAtReset(d duplicate) bool {
	settled := k.findSettled(d.first)
	if k.isImpaired(d.first.Node, d.first.At, min(settled, d.first.Completed+transit)) { // later connections may have been to the other side
		settled = record.Never
	}
	return d.first.by == d.second.by && hasReset(&d.first.by.Client, d.first.At, min(d.second.At, settled))
}

func (d duplicate) isOnOneConnection() bool {
	return d.first.by == d.second.by && d.first.Connection == d.second.Connection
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
	from, settled, loans := d.First().At, k.findSettled(d.first), k.listLoans(d.delivery, d.second.At)
	isUncopied := func(n string) bool {
		return k.isImpaired(n, from, settled) || k.hasOutage(record.NoCopy, n, from, settled)
	}
	return k.hadSecondVersion(d) && k.hasTrouble(from, d.second.At, func(t trouble) bool {
		if t.Has(record.Wiped) { // the metadata had the record of the copy that has lent the job, or that alone had the PUBLISH
			return k.wasLentAcrossWipe(d, t) || k.wasPassedOnBeforeWipe(d, t) || d.wasResent(func(before, again record.Attempt) bool {
				return before.At < t.From && again.At > t.From && isUncopied(before.Node)
			})
		}
		if !t.Has(record.Removed) || from >= t.From+transit {
			return false
		}
		if !d.isOnOneConnection() && slices.ContainsFunc(t.Nodes, func(n string) bool { return k.heldOnlyRecord(n, d.first, t.From) }) {
			return true
		}
		isLost := func(n string) bool {
			return t.hits(n) && (!slices.Contains(t.Copied, n) || k.hasOutage(record.NoCopy, n, d.first.At, d.first.At) && k.hasOutage(record.NoCopy, n, t.From-transit, t.From))
		}
		isKept := func(p placement) bool {
			return slices.Contains(p.Sources, d.first.Node) || slices.ContainsFunc(p.Sources, isLost)
		}
		isRepeated := !d.isOnOneConnection() && d.first.At < t.From+transit && k.hasPlacement(d.first.by.ID, t.From, d.second.At, isKept)
		hasOldOutbox := isLost(d.First().Node) && isUncopied(d.First().Node) // the outdated copy of the publisher's node offers it again
		isLastCopy := func(n string) bool {
			return isLost(n) && (isUncopied(n) || hasOldOutbox)
		}
		return isRepeated && slices.ContainsFunc(append(k.listHosts(&d.first.by.Client, t.From, t.From, t.Nodes...), d.first.Node), isLastCopy) || len(loans) > 1 && slices.ContainsFunc(loans, func(l record.Loan) bool {
			return l.At <= d.first.At && isLost(l.Lender) && (isUncopied(l.Lender) || k.hasSuffered(record.Down, d.First().Node, from, l.At))
		}) ||
			d.wasResent(func(before, again record.Attempt) bool { return isLost(before.Node) && again.At > t.From })
	})
}

// heldOnlyRecord reports whether a node has owned a session during or after a delivery, and had no current copy from then on.
func (k *checker) heldOnlyRecord(node string, a arrival, until record.Time) bool {
	return a.At < until && k.hasPlacement(a.by.ID, a.At, until, func(p placement) bool {
		return p.Owner == node && p.SeenBy == node && slices.ContainsFunc(k.Outages, func(o record.Outage) bool {
			return o.Lack == record.NoCopy && o.Node == node && o.Contains(max(p.At, a.At)) && o.To >= until-transit/10
		})
	})
}

// wasLentAcrossWipe reports whether a job was lent from a copy, or to a member that was then fetched from a copy, and again after a wipe.
func (k *checker) wasLentAcrossWipe(d duplicate, wipe trouble) bool {
	loans := k.listLoans(d.delivery, d.second.At)
	if len(loans) < 2 || loans[0].At >= wipe.repaired || loans[1].At <= wipe.From {
		return false
	}
	l := loans[0]
	return l.Lender != d.First().Node || k.hasPlacement(l.Client, l.At, wipe.repaired, func(p placement) bool { return slices.Contains(p.Copied, l.Node) })
}

// wasPassedOnBeforeWipe reports whether a job was waiting when its node stopped for a wipe, and a cut kept that node from learning
// whether another one had taken it. After the wipe the node does not know the other one, and takes the job back.
func (k *checker) wasPassedOnBeforeWipe(d duplicate, wipe trouble) bool {
	loans := k.listLoans(d.delivery, d.second.At)
	return len(loans) > 1 && d.First().At < wipe.From && loans[0].At > wipe.From &&
		k.hasSuffered(record.Cut, d.First().Node, wipe.From, wipe.From+transit)
}

func (k *checker) wasAcceptedOnBothSides(d duplicate) bool {
	return d.wasResent(func(before, again record.Attempt) bool {
		isApart := k.areApart(before.Node, again.Node, again.At-transit, again.At) && k.mayForgo(before, again) &&
			(k.wasAlone(before.Node, before.At, d.second.At) || k.haveOwnViews(before, again))
		hasMoved := len(k.listHosts(&d.from.Client, before.At, again.At, again.Node)) > 1
		if hasMoved && k.hasClockDecided(before.At, before.At) { // the merge has kept the packet identifiers of the wrong connection
			return true
		}
		if !hasMoved {
			return k.hasReturnedAlone(d, before, again) || k.hasLeftTailInCopy(d, before, again)
		}
		return k.hadSecondVersion(d) &&
			(isApart || k.hasReturnedAfterRemoval(before, d.second.At) || k.lacksNodeAndCopy(d.from.ID, before, again) ||
				k.hasKeptTail(before, d.second.At))
	})
}

// mayForgo reports whether a resent PUBLISH need not wait for its former node. It must if the netsplit settings are off and a current copy
// exists on a working node.
func (k *checker) mayForgo(before, again record.Attempt) bool {
	from, to := before.At, again.At+Patience
	return k.servesAlone() || k.Nodes == 2 || k.IsSet("message_store.copies", "1") || k.hasOutage(record.NoCopy, before.Node, from, to) ||
		k.hasHolder(before.Node, from, to, func(holder string) bool {
			return !k.isRunning(holder, from, to) || k.hasOutage(record.NoQuorum, holder, from, to)
		})
}

// hasReturnedAlone reports whether a node has crashed during a PUBLISH, and has accepted it again before it could reach its copy, from which
// the message was delivered meanwhile.
func (k *checker) hasReturnedAlone(d duplicate, before, again record.Attempt) bool {
	crash := findCrash(k.Run, before.Node, before.At)
	return (k.servesAlone() || k.Nodes == 2) && k.hadSecondVersion(d) && crash < again.At && len(k.listEntries(d.delivery, crash)) == 0 &&
		d.first.At < again.At && k.hasOutage(record.NoCopy, again.Node, again.At, again.At) &&
		k.hasFurtherTrouble(before.Node, again.At, again.At)
}

// hasLeftTailInCopy reports whether a PUBLISH has reached only the copy, because the disk of its node failed. That node then started
// alone, and accepted it again.
func (k *checker) hasLeftTailInCopy(d duplicate, before, again record.Attempt) bool {
	return k.servesAlone() && k.hadSecondVersion(d) && k.hasSuffered(record.BadDisk, before.Node, before.At, before.At+transit) &&
		!k.isRunning(before.Node, before.At, again.At) && k.hasOutage(record.NoCopy, again.Node, again.At, again.At) &&
		(k.hasOutage(record.NoQuorum, again.Node, again.At, again.At) ||
			k.hasHolder(again.Node, before.At, before.At, func(holder string) bool { return !k.isRunning(holder, again.At, again.At) }))
}

// hasReturnedAfterRemoval reports whether a node has failed during a PUBLISH, was removed, and came back with its disk. Its copy is gone by
// then, so it cannot tell whether it has acknowledged that PUBLISH alone.
func (k *checker) hasReturnedAfterRemoval(a record.Attempt, until record.Time) bool {
	return k.hasSuffered(record.Down, a.Node, a.At, a.At+transit) && k.hasRejoinedWithDisk(a.Node, a.At, until)
}

// hasRejoinedWithDisk reports whether a node was removed, and came back with its disk.
func (k *checker) hasRejoinedWithDisk(node string, from, until record.Time) bool {
	return k.hasTrouble(from, until, func(t trouble) bool {
		return t.Has(record.Removed) && !t.Has(record.DiskLost) && t.hits(node) && t.repaired < until+2*transit
	})
}

// lacksNodeAndCopy reports whether a publisher was served without its former node, and more than the failure of that node was the reason.
func (k *checker) lacksNodeAndCopy(publisher string, before, again record.Attempt) bool {
	from, to := again.At-transit, again.At
	return k.mayForgo(before, again) && k.lacksSource(publisher, again.Node, from, to) &&
		(k.isHolderStopped(before.Node, to) || k.hasFurtherTrouble(before.Node, from, to))
}

// hasKeptTail reports whether a node has crashed during a PUBLISH, and has started alone while its holder was away.
func (k *checker) hasKeptTail(a record.Attempt, until record.Time) bool {
	return k.servesAlone() && k.hasTrouble(a.At, a.At+transit, func(t trouble) bool {
		return isCrash(t.Fault) && t.hits(a.Node) && t.From >= a.At && t.repaired < until+transit &&
			k.hasOutage(record.NoCopy, a.Node, t.repaired, t.repaired+transit) &&
			(k.isHolderStopped(a.Node, t.repaired) || k.hasFurtherTrouble(a.Node, t.repaired, t.repaired))
	})
}

// isHolderStopped reports whether the holder of a node's copy was stopped at some time.
func (k *checker) isHolderStopped(node string, at record.Time) bool {
	return k.hasHolder(node, at, at, func(holder string) bool { return k.wasStopped(holder, at, at) })
}

// hasFurtherTrouble reports whether there was a trouble other than that one node being down.
func (k *checker) hasFurtherTrouble(node string, from, to record.Time) bool {
	return k.hasTrouble(from, to, func(t trouble) bool { return !t.Has(record.Down) || !slices.Equal(t.Nodes, []string{node}) })
}

// haveOwnViews reports whether one of two nodes has accepted a publisher without a quorum, so that the other could not know its owner.
// A node that has failed does not need to know, because its copy answers instead.
func (k *checker) haveOwnViews(before, again record.Attempt) bool {
	return k.servesAlone() && (k.hasOutage(record.NoQuorum, before.Node, before.At, before.At) ||
		k.hasOutage(record.NoQuorum, again.Node, again.At-transit, again.At) && k.isRunning(before.Node, before.At, again.At))
}

// wasFetchedFromCopy reports whether a session of the audience was fetched from the copy of a node that matches. The
// node must have had the message, and its trouble must have begun before the first delivery was settled.
func (k *checker) wasFetchedFromCopy(d duplicate, match func(node string) bool) bool {
	// One connection gets both copies if they came from a queue and a spool, or if a former node was fetched in between.
	isFetching := func(p placement) bool { return p.SeenBy == d.second.Node && len(p.Sources) > 0 }
	hasFetched := d.second.At > d.first.Completed && k.hasPlacement(d.second.by.ID, d.first.At, d.second.At, isFetching)
	if d.isOnOneConnection() && !hasFetched && !k.wasInTransitAtTrouble(d.delivery) {
		return false
	}
	from, settled := d.First().At, k.findSettled(d.first)
	return slices.ContainsFunc(d.to, func(s *record.Subscriber) bool {
		return slices.ContainsFunc(k.listHosts(&s.Client, from, d.second.At, listOrigins(d.Message)...), func(node string) bool {
			isCopied := func(p placement) bool { return p.At >= from && slices.Contains(p.Copied, node) }
			return k.hasPlacement(s.ID, from, d.second.At+transit, isCopied) && match(node) &&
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

// wasDeliveredUnnoticed reports whether a node without a quorum has delivered the message, and a further trouble kept the node of the
// second delivery from learning that.
func (k *checker) wasDeliveredUnnoticed(d duplicate) bool {
	first, second := d.first.Node, d.second.Node
	return first != second && k.servesAlone() && k.hadSecondVersion(d) && k.hasOutage(record.NoQuorum, first, d.first.At, d.first.At) &&
		k.hasTrouble(d.second.by.Connections[d.second.Connection].From, d.second.At, func(t trouble) bool {
			return t.Has(record.MetadataLost) || t.separates(first, second) && t.touches(first)
		})
}

package check

import (
	"slices"
	"time"

	"github.com/mqadmin/mqadmin/internal/test/simulation/record"
)

// duplicate is a further copy of a message, with the copy before it.
type duplicate struct {
	delivery
	first, second arrival
}

// listDuplicates returns the further copies of a message, except those for which a worker has asked.
func (d delivery) listDuplicates() (all []duplicate) {
	for i := 1; i < len(d.copies); i++ {
		if !d.copies[i-1].HasFailed {
			all = append(all, duplicate{d, d.copies[i-1], d.copies[i]})
		}
	}
	return all
}

// checkDuplicates requires an excuse for each further copy. QoS 0 is never sent again, but a declared group
// stores it as a job, and the record of its dispatch can be destroyed.
func (k *checker) checkDuplicates(d delivery) {
	if !d.isAtMostOnce() {
		return
	}
	for _, again := range d.listDuplicates() {
		if k.isForNewSession(again) {
			continue
		}
		f := d.describe(record.KindTwice, "%v got %s again at %.3f", d.to, d.Payload, again.second.At.Seconds())
		if d.QoS == 2 || len(k.listDispatches(d, again.second.At)) > 1 {
			k.judge(findExcuses(k, again, k.rules.twice), f)
		} else {
			k.judge(nil, f)
		}
	}
}

// isForNewSession reports whether a QoS 0 message was still on its way to a node when the client began another clean session there.
// Each of the two sessions has then got it once.
func (k *checker) isForNewSession(d duplicate) bool {
	if d.QoS > 0 || d.to.isGroup() || d.second.by.Durable || d.first.Node == d.second.Node {
		return false
	}
	return slices.ContainsFunc(k.listSteps(d.delivery, d.second.At, queued), func(s step) bool { return s.node == d.second.Node })
}

// hasRepeatedStep reports whether a node has repeated an earlier step, and the two steps match. That needs two versions of the
// message, so it must have entered two queues.
func (k *checker) hasRepeatedStep(d duplicate, match func(first, again step) bool) bool {
	if len(k.listSteps(d.delivery, d.second.At, queued)) < 2 {
		return false
	}
	steps := append(k.listSteps(d.delivery, d.second.At), d.first.asStep(), d.second.asStep())
	records := slices.Concat(k.listRecords(&d.from.Client, accepted, d.First().At), k.listRecords(&d.first.by.Client, sent, d.first.Completed))
	for _, r := range listFates(k.Returns, d.delivery) {
		if r.At <= d.second.At {
			steps = append(steps, step{action: returned, at: r.At, node: r.Node, client: r.Client})
			records = append(records, k.listReturnRecords(d.to.find(r.Client), r.At)...)
		}
	}
	return slices.ContainsFunc(slices.Concat(steps, records), func(first step) bool {
		return slices.ContainsFunc(steps, func(again step) bool { return again.repeats(first) && match(first, again) })
	})
}

func (a arrival) asStep() step { return step{action: sent, at: a.At, node: a.Node, client: a.by.ID} }

// listRecords returns a step for each node that has owned a session since an action, because the session takes the record of it along.
func (k *checker) listRecords(c *record.Client, a action, since record.Time) (steps []step) {
	for _, p := range k.placements[c.ID] {
		if p.Owner == p.SeenBy && p.To >= since {
			steps = append(steps, step{action: a, at: max(p.At, since), node: p.Owner})
		}
	}
	return slices.CompactFunc(steps, func(a, b step) bool { return a.node == b.node })
}

// listReturnRecords is listRecords for a job that has returned from a member. Only the queue of that member can refuse a further offer of it.
func (k *checker) listReturnRecords(member *record.Subscriber, since record.Time) []step {
	if !member.Durable {
		return nil
	}
	steps := k.listRecords(&member.Client, returned, since)
	for i := range steps {
		steps[i].client = member.ID
	}
	return steps
}

// repeats reports whether a step repeats the action of an earlier step. Queueing a message again counts only if the message has been
// sent, or has returned from that client to its group.
func (s step) repeats(first step) bool {
	if s.at <= first.at {
		return false
	}
	if s.action == queued {
		return first.action == sent || first.action == returned && s.client == first.client
	}
	if s.action == returned { // the second version exists from then on, however late it is dispatched
		return s.client == first.client && (first.action == sent || first.action == returned)
	}
	return s.action == first.action && s.action != withheld
}

// isHidden reports whether a step was only on the disk of its node, and that was out of reach when another node repeated it.
func (k *checker) isHidden(first, again step) bool {
	// A node notices the loss of its copy only after a timeout, so a step that is repeated at once is also judged a little later.
	isOnOneDisk := k.hasOnlyCopy(first.node, first.at, again.at) || k.hasOnlyCopy(first.node, first.at, max(first.at+transit, again.at))
	return isOnOneDisk && k.isOutOfReach(first.node, again.node, again.at, again.at)
}

// isBeyondCut reports whether a node without a majority has repeated a step while both disks with its record were out of reach. It cannot
// ask for the copy either if the cut hides that the publisher has been on that node.
func (k *checker) isBeyondCut(d duplicate, first, again step) bool {
	isInReach := func(node string) bool { return !k.isOutOfReach(node, again.node, again.at, again.at) }
	isUnknown := first.action == accepted && k.hasMissedStay(&d.from.Client, first.node, again)
	hasCopyInReach := k.hasHolder(first.node, again.at, again.at, isInReach) && !isUnknown
	return k.hasOutage(record.NoQuorum, again.node, again.at, again.at) && !isInReach(first.node) && !hasCopyInReach
}

// hasMissedStay reports whether the node of a step had registered a client without knowing of its stay on another node.
func (k *checker) hasMissedStay(c *record.Client, node string, s step) bool {
	return slices.ContainsFunc(k.placements[c.ID], func(p placement) bool {
		isOwn := p.SeenBy == s.node && p.Owner == s.node && p.Contains(s.at)
		return isOwn && !slices.Contains(p.Sources, node)
	})
}

// wasProgressDestroyed reports whether a node was removed with the only record of a step, which another node has then repeated.
func (k *checker) wasProgressDestroyed(d duplicate) bool {
	return k.hasRepeatedStep(d, func(first, again step) bool {
		return k.hasTrouble(first.at, again.at, func(t trouble) bool {
			isRemoved := t.Has(record.Removed) && t.hits(first.node) && first.at < t.repaired
			isGone := k.hasOnlyCopy(first.node, first.at, max(t.From, first.at)) || k.hasHolder(first.node, t.From, t.From, t.hits)
			isOtherDisk := again.node != first.node || t.Has(record.DiskLost) // a replacement has the same name
			return isRemoved && isGone && isOtherDisk && !t.Has(record.Wiped)
		})
	})
}

// wasRepeatedAfterRelease reports whether an operator has let a node continue without another one, which had handled the message.
func (k *checker) wasRepeatedAfterRelease(d duplicate) bool {
	return k.wasReleased(k.findSeparation(d.First().At, d.second.At)) && (k.wasHandledOnBothSides(d) || k.wasAcceptedAgain(d))
}

// wasReleased reports whether an operator has removed a node during a separation, or has set a time for it that has passed.
func (k *checker) wasReleased(apart record.Interval) bool {
	limit, err := time.ParseDuration(k.Settings["message_store.reassign_after"])
	return err == nil && apart.To-apart.From >= limit ||
		k.hasTrouble(apart.From, apart.To, func(t trouble) bool { return t.Has(record.Removed) })
}

// findSeparation extends an interval to the beginning of the troubles that it overlaps, because a takeover can precede the message.
func (k *checker) findSeparation(from, to record.Time) record.Interval {
	for _, t := range k.troubles {
		if t.From < from && t.To >= from {
			return k.findSeparation(t.From, to)
		}
	}
	return record.Interval{From: from, To: to}
}

// wasHandledOnBothSides reports whether nodes that may work without a majority have both handled the message, without contact.
func (k *checker) wasHandledOnBothSides(d duplicate) bool {
	isApart := func(first, again step) bool { return k.isHidden(first, again) || k.isBeyondCut(d, first, again) }
	return d.QoS == 2 && k.maySplit() && k.hasRepeatedStep(d, isApart)
}

// wasAcceptedAgain reports whether a node has accepted a resent PUBLISH, although it could not learn the outcome of the earlier
// attempt from that node or from a copy that is known to be complete.
func (k *checker) wasAcceptedAgain(d duplicate) bool {
	return k.hasRepeatedStep(d, func(first, again step) bool {
		if first.action != accepted {
			return false
		}
		isDisturbed := func(holder string) bool {
			return k.hasSuffered(record.Down, holder, first.at, again.at) || k.isOutOfReach(holder, again.node, again.at, again.at+Patience)
		}
		lacksCopy := k.hasOnlyCopy(first.node, first.at, again.at+Patience) || k.hasHolder(first.node, first.at, again.at, isDisturbed)
		return lacksCopy && k.isOutOfReach(first.node, again.node, again.at, again.at)
	})
}

// wasInFlightAtReset reports whether the client was told to forget an exchange whose end its node may not have recorded.
func (k *checker) wasInFlightAtReset(d duplicate) bool {
	end := k.findEnd(d.first)
	if k.isImpaired(d.first.Node, d.first.At, min(end, d.first.Completed+transit)) { // later connections may have been to the other side
		end = record.Never
	}
	return d.QoS == 2 && d.first.by == d.second.by && k.hasReset(&d.first.by.Client, d.first.At, min(d.second.At, end))
}

package simulation_test

import (
	"slices"
	"strings"
	"time"

	"github.com/mqadmin/mqadmin/internal/test/simulation"
)

// An allowance is an exception from the promises, which the checker counts instead of failing. Each one
// must be stated to users in docs/reliability.md.
type allowance string

const (
	allowLimit          allowance = "dropped at a configured limit, and counted in losses"
	allowLostDisk       allowance = "stored only on a disk that was lost"
	allowUnknownSession allowance = "a node without a majority did not know a session that had joined the cluster during the netsplit"
	allowCleanSession   allowance = "lost for a clean session during a fault"
	allowCleanMember    allowance = "lost with a clean member of a group on the publisher's node"
	allowPublisherMoved allowance = "QoS 2 twice: the publisher repeated it after its session had moved during a fault"
	allowRefused        allowance = "QoS 2 twice: the message was refused, because a destination could not store it"
	allowNewSession     allowance = "QoS 2 twice: a new clean session got a message that its publisher repeated"
	allowTooOld         allowance = "QoS 2 twice: the session no longer remembered the message (max_remembered_messages)"
	allowWillUnshared   allowance = "a will that was registered without a majority was lost with the metadata of its node"
	allowBothSides      allowance = "QoS 2 twice: the subscriber changed sides during a netsplit, and had been told to forget its messages in flight"
	allowMovedOnBadDisk allowance = "QoS 2 twice: a disk failed, and the session moved while the message was sent again"
	allowOvertaken      allowance = "QoS 2 twice: the publisher moved and repeated a message whose first copy had not reached the group yet"
	allowCopyOutdated   allowance = "QoS 2 twice: the session was fetched from a second copy that may have been outdated"
	allowCopyInFlight   allowance = "QoS 2 twice: the message was in flight to a node when it failed, and the session was fetched from its copy"
	allowRerouted       allowance = "QoS 2 twice: the message was in flight when its node was removed or wiped"
	allowStoredAgain    allowance = "out of order: a disk failed, and the message had to be stored again"
	allowWillWiped      allowance = "a will that was not published yet was deleted with the metadata"
	allowForgotten      allowance = "QoS 2 twice: the subscriber was told to forget its messages in flight"
	allowReset          allowance = "session present = 0 after two former nodes could not be asked"
	allowLatePart       allowance = "out of order: the session moved while a node did not answer in time"
	allowDroppedFirst   allowance = "out of order: the message was dropped at a limit, and then sent again by another node"
	allowRepeatedEarly  allowance = "out of order: the publisher repeated a later QoS 2 message while the subscriber was moving"
	allowTwoPaths       allowance = "out of order: the publisher changed nodes"
	allowRepeated       allowance = "out of order: the publisher repeated a message that had not been acknowledged"
	allowRetainedWiped  allowance = "a retained message was lost with the metadata"
	allowRetainedClock  allowance = "without a majority, the clocks of the nodes decided which retained message is the later one"
	allowWillDisconnect allowance = "a will was published because a fault kept DISCONNECT, or the refusal of CONNECT, from the cluster"
	allowWillRecovered  allowance = "a will was lost or published wrongly, because the metadata had lost a registration"
	allowWillSplit      allowance = "a node that served without a majority published the will of a client that had returned elsewhere"
	allowWillRepeated   allowance = "a will was published twice because its node failed or stopped while publishing it"
)

// allow counts an allowance if its condition holds, and returns the condition.
func (k *checker) allow(a allowance, condition bool) bool {
	if condition {
		k.allowed[a]++
	}
	return condition
}

// isDisturbed reports whether nodes may have been unable to reach each other in time during an interval.
func (k *checker) isDisturbed(from, to time.Time) bool {
	return k.w.plan.isHasty() || !k.w.timeline.isCalm(from, to)
}

func (k *checker) hasLostDisk() bool {
	return k.w.timeline.has(time.Time{}, time.Now(), span.losesDisks)
}

// wasOnLostDisk reports whether the only copy of a message may have been on a disk that was lost: in the
// spool of the publisher's node, or in a queue on a node that the session has been on or may have been moved to.
func (k *checker) wasOnLostDisk(d delivery) bool {
	return k.w.timeline.has(d.Began, time.Now(), func(lost span) bool {
		if !lost.losesDisks() || len(lost.copied) == len(lost.nodes) || d.Began.After(lost.from.Add(time.Second)) {
			return false
		}
		reassigned := k.w.timeline.has(time.Time{}, lost.from.Add(-time.Nanosecond), span.isAction) || k.hasReassigned(time.Time{}, lost.from)
		return reassigned || slices.ContainsFunc(lost.nodes, func(n *simulation.Node) bool {
			return d.from.hasVisited(n, d.KeptAt) || slices.ContainsFunc(d.to, func(s *subscriber) bool { return s.hasVisited(n, lost.to) })
		})
	})
}

// mayHaveMissedJoin reports whether a node may have served without a majority during an interval, and has been cut off
// since the nodes joined after a wipe.
func (k *checker) mayHaveMissedJoin(from, to time.Time) bool {
	return k.w.plan.servesAlone() && k.w.timeline.has(from, to, func(cut span) bool {
		return cut.separates() && slices.ContainsFunc(k.w.timeline.during(time.Time{}, to), func(wipe span) bool {
			return wipe.is(actionWipeAll) && cut.from.Before(wipe.to) && cut.to.After(wipe.to)
		})
	})
}

func (k *checker) excuseLoss(d delivery) bool {
	// A message for a clean session is in memory until the client has it.
	until := d.KeptAt.Add(2 * time.Second)
	hasCleanMember := slices.ContainsFunc(d.to, func(s *subscriber) bool { return !s.Durable })
	publisherNodeFailed := func(s span) bool {
		return slices.ContainsFunc(s.nodes, func(n *simulation.Node) bool { return d.from.hasVisited(n, d.KeptAt) }) && !s.separates()
	}
	return k.allow(allowLostDisk, k.wasOnLostDisk(d)) || k.allow(allowUnknownSession, k.mayHaveMissedJoin(d.Began, d.KeptAt)) ||
		k.allow(allowCleanSession, !d.to[0].Durable && k.isDisturbed(d.Began, until)) ||
		k.allow(allowCleanMember, d.to[0].Durable && hasCleanMember && k.w.timeline.has(d.Began, until.Add(12*time.Second), publisherNodeFailed))
}

// hasPublisherMoved reports whether a message was repeated after its publisher's session had moved during a fault.
func (k *checker) hasPublisherMoved(p *publisher, m *simulation.Sending) bool {
	return m.Repeated && k.isDisturbed(m.Began, m.Again.Add(time.Second)) &&
		(p.hasMoved(k.w.timeline.calmBefore(m.Began), m.Again) || k.hasReassigned(k.w.timeline.calmBefore(m.Began), m.Again))
}

// mayRefuse reports whether a destination may have been unable to store a message during an interval.
func (k *checker) mayRefuse(from, to time.Time) bool {
	isSmall := k.w.plan.settings["cluster_spool_max_bytes"] != "" || k.w.plan.settings["outgoing_clustering_buffer_size"] != ""
	return isSmall || k.w.plan.isSet("message_store.without_copy", "refuse") || k.hasDiskFault(from, to)
}

// dedupTime is how long a session remembers more messages than max_remembered_messages.
const dedupTime = 30 * time.Second

// storeBackoff is the longest pause after which a message store tries its disk again.
const storeBackoff = 16 * time.Second

func (k *checker) hasDiskFault(from, to time.Time) bool {
	if k.w.plan.isHasty() && k.hasLogged("no other node can keep a second copy", from.Add(-storeBackoff), to) { // the holder's link timed out
		return true
	}
	return k.w.timeline.has(from.Add(-storeBackoff), to, func(s span) bool {
		return s.is(faultBadDisk, faultDiskFull) || k.w.plan.isSet("message_store.without_copy", "refuse") // which refuses as a full disk does
	})
}

// wasInFlightAtRemoval reports whether a node lost its identity between two times, and a message that was published at
// the first may have been unanswered then. Its frame goes to the new owner, which lacks the record of the first delivery.
func (k *checker) wasInFlightAtRemoval(published, arrived time.Time) bool {
	return k.w.timeline.has(published, arrived, func(s span) bool { return k.endsIdentity(s) && k.wasUnsettledAt(published, s) })
}

// endsIdentity reports whether the nodes of a span may cease to be members without handing their sessions over. A leave
// does that if its node cannot be reached.
func (k *checker) endsIdentity(s span) bool {
	if s.is(actionLeave) {
		return k.w.plan.isHasty() || k.w.timeline.has(s.from, s.to, func(o span) bool { return !o.isAction() })
	}
	return s.is(actionRemoveDead, actionReplaceDead, actionRecover, actionRecoverEmpty, actionWipeOne, actionWipeAll)
}

// wasUnsettledAt reports whether something that happened at a time may have been incomplete when a span began.
func (k *checker) wasUnsettledAt(at time.Time, s span) bool {
	return at.After(s.from.Add(-willMargin)) || !k.w.timeline.isCalm(at, s.from.Add(-time.Nanosecond))
}

// hasChangedSides reports whether a session with a reset in its past moved during the netsplit in which it got a
// message twice. The sides cannot tell afterwards whether the reset came before the first copy.
func (k *checker) hasChangedSides(s *subscriber, first, last simulation.Received) bool {
	return k.w.plan.isSet("allow_register_during_netsplit", "on") && s.Resets() > 0 &&
		k.isDisturbed(first.At, first.At) && s.hasMoved(k.w.timeline.calmBefore(first.At), last.At)
}

// hasLogged reports whether a node has logged a text between two times.
func (k *checker) hasLogged(text string, from, to time.Time) bool {
	return slices.ContainsFunc(k.w.c.History.Events(), func(e simulation.Event) bool {
		return !e.At.Before(from) && !e.At.After(to) && strings.Contains(e.Text, text)
	})
}

// hasUsedCopy reports whether a stand-in has begun to serve the queues of a node before a time.
func (k *checker) hasUsedCopy(before time.Time) bool {
	return k.hasLogged("serving the queues of an unreachable node", time.Time{}, before)
}

// hasReassigned reports whether the cluster has moved sessions without their clients, because their node was down.
func (k *checker) hasReassigned(from, to time.Time) bool {
	return k.hasLogged("moving sessions of a node that is down", from, to)
}

// mayBeFromOutdatedCopy reports whether a replica that was not exact may have been used between two times: that of a node which
// may go on alone, or that of a removed node, which is used even if it is behind.
func (k *checker) mayBeFromOutdatedCopy(published, arrived time.Time) bool {
	wasBehind := func(s span) bool { return k.endsIdentity(s) && len(s.copied) < len(s.nodes) }
	return k.hasUsedCopy(arrived) && (k.w.plan.mayGoAlone() && k.isDisturbed(published, arrived) || k.w.timeline.has(published, arrived, wasBehind))
}

// wasInFlightAtFailover reports whether the copy of a node was used, and a message may have been on its way to that node when
// a fault began.
func (k *checker) wasInFlightAtFailover(published, last time.Time) bool {
	isNear := func(s span) bool { return s.from.Sub(published).Abs() < time.Second }
	return k.hasUsedCopy(last) && k.w.timeline.has(published, last, isNear)
}

func hasOneCopyPerConnection(copies []simulation.Received) bool {
	return len(slices.CompactFunc(slices.Clone(copies), func(a, b simulation.Received) bool { return a.Connection == b.Connection })) == len(copies)
}

func (k *checker) excuseDuplicate(d delivery) bool {
	first, last := d.copies[0], d.copies[len(d.copies)-1]
	hasMoved := func(s *subscriber) bool { return s.hasMoved(d.Began, last.At) }
	return d.QoS == 2 && (k.allow(allowPublisherMoved, k.hasPublisherMoved(d.from, d.Sending)) ||
		k.allow(allowRefused, (d.Repeated || !d.Kept) && d.from.Version == 5 && k.mayRefuse(d.Began, last.At)) ||
		k.allow(allowNewSession, d.Repeated && !d.to[0].Durable && hasOneCopyPerConnection(d.copies)) ||
		k.allow(allowTooOld, k.w.plan.isSet("max_remembered_messages", "1") && last.At.Sub(d.Began) > dedupTime) ||
		k.allow(allowMovedOnBadDisk, k.hasDiskFault(d.Began, first.At) && slices.ContainsFunc(d.to, hasMoved)) ||
		k.allow(allowOvertaken, len(d.to) > 1 && d.Repeated && d.from.hasMoved(d.Began, d.Again) && d.Again.Before(first.At)) ||
		k.allow(allowBothSides, k.hasChangedSides(d.to[0], first, last)) ||
		k.allow(allowRerouted, k.wasInFlightAtRemoval(d.Began, last.At)) ||
		k.allow(allowCopyOutdated, k.mayBeFromOutdatedCopy(d.Began, last.At)) ||
		k.allow(allowCopyInFlight, k.wasInFlightAtFailover(d.Began, last.At)) ||
		k.allow(allowForgotten, first.Resets != last.Resets || len(d.to) > 1 && k.hasAnnouncedReset()))
}

// excuseUnreleased is asked about a message for which the subscriber has no PUBREL.
func (k *checker) excuseUnreleased(s *subscriber, payload string) bool {
	copies := k.received[s][payload]
	if len(copies) < 2 {
		second, ok := k.findCopyInGroup(s, payload)
		return ok && len(copies) == 1 && k.allow(allowBothSides, k.hasChangedSides(s, copies[0], second))
	}
	first, last := copies[0], copies[len(copies)-1]
	return k.allow(allowRerouted, k.wasInFlightAtRemoval(first.At, last.At)) || k.allow(allowBothSides, k.hasChangedSides(s, first, last)) ||
		k.allow(allowCopyOutdated, k.mayBeFromOutdatedCopy(first.At, last.At))
}

// findCopyInGroup returns a copy of a message that another member of the subscriber's shared group has received.
func (k *checker) findCopyInGroup(s *subscriber, payload string) (simulation.Received, bool) {
	for _, other := range k.w.subs {
		if copies := k.received[other][payload]; other != s && s.group != "" && other.group == s.group && len(copies) > 0 {
			return copies[0], true
		}
	}
	return simulation.Received{}, false
}

// excuseResets is asked about a client that found no session. The brokers leave repeated lines out of their logs, so
// one announcement covers all clients. A session that is really gone shows as lost messages.
func (k *checker) excuseResets() bool {
	return k.allow(allowReset, k.hasAnnouncedReset() && k.isDisturbed(time.Time{}, time.Now())) ||
		k.allow(allowUnknownSession, k.mayHaveMissedJoin(time.Time{}, time.Now()))
}

// hasAnnouncedReset also looks at the metadata, because a node may be killed between deciding a reset and logging it.
func (k *checker) hasAnnouncedReset() bool {
	for s := range k.w.c.Nodes[0].Parts().Meta.Sessions {
		if s.Forgotten != 0 {
			return true
		}
	}
	return slices.ContainsFunc(k.w.c.History.Events(), func(e simulation.Event) bool { return strings.Contains(e.Text, "gets session present = 0") })
}

// excuseDisorder is asked about a message that arrived after one that was published later.
func (k *checker) excuseDisorder(d, later delivery) bool {
	arrived, since := d.copies[0].At, k.w.timeline.calmBefore(d.Began).Add(-time.Second)
	return k.allow(allowRepeated, d.Repeated && !d.Again.Before(later.Began)) ||
		k.allow(allowDroppedFirst, k.countDropped(d.to) > 0 && k.isDisturbed(d.Began, d.KeptAt)) ||
		k.allow(allowRepeatedEarly, later.Repeated && later.QoS == 2 && d.to[0].hasMoved(d.Began.Add(-2*time.Second), later.Again)) ||
		k.allow(allowStoredAgain, k.hasDiskFault(d.Began, arrived)) ||
		k.allow(allowTwoPaths, d.from.hasMoved(d.Began, later.copies[0].At) && (d.QoS == 0 || k.isDisturbed(d.Began, arrived))) ||
		k.allow(allowLatePart, k.isDisturbed(d.Began, arrived) && (d.to[0].hasMoved(since, arrived) || k.hasReassigned(since, arrived)))
}

// hasLostMetadata reports whether changes of the metadata at some time may have been lost: all by a wipe,
// and by a forced recovery those that the survivors did not have.
func (k *checker) hasLostMetadata(at time.Time) bool {
	return k.w.timeline.has(at, time.Now(), func(s span) bool {
		recent := !k.w.timeline.isCalm(at, s.from.Add(-time.Nanosecond)) || at.After(s.from.Add(-time.Second))
		return s.is(actionWipeAll) && at.Before(s.to) || recent && (s.is(actionRecover, actionWipeOne) || s.losesDisks()) ||
			recent && k.w.plan.servesAlone() && k.endsIdentity(s)
	})
}

// excuseRetained is asked about a retained value, or nil, that is older than the last acknowledged one.
func (k *checker) excuseRetained(p *publisher, value, last *simulation.Sending) bool {
	return k.allow(allowRetainedWiped, k.hasLostMetadata(last.KeptAt)) ||
		k.allow(allowRetainedClock, value != nil && k.w.plan.servesAlone() && k.w.plan.count(faultClockStep) > 0) ||
		k.allow(allowRepeated, value != nil && (!value.Kept || value.Repeated && (value.Again.After(last.Began) || k.hasPublisherMoved(p, value))))
}

func (k *checker) excuseWillAfterDisconnect(d *device) bool {
	return k.allow(allowWillDisconnect, k.isDisturbed(d.began, d.ended.Add(willMargin)))
}

func (k *checker) excuseWillAfterReturn(d *device) bool {
	return k.allow(allowWillRecovered, k.hasLostMetadata(d.returned)) ||
		k.allow(allowWillSplit, k.w.plan.servesAlone() && k.isDisturbed(d.began, d.returned.Add(willMargin))) ||
		k.allow(allowRetainedClock, k.w.plan.servesAlone() && k.w.plan.count(faultClockStep) > 0)
}

// excuseWillLost is asked about a will that no watcher got and that is not retained.
func (k *checker) excuseWillLost(d *device) bool {
	onLostDisk := k.w.timeline.has(d.began, time.Now(), func(s span) bool { return s.losesDisks() && s.affects(d.first) })
	dropped := k.w.plan.limitsQueues() && k.countDropped(k.watchers()) > 0 || k.hasLostDisk()
	wiped := k.w.timeline.has(d.began, time.Now(), func(s span) bool {
		return s.is(actionWipeAll) && d.began.Before(s.to) && k.wasUnsettledAt(d.ended.Add(d.delay), s)
	})
	unshared := k.w.plan.servesAlone() && k.w.timeline.has(d.began, time.Now(), func(s span) bool {
		return k.endsIdentity(s) && s.affects(d.first) && k.wasUnsettledAt(d.began, s)
	})
	return k.allow(allowLimit, d.online != nil && k.w.plan.limitsQueues() && k.countDropped(k.watchers()) > 0) ||
		k.allow(allowWillRecovered, k.w.plan.count(actionRecover, actionRecoverEmpty) > 0 && k.hasLostMetadata(d.began)) ||
		k.allow(allowWillUnshared, unshared) || k.allow(allowWillWiped, wiped) || k.allow(allowLostDisk, onLostDisk && k.hasLostMetadata(d.began)) ||
		k.allow(allowRetainedWiped, dropped && k.hasLostMetadata(d.ended))
}

func (k *checker) excuseWillTwice(d *device, copies []simulation.Received) bool {
	failed := k.w.timeline.has(d.ended, copies[len(copies)-1].At, func(s span) bool { return !s.is(faultTear, faultClockStep, actionJoin) })
	return k.allow(allowForgotten, copies[0].Resets != copies[len(copies)-1].Resets) || k.allow(allowWillRepeated, failed)
}

package check

import (
	"slices"
	"time"

	"github.com/mqadmin/mqadmin/internal/test/simulation/record"
)

// A KnownFault is a defect of the broker, not an exception from its promises. Most have one of three causes: a PUBLISH
// is accepted in several writes, a message gets a new number in each store, and a group's message is bound to one
// member when it is published. Remove a cause instead of patching its races, and then delete their rules. The goal is
// an empty list.
type KnownFault string

func (f KnownFault) String() string { return "known fault: " + string(f) }

const (
	knownResent      KnownFault = "a resent PUBLISH is routed again after a fault has interrupted its first routing"
	knownNewSession  KnownFault = "a resent PUBLISH is routed again, to a new clean session"
	knownOvertaken   KnownFault = "a resent PUBLISH races with messages that are still on their way"
	knownCopy        KnownFault = "a queue from a second copy is not merged with its original"
	knownRerouted    KnownFault = "a message in flight to a removed node is routed again"
	knownBadDisk     KnownFault = "a message is stored again after a disk error"
	knownForgotten   KnownFault = "the session has forgotten the message (max_remembered_messages)"
	knownInboundID   KnownFault = "a node takes a new PUBLISH for an earlier one with the same packet identifier"
	knownTwoSpools   KnownFault = "the spools of two nodes for a third are replayed in any order"
	knownWithheld    KnownFault = "a fault interrupts a move, and a QoS 2 message is withheld while later ones are delivered"
	knownBothNodes   KnownFault = "during a move, new messages are queued on both the former node and the owner"
	knownSourceOrder KnownFault = "a former node is not asked in time, because an earlier one does not answer"
	knownBound       KnownFault = "a group's message waits for one member while another has room"
	knownRedispatch  KnownFault = "a group's message loses its place when its member changes"
)

func listKnownFaults() rules {
	return rules{
		lost: []rule[delivery]{
			{knownInboundID, (*checker).hasStaleInboundID},
			{knownInboundID, (*checker).hasUndeletedInboundID},
		},
		twice: []rule[duplicate]{
			{knownResent, (*checker).wasResentAfterFault},
			{knownNewSession, (*checker).wasResentToNewSession},
			{knownOvertaken, (*checker).hasOvertakenItself},
			{knownCopy, func(k *checker, d duplicate) bool { return k.wasFetchedFromCopy(d, func(string) bool { return true }) }},
			{knownRerouted, (*checker).wasInFlightAtRemoval},
			{knownBadDisk, (*checker).wasStoredTwice},
			{knownForgotten, (*checker).wasForgotten},
		},
		order: []rule[swap]{
			{knownOvertaken, (*checker).wasOvertakenByResent},
			{knownBadDisk, func(k *checker, s swap) bool {
				return k.wasQueuedLate(s) && k.hasMetDiskError(s.delivery, s.copies[0].At)
			}},
			{knownTwoSpools, (*checker).wasInOtherSpool},
			{knownWithheld, (*checker).wasWithheldInMove},
			{knownRerouted, (*checker).wasSpooledForRemoved},
			{knownSourceOrder, (*checker).wasBehindSilentSource},
			{knownRedispatch, (*checker).hasMemberChanged},
			{knownBothNodes, (*checker).wasQueuedOnBothNodes},
		},
		late:       []rule[delay]{{knownBound, (*checker).wasBoundToOtherMember}},
		unreleased: []rule[arrival]{{knownCopy, (*checker).wasOpenInCopiedQueue}},
	}
}

func (k *checker) wasResentAfterFault(d duplicate) bool {
	return d.wasResent(func(before, again record.Attempt) bool {
		hosts := k.listHosts(&d.from.Client, before.At, again.At, again.Node)
		isImpaired := func(n string) bool { return k.isImpaired(n, before.At, again.At) }
		return len(hosts) > 1 && isImpaired(before.Node) || k.wasRoutedTwice(d) && slices.ContainsFunc(hosts, isImpaired)
	})
}

func (k *checker) hasOvertakenItself(d duplicate) bool {
	return d.to.isGroup() && k.wasRoutedTwice(d) && d.wasResent(func(before, again record.Attempt) bool {
		return before.Node != again.Node && again.At < d.first.At && k.isBroken(d.from.Connections[before.Connection])
	})
}

func (k *checker) wasOvertakenByResent(s swap) bool {
	hosts := k.listHosts(&s.copies[0].by.Client, s.First().At-transit, s.later.Last().At, s.First().Node)
	return s.QoS == 2 && len(s.later.Attempts) > 1 && len(hosts) > 1 && (k.wasQueuedLate(s) || len(k.listPaths(s.later)) > 1) &&
		k.isBroken(s.from.Connections[s.later.First().Connection])
}

func (k *checker) wasInFlightAtRemoval(d duplicate) bool {
	return k.hasTrouble(d.First().At, d.second.At, func(t trouble) bool {
		return t.Has(record.Removed) && k.wasRoutedTwice(d) && k.hasCarrier(d.delivery, d.first.At, func(n string) bool {
			return t.hits(n) && k.isImpaired(n, d.First().At, findSettled(d.first))
		})
	})
}

// hasMetDiskError reports whether a node could not store messages while it may have had this one.
func (k *checker) hasMetDiskError(d delivery, until record.Time) bool {
	return k.hasCarrier(d, until, func(n string) bool {
		return k.hasOutage(record.NoDisk, n, d.First().At, until) ||
			k.IsSet("message_store.without_copy", "refuse") && k.hasOutage(record.NoCopy, n, d.First().At, until)
	})
}

func (k *checker) wasForgotten(d duplicate) bool {
	const remembered = 30 * time.Second // regardless of max_remembered_messages
	return k.IsSet("max_remembered_messages", "1") && d.second.At > d.First().At+remembered &&
		k.wasRoutedTwice(d)
}

// wasBoundToOtherMember requires that the message was in another member's queue, or in the spool for its node.
func (k *checker) wasBoundToOtherMember(d delay) bool {
	return slices.ContainsFunc(d.to, func(s *record.Subscriber) bool {
		from := d.First().At
		entries := k.listEntries(d.delivery, d.due)
		hasEntry := slices.ContainsFunc(entries, func(e entry) bool { return e.Client == s.ID })
		isApart := func(n string) bool { return k.areApart(n, d.Last().Node, from, d.due) }
		return s != d.idle && (hasEntry || (len(entries) == 0 || s == d.copies[0].by) && slices.ContainsFunc(k.listCarriers(d.delivery, s, d.due), isApart))
	})
}

// wasOpenInCopiedQueue reports whether the exchange was open on a node whose queue was then replaced by its copy.
func (k *checker) wasOpenInCopiedQueue(a arrival) bool {
	c := a.by.Connections[a.Connection]
	isCopied := func(p placement) bool { return slices.Contains(p.Copied, a.Node) }
	return k.isImpaired(a.Node, a.At, c.To) &&
		(k.hasPlacement(a.by.ID, a.At, record.Never, isCopied) || k.hasSuffered(record.Removed, a.Node, a.At, record.Never))
}

// hasStaleInboundID reports whether a message was never queued, and its node may have missed the PUBREL of the previous
// QoS 2 message with the same packet identifier.
func (k *checker) hasStaleInboundID(d delivery) bool {
	if d.QoS != 2 || len(k.listEntries(d, record.Never)) > 0 {
		return false
	}
	return slices.ContainsFunc(d.from.Messages, func(old *record.Message) bool {
		if old.QoS != 2 || old.PacketID != d.PacketID || old.Completed > d.First().At {
			return false
		}
		hosts := k.listHosts(&d.from.Client, old.First().At, old.Completed)
		return len(hosts) > 1 && slices.Contains(hosts, d.Last().Node) && k.isImpaired(d.Last().Node, d.First().At, d.Last().At)
	})
}

// wasRoutedTwice reports whether the message entered the queues of its audience more than once.
func (k *checker) wasRoutedTwice(d duplicate) bool {
	return len(k.listEntries(d.delivery, d.second.At)) > 1
}

func (k *checker) wasStoredTwice(d duplicate) bool {
	return k.wasRoutedTwice(d) && k.hasMetDiskError(d.delivery, d.second.At)
}

// hasMemberChanged reports whether the two messages were not queued in order for the member, and a member connected,
// disconnected, was full or was unreachable meanwhile.
func (k *checker) hasMemberChanged(s swap) bool {
	isDirect := !k.wasQueuedLate(s) && len(k.listPaths(s.delivery)) == 1 && len(k.listPaths(s.later)) == 1
	return s.to.isGroup() && !isDirect && slices.ContainsFunc(s.to, func(member *record.Subscriber) bool {
		from, to := s.First().At-transit, s.copies[0].At
		return k.limitsQueues() || slices.ContainsFunc(member.Connections, func(c record.Connection) bool {
			return c.Overlaps(from, to) && (c.Accepted > from || c.To < to || k.areApart(s.Last().Node, c.Node, from, to))
		})
	})
}

func (k *checker) wasResentToNewSession(d duplicate) bool {
	return !d.to.isGroup() && !d.second.by.Durable && len(d.Attempts) > 1 && d.first.Connection != d.second.Connection && k.wasRoutedTwice(d)
}

// hasUndeletedInboundID is hasStaleInboundID for an exchange that ended while its node could not write.
func (k *checker) hasUndeletedInboundID(d delivery) bool {
	var previous *record.Message
	for _, m := range d.from.Messages {
		if m.QoS == 2 && m.PacketID == d.PacketID && m.Completed <= d.First().At {
			previous = m
		}
	}
	return d.QoS == 2 && previous != nil && len(k.listEntries(d, record.Never)) == 0 &&
		k.hasOutage(record.NoDisk, previous.Last().Node, previous.Last().At, previous.Completed)
}

// wasInOtherSpool reports whether the publisher changed nodes while its message waited in the spool for a third node.
// That node may have been stopped as planned.
func (k *checker) wasInOtherSpool(s swap) bool {
	first, second := s.First().Node, s.later.Last().Node
	if first == second {
		first, second = s.Last().Node, s.later.First().Node
	}
	hosts := k.listHosts(&s.copies[0].by.Client, s.First().At, s.Acknowledged, first)
	return first != second && s.QoS > 0 && len(k.listEntries(s.delivery, s.Acknowledged)) == 0 && k.wasQueuedLate(s) &&
		slices.ContainsFunc(hosts, func(n string) bool { return n != first && n != second })
}

// wasWithheldInMove reports whether a trouble began while the queue with the message was moving, and the message arrived
// only after a later fetch.
func (k *checker) wasWithheldInMove(s swap) bool {
	arrived, overtaken := s.copies[0], s.later.copies[0]
	return s.QoS == 2 && k.hasTrouble(s.First().At, overtaken.At, func(t trouble) bool {
		isMoving := func(p placement) bool {
			return len(p.Sources) > 0 && (t.touches(p.Owner) || slices.ContainsFunc(p.Sources, t.touches))
		}
		return s.First().At < t.From && t.repaired < arrived.At+transit && k.hasPlacement(arrived.by.ID, t.From, t.From, isMoving) &&
			k.findPassed(k.listPaths(s.delivery)[0], arrived.by) > t.From
	})
}

func (k *checker) wasSpooledForRemoved(s swap) bool {
	return len(k.listEntries(s.delivery, s.Acknowledged)) == 0 && k.wasQueuedLate(s) && k.hasCarrier(s.delivery, s.Acknowledged, func(n string) bool {
		return n != s.Last().Node && k.hasSuffered(record.Removed, n, s.First().At, s.copies[0].At)
	})
}

func (k *checker) wasBehindSilentSource(s swap) bool {
	own, overtaken := k.listPaths(s.delivery)[0], s.later.copies[0]
	return own.Node != k.listPaths(s.later)[0].Node && k.hasPlacement(own.Client, overtaken.At, overtaken.At, func(p placement) bool {
		i := slices.Index(p.Sources, own.Node)
		isSilent := func(n string) bool { return k.areApart(n, p.Owner, own.At, overtaken.At) }
		return p.SeenBy == overtaken.Node && i > 0 && slices.ContainsFunc(p.Sources[:i], isSilent)
	})
}

// wasQueuedOnBothNodes reports whether the two messages were first queued on different nodes, both during a move of the
// session between these nodes.
func (k *checker) wasQueuedOnBothNodes(s swap) bool {
	own, later := k.listPaths(s.delivery)[0], k.listPaths(s.later)[0]
	isMoving := func(p placement) bool {
		return p.Owner == own.Node && slices.Contains(p.Sources, later.Node) || p.Owner == later.Node && slices.Contains(p.Sources, own.Node)
	}
	return s.QoS > 0 && own.Node != later.Node && k.hasPlacement(own.Client, own.At, own.At, isMoving) &&
		k.hasPlacement(own.Client, later.At, later.At, isMoving)
}

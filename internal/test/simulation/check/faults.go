package check

import (
	"slices"
	"time"

	"github.com/mqadmin/mqadmin/internal/test/simulation/record"
)

// This file says what the faults have destroyed or hidden, and when. It knows nothing about messages.

const (
	// transit is the time in which a packet and its consequences reach the disks, even if some segments are lost. It is the
	// tolerance of all comparisons between a fault and an event.
	transit = time.Second
	// clients is the host of all clients.
	clients = "client"
)

// trouble is a fault that can harm messages, so it is never a planned stop. It lasts until the nodes were seen to have
// recovered.
type trouble struct {
	record.Fault
	// repaired is the end of the fault itself.
	repaired record.Time
}

func (t trouble) hits(node string) bool { return slices.Contains(t.Nodes, node) }

// isInForce reports whether the fault had begun before some time, and was not yet repaired.
func (t trouble) isInForce(at record.Time) bool { return t.From < at && at <= t.repaired }

// touches is hits, but includes the other side of a cut.
func (t trouble) touches(node string) bool { return t.hits(node) || slices.Contains(t.Peers, node) }

// separates reports whether the trouble keeps messages from passing between two hosts, which may be the same.
func (t trouble) separates(a, b string) bool {
	if !t.Has(record.Cut) {
		return t.hits(a) || t.hits(b)
	}
	crosses := func(from, to string) bool { return t.hits(from) && slices.Contains(t.Peers, to) }
	return a != b && (crosses(a, b) || crosses(b, a))
}

// blocks reports whether the trouble is certain to separate two nodes. They still talk during an operator's action, on a network
// that is slow for all, and through a firewall that lets one of them connect.
func (t trouble) blocks(a, b string) bool {
	isTotal := t.Has(record.Cut) && !t.Has(record.OneWay) || isCrash(t.Fault)
	return isTotal && t.hits(a) != t.hits(b) && t.separates(a, b)
}

// listTroubles counts a bad disk only while operations fail, and a tiny timeout only when it has expired.
func (k *checker) listTroubles() (all []trouble) {
	add := func(f record.Fault) {
		repaired := f.To
		f.To = k.findRecovery(repaired)
		all = append(all, trouble{f, repaired})
	}
	for _, f := range k.Faults {
		if f.Has(record.Down, record.Cut) {
			add(f)
		}
	}
	for _, o := range k.Outages {
		f := record.Fault{Interval: o.Interval, Nodes: []string{o.Node}}
		switch {
		case o.Lack == record.NoDisk:
			f.Effects = []record.Effect{record.BadDisk}
			add(f)
		case o.Lack == record.Aside || k.isHastyAbout(o.Lack):
			f.Effects, f.Peers = []record.Effect{record.Cut}, []string{o.Peer}
			add(f)
		}
	}
	return all
}

// findRecovery returns the time by which the nodes had recovered from a fault that was repaired at some time.
func (k *checker) findRecovery(repaired record.Time) record.Time {
	end := repaired + transit
	for _, o := range k.Outages {
		if o.Lack != record.NoLease && o.Overlaps(end-transit, end) {
			end = o.To + transit
		}
	}
	return end
}

func (k *checker) hasTrouble(from, to record.Time, match func(trouble) bool) bool {
	return slices.ContainsFunc(k.troubles, func(t trouble) bool { return t.Overlaps(from, to) && match(t) })
}

// hasSuffered reports whether a node had a trouble with an effect during an interval.
func (k *checker) hasSuffered(e record.Effect, node string, from, to record.Time) bool {
	return k.hasTrouble(from, to, func(t trouble) bool { return t.Has(e) && t.touches(node) })
}

func (k *checker) hasOutage(lack record.Lack, node string, from, to record.Time) bool {
	return slices.ContainsFunc(k.Outages, func(o record.Outage) bool { return o.Lack == lack && o.Node == node && o.Overlaps(from, to) })
}

// isImpaired reports whether a trouble touched a node, or took its quorum, during an interval.
func (k *checker) isImpaired(node string, from, to record.Time) bool {
	return k.hasTrouble(from, to, func(t trouble) bool {
		return t.touches(node) || k.hasOutage(record.NoQuorum, node, max(from, t.From), min(to, t.To)+transit)
	})
}

// isServingApart reports whether a node that accepts clients without a majority has lacked one for a whole interval.
func (k *checker) isServingApart(node string, from, to record.Time) bool {
	return k.IsSet("allow_register_during_netsplit", "on") && k.hasOutage(record.NoQuorum, node, from, from+transit) && k.hasOutage(record.NoQuorum, node, to, to)
}

// areApart reports whether a trouble separated two hosts during an interval.
func (k *checker) areApart(a, b string, from, to record.Time) bool {
	return k.hasTrouble(from, to, func(t trouble) bool { return k.keepsApart(t, a, b, from, to) })
}

// keepsApart reports whether a trouble separated two hosts during an interval, directly or by taking their quorum or link.
func (k *checker) keepsApart(t trouble, a, b string, from, to record.Time) bool {
	if t.separates(a, b) && from < t.repaired+transit {
		return true
	}
	return a != b && b != clients && slices.ContainsFunc(k.Outages, func(o record.Outage) bool {
		isOwn := o.Node == a || o.Node == b
		isBetween := o.Lack == record.NoQuorum || o.Peer == a || o.Peer == b
		return isOwn && isBetween && o.Overlaps(max(from, t.From), min(to, t.To))
	})
}

// isOutOfReach reports whether one node could not ask another at some time in an interval. The asker's own restart is no such
// reason, because it can wait until it has caught up. A planned stop is one only while a trouble affects the asker.
func (k *checker) isOutOfReach(node, asker string, from, to record.Time) bool {
	return node != asker && k.hasTrouble(from, to, func(t trouble) bool {
		isOwnRestart := t.Has(record.Down) && t.hits(asker) && !t.hits(node)
		return k.keepsApart(t, node, asker, from, to) && (!isOwnRestart || k.wasStopped(node, from, to))
	})
}

// wasStopped reports whether a node was stopped as planned during an interval. That alone excuses nothing.
func (k *checker) wasStopped(node string, from, to record.Time) bool {
	return slices.ContainsFunc(k.Faults, func(f record.Fault) bool {
		return len(f.Effects) == 0 && f.Overlaps(from, to) && slices.Contains(f.Nodes, node)
	})
}

func isCrash(f record.Fault) bool {
	return f.Has(record.Down) && slices.Contains([]string{"kill", "power-off", "blackout", record.PowerCut}, f.Kind)
}

// findCrash returns the time at which a node next ended abruptly, or record.Never.
func findCrash(r *record.Run, node string, after record.Time) record.Time {
	for _, f := range r.Faults {
		if f.From > after && isCrash(f) && slices.Contains(f.Nodes, node) {
			return f.From
		}
	}
	return record.Never
}

// hasHolder reports whether a node that stored the copy of another one during an interval matches.
func (k *checker) hasHolder(node string, from, to record.Time, match func(holder string) bool) bool {
	return slices.ContainsFunc(k.Holdings, func(h record.Holding) bool { return h.Node == node && h.Overlaps(from, to) && match(h.Holder) })
}

func hasMoment(list []record.Moment, node string, from, to record.Time) bool {
	return slices.ContainsFunc(list, func(m record.Moment) bool { return m.Node == node && from < m.At && m.At < to })
}

// findAloneSince returns the time from which the writes of a node had reached no second disk by a later time, or record.Never. It goes
// back through the times in which the node was down or had no copy, to the last moment at which it ran with one.
func (k *checker) findAloneSince(node string, at record.Time) record.Time {
	if k.IsSet("message_store.copies", "1") {
		return 0
	}
	for _, o := range k.Outages {
		if o.Lack == record.NoCopy && o.Node == node && o.From < at && at <= o.To {
			return min(o.From, k.findAloneSince(node, o.From))
		}
	}
	// An operator's action lasts until its last node is back, so other nodes may have had a copy again long before.
	isInForce := func(t trouble) bool {
		hasCaughtUp := t.Has(record.Down) && hasMoment(k.CatchUps, node, t.From+transit, at)
		return t.isInForce(at) && !hasCaughtUp
	}
	for _, t := range k.troubles {
		if t.Has(record.Down) && t.hits(node) && isInForce(t) {
			return k.findAloneSince(node, t.From)
		}
	}
	for _, t := range k.troubles { // the node notices these only after a timeout
		isFromHolder := func(holder string) bool { return t.touches(holder) && t.separates(node, holder) }
		if isInForce(t) && k.hasHolder(node, t.From, at, isFromHolder) {
			return min(t.From, k.findAloneSince(node, t.From))
		}
	}
	return record.Never
}

// hasCrashedBeforeSync reports whether a node has crashed while its writes since some time were still waiting for a failed holder.
func (k *checker) hasCrashedBeforeSync(node string, since record.Time) bool {
	crash := findCrash(k.Run, node, since)
	return !k.hasOutage(record.NoCopy, node, since, crash) && k.hasTrouble(since, since, func(t trouble) bool {
		isCutOff := func(holder string) bool { return t.blocks(node, holder) }
		return t.isInForce(since) && t.isInForce(crash) && k.hasHolder(node, since, since, isCutOff)
	})
}

// hasOnlyCopy reports whether the data that a node wrote at one time was on no second disk at a later time. It had not reached
// one, or the copy had been deleted with the membership of the node or of its holder, and had not been made again.
func (k *checker) hasOnlyCopy(node string, written, at record.Time) bool {
	since := k.findAloneSince(node, at)
	if since == record.Never || since < written+transit {
		return since != record.Never
	}
	return k.hasHolderLeft(node, since, at) || k.hasTrouble(since, at, func(t trouble) bool {
		hitsCopy := t.hits(node) || k.hasHolder(node, t.From, t.From, t.hits)
		return t.Has(record.Removed) && t.repaired <= at && hitsCopy
	})
}

// hasHolderLeft reports whether the holder of a node's copy has left the cluster in order during an interval, and taken the copy along.
func (k *checker) hasHolderLeft(node string, from, to record.Time) bool {
	return slices.ContainsFunc(k.Faults, func(f record.Fault) bool {
		isLeaving := func(holder string) bool { return slices.Contains(f.Nodes, holder) }
		return f.Kind == "leave" && f.Overlaps(from, to) && k.hasHolder(node, f.From, f.From, isLeaving)
	})
}

// findDestruction returns the time at which a node lost its disk with the last copy of the data that it wrote at some time, or
// record.Never. The data was on no second disk, or that one was lost too.
func (k *checker) findDestruction(node string, written record.Time) record.Time {
	for _, t := range k.troubles {
		if !t.Has(record.DiskLost) || !t.hits(node) || written > t.From+transit {
			continue
		}
		isLostToo := func(holder string) bool { return k.hasSuffered(record.DiskLost, holder, t.From, record.Never) }
		if k.hasOnlyCopy(node, written, t.From) || k.hasHolder(node, t.From, t.From, isLostToo) {
			return t.From
		}
	}
	return record.Never
}

// hasLostMetadata reports whether a change of the metadata on a node may have been lost: by a later wipe, or because
// the node was given up before it had shared the change.
func (k *checker) hasLostMetadata(node string, at record.Time) bool {
	return k.hasTrouble(at, record.Never, func(t trouble) bool {
		isUnshared := at > t.From-WillMargin || k.isImpaired(node, at, at+transit) || k.hasOutage(record.NoQuorum, node, at, at)
		losesJournal := t.Has(record.Removed) && t.hits(node) && k.servesAlone()
		losesUnshared := t.Has(record.MetadataLost) || losesJournal
		losesShared := t.Has(record.Wiped) || k.hasSurvivorMissed(t, at)
		return losesShared || isUnshared && losesUnshared
	})
}

// hasSurvivorMissed reports whether a recovery has continued from a node that had been without a leader since some time.
func (k *checker) hasSurvivorMissed(t trouble, at record.Time) bool {
	return t.Has(record.MetadataLost) && slices.ContainsFunc(k.Outages, func(o record.Outage) bool {
		return o.Lack == record.NoQuorum && !t.hits(o.Node) && o.From <= at && o.To >= t.From
	})
}

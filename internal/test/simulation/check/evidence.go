package check

import (
	"slices"
	"time"

	"github.com/mqadmin/mqadmin/internal/test/simulation/record"
)

const (
	// transit is the time in which a packet and its consequences reach the disks, even if some segments are lost.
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

// touches is hits, but includes the other side of a cut.
func (t trouble) touches(node string) bool { return t.hits(node) || slices.Contains(t.Peers, node) }

// separates reports whether the trouble keeps messages from passing between two hosts, which may be the same.
func (t trouble) separates(a, b string) bool {
	if !t.Has(record.Cut) {
		return t.hits(a) || t.hits(b)
	}
	return a != b && (t.hits(a) && slices.Contains(t.Peers, b) || t.hits(b) && slices.Contains(t.Peers, a))
}

// listTroubles counts a bad disk only while operations fail, and a tiny timeout only when it has expired.
func (k *checker) listTroubles() (all []trouble) {
	add := func(f record.Fault) {
		repaired := f.To
		f.To += transit
		for _, o := range k.Outages {
			if o.Lack != record.NoLease && o.Overlaps(f.To-transit, f.To) {
				f.To = o.To + transit
			}
		}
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

func (k *checker) hasHolder(node string, from, to record.Time, match func(holder string) bool) bool {
	return slices.ContainsFunc(k.Holdings, func(h record.Holding) bool { return h.Node == node && h.Overlaps(from, to) && match(h.Holder) })
}

// areApart reports whether a trouble separated two hosts during an interval, directly or by taking their quorum or link.
func (k *checker) areApart(a, b string, from, to record.Time) bool {
	return k.hasTrouble(from, to, func(t trouble) bool {
		return t.separates(a, b) && from < t.repaired+transit/2 || a != b && b != clients && slices.ContainsFunc(k.Outages, func(o record.Outage) bool {
			isBetween := (o.Node == a || o.Node == b) && (o.Lack == record.NoQuorum || o.Peer == a || o.Peer == b)
			return isBetween && o.Overlaps(max(from, t.From)-transit/4, min(to, t.To))
		})
	})
}

// isCutFromLeader reports whether a cut had taken the lease of a node during an interval, although the node had not noticed a netsplit yet.
func (k *checker) isCutFromLeader(node string, from, to record.Time) bool {
	return k.hasSuffered(record.Cut, node, from, to) && k.hasOutage(record.NoLease, node, from, to)
}

// isImpaired reports whether a trouble touched a node, or took its quorum, during an interval.
func (k *checker) isImpaired(node string, from, to record.Time) bool {
	return k.hasTrouble(from, to, func(t trouble) bool {
		return t.touches(node) || k.hasOutage(record.NoQuorum, node, max(from, t.From), min(to, t.To)+transit)
	})
}

// placement is valid until the same node sees the next one, or crashes.
type placement struct {
	record.Placement
	record.Interval
}

func indexPlacements(r *record.Run) map[string][]placement {
	index, last := map[string][]placement{}, map[[2]string]int{}
	for _, p := range r.Placements {
		view := [2]string{p.Client, p.SeenBy}
		if i, ok := last[view]; ok {
			index[p.Client][i].To = min(index[p.Client][i].To, p.At)
		}
		last[view] = len(index[p.Client])
		index[p.Client] = append(index[p.Client], placement{p, record.Interval{From: p.At, To: findCrash(r, p.SeenBy, p.At)}})
	}
	return index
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

func (k *checker) hasPlacement(client string, from, to record.Time, match func(placement) bool) bool {
	return slices.ContainsFunc(k.placements[client], func(p placement) bool { return p.Overlaps(from, to) && match(p) })
}

// listHosts returns the nodes that a client was connected to during an interval, or that owned its session according
// to one of the viewers.
func (k *checker) listHosts(c *record.Client, from, to record.Time, viewers ...string) (nodes []string) {
	for _, p := range k.placements[c.ID] {
		if p.Overlaps(from, to) && slices.Contains(viewers, p.SeenBy) {
			nodes = append(nodes, p.Owner)
		}
	}
	for _, conn := range c.Connections {
		if conn.Overlaps(from, to) {
			nodes = append(nodes, conn.Node)
		}
	}
	slices.Sort(nodes)
	return slices.Compact(nodes)
}

// listOrigins returns the nodes to which the publisher sent a message.
func listOrigins(m *record.Message) (nodes []string) {
	for _, a := range m.Attempts {
		nodes = append(nodes, a.Node)
	}
	return nodes
}

// listCarriers returns the nodes that may have had a message for a subscriber by some time.
func (k *checker) listCarriers(d delivery, s *record.Subscriber, until record.Time) []string {
	origins := listOrigins(d.Message)
	return append(origins, k.listHosts(&s.Client, d.First().At, until, origins...)...)
}

// hasCarrier reports whether a node that may have had a message for its audience by some time matches.
func (k *checker) hasCarrier(d delivery, until record.Time, match func(node string) bool) bool {
	return slices.ContainsFunc(d.to, func(s *record.Subscriber) bool { return slices.ContainsFunc(k.listCarriers(d, s, until), match) })
}

// hasDrop reports whether a node counted the loss of this very message for a client, or for none if client is empty.
func (k *checker) hasDrop(payload, client string, reasons ...string) bool {
	return slices.ContainsFunc(k.Drops, func(d record.Drop) bool {
		return d.Payload == payload && d.Client == client && slices.Contains(reasons, d.Reason)
	})
}

// hasReset reports whether a client was told to discard its messages in flight during an interval.
func hasReset(c *record.Client, from, to record.Time) bool {
	return slices.ContainsFunc(c.Connections, func(c record.Connection) bool { return c.Reset && c.Accepted >= from && c.Accepted <= to })
}

// findSettled returns the time by which the subscriber's node knew that an exchange was complete. If the connection
// ended first, the exchange continues on a later one.
func (k *checker) findSettled(a arrival) record.Time {
	for _, c := range a.by.Connections[a.Connection:] {
		if at := max(a.Completed, c.Accepted) + transit; at < min(c.To, findCrash(k.Run, c.Node, c.From)) {
			return at
		}
	}
	return record.Never
}

// hasLostMetadata reports whether a change of the metadata on a node may have been lost: by a later wipe, or because
// the node was given up before it had shared the change.
func (k *checker) hasLostMetadata(node string, at record.Time) bool {
	return k.hasTrouble(at, record.Never, func(t trouble) bool {
		isUnshared := at > t.From-WillMargin || k.isImpaired(node, at, at+transit) || k.hasOutage(record.NoQuorum, node, at, at)
		return t.Has(record.Wiped) || k.hasSurvivorMissed(t, at) ||
			isUnshared && (t.Has(record.MetadataLost) || t.Has(record.Removed) && t.hits(node) && k.servesAlone())
	})
}

// hasSurvivorMissed reports whether a recovery has continued from a node that had been without a leader since some time.
func (k *checker) hasSurvivorMissed(t trouble, at record.Time) bool {
	return t.Has(record.MetadataLost) && slices.ContainsFunc(k.Outages, func(o record.Outage) bool {
		return o.Lack == record.NoQuorum && !t.hits(o.Node) && o.From <= at && o.To >= t.From
	})
}

// wasStopped reports whether a node was stopped as planned during an interval. That alone excuses nothing.
func (k *checker) wasStopped(node string, from, to record.Time) bool {
	return slices.ContainsFunc(k.Faults, func(f record.Fault) bool {
		return len(f.Effects) == 0 && f.Overlaps(from, to) && slices.Contains(f.Nodes, node)
	})
}

// isRunning reports whether a node has neither failed nor been stopped during an interval.
func (k *checker) isRunning(node string, from, to record.Time) bool {
	return !k.hasSuffered(record.Down, node, from, to) && !k.wasStopped(node, from, to)
}

// isHoldingBack reports whether a node had started after a planned stop, and had not had a quorum since, at some time in an interval.
// It cannot know then which of the messages from before its start were delivered from its copy.
func (k *checker) isHoldingBack(node string, published, from, to record.Time) bool {
	return slices.ContainsFunc(k.Faults, func(f record.Fault) bool {
		return published < f.To && slices.Contains(f.Nodes, node) && !isCrash(f) && !f.Has(record.Cut, record.BadDisk, record.ClockStep) &&
			slices.ContainsFunc(k.Outages, func(o record.Outage) bool {
				isSinceStart := o.Lack == record.NoQuorum && o.Node == node && o.From > f.From && o.From <= f.To+transit
				isOtherDown := k.hasTrouble(o.From, o.From, func(t trouble) bool { return t.Has(record.Down) && !t.hits(node) })
				return isSinceStart && (len(f.Nodes) > 1 || o.To > o.From+transit || isOtherDown) && o.Overlaps(from-transit, to)
			})
	})
}

func isCrash(f record.Fault) bool {
	return f.Has(record.Down) && slices.Contains([]string{"kill", "power-off", "blackout"}, f.Kind)
}

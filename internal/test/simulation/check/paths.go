package check

import (
	"slices"

	"github.com/mqadmin/mqadmin/internal/test/simulation/record"
)

// This file finds out where a message was when a later one overtook it.

// entry has a number, because many entries have the same virtual time.
type entry struct {
	record.Entry
	number int
}

func indexEntries(r *record.Run) map[string][]entry {
	index := map[string][]entry{}
	for i, e := range r.Entries {
		index[e.Payload] = append(index[e.Payload], entry{e, i})
	}
	return index
}

// listEntries returns the entries of a message in the queues of its audience, up to a time.
func (k *checker) listEntries(d delivery, until record.Time) []entry {
	return slices.DeleteFunc(slices.Clone(k.entries[d.Payload]), func(e entry) bool {
		return e.At > until || !slices.ContainsFunc(d.to, func(s *record.Subscriber) bool { return s.ID == e.Client })
	})
}

// listPaths returns the entries from which the first copy of a message may stem. An attempt that has no entry may have
// been read from a spool, together with a second copy. An entry without a node stands for it.
func (k *checker) listPaths(d delivery) []entry {
	first := d.copies[0]
	entries := k.listEntries(d, first.At)
	if len(entries) == 0 {
		return []entry{{Entry: record.Entry{At: d.First().At}}}
	}
	resent, isCopied := d.Last().At, func(p placement) bool { return len(p.Copied) > 0 }
	if entries[len(entries)-1].At < resent && resent < first.At && k.hasPlacement(first.by.ID, resent, first.At, isCopied) {
		entries = append(entries, entry{Entry: record.Entry{At: resent}})
	}
	return entries
}

// wasQueuedLate reports whether the message reached a queue after the later one, or came from a spool that the later
// one did not pass.
func (k *checker) wasQueuedLate(s swap) bool {
	return slices.ContainsFunc(k.listPaths(s.delivery), func(own entry) bool {
		return slices.ContainsFunc(k.listPaths(s.later), func(other entry) bool { return k.isBehind(s, own, other) })
	})
}

func (k *checker) isBehind(s swap, own, other entry) bool {
	switch {
	case own.Node == "":
		return s.First().Node != s.later.Last().Node || s.Last().Node != s.later.First().Node ||
			other.Node != "" && k.hasPlacement(other.Client, other.At, s.copies[0].At, func(p placement) bool { return p.At > other.At && len(p.Copied) > 0 })
	case other.Node == "":
		return own.At > other.At
	default:
		return own.number > other.number
	}
}

// wasHeldOnOrigin reports whether the publisher's node could not pass the message on, and the later one took another path.
func (k *checker) wasHeldOnOrigin(s swap) bool {
	overtaken := s.later.copies[0]
	sender, sent := k.findFirstSending(s.later)
	return k.wasHeldUntil(s, sender, sent) || overtaken.Dup && k.wasHeldUntil(s, overtaken.Node, overtaken.At)
}

// findFirstSending returns the node that first sent a message to the subscriber, and the time. A message that arrives with DUP was in
// flight on an earlier connection [MQTT-4.4.0-1].
func (k *checker) findFirstSending(d delivery) (string, record.Time) {
	first := d.copies[0]
	if e := k.listPaths(d)[0]; first.Dup && e.Node != "" {
		return e.Node, e.At
	}
	return first.Node, first.At
}

// wasHeldUntil is wasHeldOnOrigin for the node and the time at which the later message was sent.
func (k *checker) wasHeldUntil(s swap, node string, to record.Time) bool {
	from := s.First().At
	origins := slices.Compact(append(listOrigins(s.Message), listOrigins(s.later.Message)...))
	hosts := k.listHosts(&s.copies[0].by.Client, from, to, origins...)
	hasTwoPaths := len(origins) > 1 || len(hosts) > 1 || k.hasSuffered(record.Removed, origins[0], from, s.later.Last().At)
	return k.wasQueuedLate(s) && hasTwoPaths && slices.ContainsFunc(s.Attempts, func(a record.Attempt) bool {
		isInOutbox := len(k.listEntries(s.delivery, max(k.listPaths(s.later)[0].At, to-transit/4))) == 0
		isBlocked := k.areApart(a.Node, node, to, to) || k.isSuspended(a.Node, s.later.First().At-transit, to) ||
			k.isSuspended(node, s.later.First().At-transit, to) ||
			slices.ContainsFunc(hosts, func(n string) bool { return k.wasStopped(n, a.At, a.At) && k.areApart(a.Node, n, a.At, s.copies[0].At) })
		return isInOutbox && isBlocked ||
			slices.ContainsFunc(hosts, func(n string) bool {
				return k.areApart(a.Node, n, a.At-transit, min(s.Acknowledged, to)) || k.refusesMessages(n, a.At, min(s.Acknowledged, to))
			})
	})
}

// wasHeldOnSource reports whether the message was in the subscriber's queue on one node, and another node took the
// session over without it.
func (k *checker) wasHeldOnSource(s swap) bool {
	overtaken := s.later.copies[0]
	client := &overtaken.by.Client
	for _, own := range k.listPaths(s.delivery) {
		passed := min(k.findPassed(own, overtaken.by), overtaken.At)
		for _, other := range k.listPaths(s.later) {
			hosts := append(k.listHosts(client, own.At, min(passed, other.At), own.Node, s.Last().Node), own.Node)
			if slices.ContainsFunc(hosts, func(host string) bool {
				isElsewhere := host != "" && host != other.Node && (own.Node != "" || other.Node != "")
				return isElsewhere && k.hasLeftBehind(s, host, record.Interval{From: own.At, To: passed}, other)
			}) {
				return true
			}
		}
	}
	return false
}

// findPassed returns the time by which the subscriber had completed a message that entered the same queue after an
// entry, or record.Never. From then on the entry was not waiting in that queue.
func (k *checker) findPassed(own entry, by *record.Subscriber) record.Time {
	for _, r := range by.Receipts {
		if r.At < own.At || r.QoS == 0 || r.Node != own.Node {
			continue
		}
		entries := k.listEntries(delivery{Message: &record.Message{Payload: r.Payload}, to: audience{by}}, r.At)
		if len(entries) == 1 && entries[0].Node == own.Node && entries[0].number > own.number && r.Completed <= by.Connections[r.Connection].To &&
			len(k.listHosts(&by.Client, own.At, r.At, own.Node)) == 1 {
			return r.Completed
		}
	}
	return record.Never
}

// hasLeftBehind reports whether another node owned the session while the message waited on an unreachable host, and had
// not fetched the host's queue when the later message entered its own.
func (k *checker) hasLeftBehind(s swap, host string, waiting record.Interval, later entry) bool {
	overtaken := s.later.copies[0]
	return k.hasPlacement(overtaken.by.ID, waiting.From, waiting.To, func(p placement) bool {
		if p.Owner != p.SeenBy || p.Owner == host || later.Node != "" && later.Node != p.Owner && overtaken.Node != p.Owner {
			return false
		}
		from, to := max(p.From, waiting.From), min(p.To, waiting.To)
		isIncomplete := k.areApart(host, p.Owner, later.At, later.At) || k.hasPlacement(p.Client, later.At, overtaken.At, func(q placement) bool {
			return q.SeenBy == p.Owner && slices.Contains(q.Sources, host)
		})
		return isIncomplete && (k.skipsSources() && slices.Contains(p.Sources, host) ||
			k.areApart(host, p.Owner, from-transit, to) && !k.hasBypassed(s, host) && !k.wasInCopy(s, host, later))
	})
}

// hasBypassed reports whether the message arrived while a node was still unreachable, and so did not wait for that node.
func (k *checker) hasBypassed(s swap, node string) bool {
	arrived := s.copies[0]
	return slices.ContainsFunc(k.Faults, func(f record.Fault) bool {
		isTotal := f.Has(record.Down) && !f.Has(record.Removed) || f.Has(record.Cut) && len(f.Nodes) == 1 && len(f.Peers) >= k.Nodes-1
		return isTotal && f.From < s.later.First().At && arrived.At < f.To-transit && arrived.At < s.later.copies[0].At+transit &&
			node != arrived.Node && trouble{Fault: f}.separates(node, arrived.Node)
	})
}

// wasInCopy reports whether the session was fetched in time from a copy of a node, and that copy had the message.
func (k *checker) wasInCopy(s swap, node string, later entry) bool {
	from, overtaken := s.First().At, s.later.copies[0]
	isCopied := func(p placement) bool { return p.At > s.Acknowledged && slices.Contains(p.Copied, node) }
	until := overtaken.At
	if later.Node != "" {
		until = min(until, later.At+transit)
	}
	wasCopied := func(p placement) bool { return slices.Contains(p.Copied, node) }
	return k.hasPlacement(overtaken.by.ID, from, until, isCopied) && !k.hasPlacement(overtaken.by.ID, from, from, wasCopied) &&
		!k.wasAlone(node, from, s.Acknowledged) && !k.hasOutage(record.NoCopy, node, from, s.Acknowledged)
}

// wasReleasedByMerge reports whether a former owner was missing when the message was overtaken, and the message arrived only
// when that node had been merged or removed. The node had the message, or may have delivered it.
func (k *checker) wasReleasedByMerge(s swap) bool {
	overtaken, at := s.later.copies[0], s.copies[0].At
	client, c := &overtaken.by.Client, overtaken.by.Connections[overtaken.Connection]
	if at < overtaken.At { // the client delivers at PUBREL
		at = s.copies[0].Completed
	}
	sent := max(overtaken.At-transit, c.Accepted-k.Delay, k.listPaths(s.later)[0].At) // at the earliest
	hosts := k.listHosts(client, s.First().At-transit/4, overtaken.At, append(listOrigins(s.Message), c.Node)...)
	return s.QoS > 0 && k.hasPlacement(client.ID, sent, overtaken.At, func(p placement) bool {
		return p.SeenBy == c.Node && p.Owner == c.Node && slices.ContainsFunc(hosts, func(source string) bool {
			if slices.Contains(p.Sources, source) && at > overtaken.At+transit/4 && k.hasSuffered(record.Removed, source, overtaken.At, at) {
				return true
			}
			isMerged := func(q placement) bool { return q.SeenBy == q.Owner && q.At > p.At && !q.awaits(source) }
			return p.awaits(source) && k.cannotFetch(c.Node, source, c.From, overtaken.At) && k.hasPlacement(client.ID, sent, at+transit, isMerged)
		})
	})
}

// hasWaitedForSource reports whether an owner has held the message back for a former owner that it could not reach, or has fetched it
// from there when the later message was in flight already. A message in flight is always resent first [MQTT-4.4.0-1].
func (k *checker) hasWaitedForSource(s swap) bool {
	overtaken, later := s.later.copies[0], k.listPaths(s.later)[0]
	return k.wasDoubted(s.delivery, 0, overtaken.At) || overtaken.Dup && slices.ContainsFunc(k.Merges, func(m record.Merge) bool {
		return m.Payload == s.Payload && m.Client == overtaken.by.ID && later.Node == m.Node && later.At < m.At && m.At <= overtaken.At &&
			k.lacksSource(m.Client, m.Node, later.At, later.At)
	})
}

// wasDoubted reports whether a fault on the path of a message made an owner hold it back, for a node that was still out of reach at some
// time in an interval.
func (k *checker) wasDoubted(d delivery, from, to record.Time) bool {
	return slices.ContainsFunc(k.Merges, func(m record.Merge) bool {
		if !m.IsWaiting || m.Payload != d.Payload || m.At > to || !slices.ContainsFunc(d.to, func(s *record.Subscriber) bool { return s.ID == m.Client }) {
			return false
		}
		isDisturbed := func(n string) bool {
			return k.isImpaired(n, d.First().At, m.At) || k.cannotFetch(m.Node, n, d.First().At, m.At)
		}
		return k.isHoldingBack(m.Node, d.First().At, max(from, m.At), to) ||
			k.hasCarrier(d, m.At, isDisturbed) && (k.lacksSource(m.Client, m.Node, max(from, m.At), to) || k.isHoldingBack(m.Node, 0, max(from, m.At), to))
	})
}

// lacksSource reports whether an owner could not fetch the queue of a client from a former owner, at some time in an interval.
func (k *checker) lacksSource(client, owner string, from, to record.Time) bool {
	return k.hasPlacement(client, from, to, func(p placement) bool {
		return p.SeenBy == owner && slices.ContainsFunc(p.Sources, func(source string) bool {
			since, until := max(p.From, from-Patience)-transit, min(p.To, to)
			lacksCopy := !slices.Contains(p.Copied, source) && k.hasSuffered(record.Removed, source, 0, until) && // its name may be in use again
				k.hasHolder(source, since, until, func(holder string) bool { return k.areApart(holder, owner, since, until) })
			return lacksCopy || p.awaits(source) && k.cannotFetch(owner, source, since, until)
		})
	})
}

// wasOnOtherSide reports whether the latest version of the message was on another node when it was overtaken, and a cut or the lack of
// a copy kept that version out of reach.
func (k *checker) wasOnOtherSide(s swap) bool {
	overtaken := s.later.copies[0]
	sender, sent := k.findFirstSending(s.later)
	last := record.Entry{Node: s.Last().Node, At: s.First().At}
	for _, e := range k.listEntries(s.delivery, sent) {
		last = e.Entry
	}
	for _, m := range k.Merges {
		if m.Payload == s.Payload && m.Client == overtaken.by.ID && m.At >= last.At && m.At <= sent {
			last = m.Entry
		}
	}

	return s.QoS > 0 && last.Node != sender && max(s.copies[0].At, s.copies[0].Completed) > sent+k.Delay &&
		k.wasAlone(last.Node, last.At, sent) && k.areApart(last.Node, sender, sent, sent)
}

// wasOpenOnOtherSide reports whether the message arrived in order, but its PUBREL had to come from a node that was out of reach.
func (k *checker) wasOpenOnOtherSide(s swap) bool {
	arrived, overtaken := s.copies[0], s.later.copies[0]
	return arrived.At < overtaken.At && k.areApart(arrived.Node, overtaken.Node, overtaken.At, overtaken.At) &&
		k.hasPlacement(arrived.by.ID, overtaken.At, overtaken.At, func(p placement) bool {
			return p.SeenBy == overtaken.Node && p.awaits(arrived.Node)
		})
}

// cannotFetch reports whether a setting or a trouble kept an owner from reading a queue. A planned stop of the source does so only
// together with a trouble, because the second copy answers instead.
func (k *checker) cannotFetch(owner, source string, from, to record.Time) bool {
	return k.skipsSources() || k.areApart(source, owner, from, to) ||
		k.wasStopped(source, from, to) && k.hasTrouble(from, to, func(trouble) bool { return true }) ||
		k.refusesMessages(owner, from, to)
}

// refusesMessages reports whether a node was set to take no messages without a second copy, and lacked one during an interval.
func (k *checker) refusesMessages(node string, from, to record.Time) bool {
	return k.IsSet("message_store.without_copy", "refuse") && k.hasOutage(record.NoCopy, node, from, to)
}

// awaits reports whether the owner has merged neither a former owner nor its copy.
func (p placement) awaits(node string) bool {
	return node != p.Owner && slices.Contains(p.Sources, node) && (!slices.Contains(p.Copied, node) || slices.Contains(p.Returned, node))
}

// haveParted reports whether the two messages did not wait side by side and in order in the queue that delivered them.
func (k *checker) haveParted(s swap) bool {
	arrived, overtaken := s.copies[0], s.later.copies[0]
	if arrived.Connection != overtaken.Connection || k.wasQueuedLate(s) || len(k.listPaths(s.later)) > 1 {
		return true
	}
	from := k.listPaths(s.later)[0].At
	listMerges := func(payload string, until record.Time) (list []record.Merge) {
		for _, m := range k.Merges {
			if m.Payload == payload && m.Client == arrived.by.ID && (m.At >= from || m.IsWaiting) && m.At <= until {
				m.Payload = ""
				list = append(list, m)
			}
		}
		return list
	}
	return !slices.Equal(listMerges(s.Payload, arrived.Completed), listMerges(s.later.Payload, overtaken.Completed))
}

// wasResentPastDeadNode reports whether a QoS 1 message was waiting on a node that is down, and has first arrived from a later attempt.
func (k *checker) wasResentPastDeadNode(s swap) bool {
	sent, overtaken := s.later.First().At, s.later.copies[0].At
	return s.QoS == 1 && s.Last().At > sent && slices.ContainsFunc(k.listEntries(s.delivery, sent), func(e entry) bool {
		return !k.isRunning(e.Node, overtaken, overtaken)
	})
}

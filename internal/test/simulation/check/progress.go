package check

import (
	"slices"
	"strings"
	"time"

	"github.com/mqadmin/mqadmin/internal/test/simulation/record"
)

// Patience is how long a connected subscriber with room may wait for an acknowledged message. It covers the pause
// while the cluster notices that an unrelated node has failed.
const Patience = 8 * time.Second

// delay is a message that had not arrived when it was due at an idle subscriber.
type delay struct {
	delivery
	idle *record.Subscriber
	due  record.Time
}

// checkProgress reports a message that has kept an idle subscriber waiting. The time in which faults overlap does not count.
// The workload ends with new connections, which would otherwise hide a queue that is stuck.
func (k *checker) checkProgress(d delivery, all []delivery) {
	if len(d.copies) == 0 || d.copies[0].At < d.Acknowledged+Patience || k.detectsSlowly() {
		return
	}
	arrived := d.copies[0].At
	if len(d.withheld) > 0 {
		arrived = min(arrived, d.withheld[0].At)
	}
	turns := k.listOlderAttempts(d, all)
	for _, s := range d.to {
		for _, calm := range k.listCalms() {
			due := k.findDueInCalm(calm, d, s, turns, arrived)
			if due < min(arrived, calm.To) && !k.belongsToOther(d, s, due) {
				f := d.describe(record.KindLate, "%s had room for %s until %.3f, but it arrived at %.3f", s.ID, d.Payload, due.Seconds(), arrived.Seconds())
				k.judge(findExcuses(k, delay{d, s, due}, k.rules.late), f)
				break
			}
		}
	}
}

// findDueInCalm returns the time at which a message was due at a subscriber, counted from the beginning of a calm. The count begins
// again at each of the turns that listOlderAttempts returns.
func (k *checker) findDueInCalm(calm record.Interval, d delivery, s *record.Subscriber, turns []record.Time, arrived record.Time) record.Time {
	since, wait := calm.From, Patience+takeoverCommits*k.SlowCommit
	if since > 0 && d.First().At < since {
		since += d.Delay // a wrong clock can make the delay begin again
	}
	due := k.findDueSince(since, d, s, wait)
	for _, turn := range turns {
		if since < turn && turn <= due && due < arrived {
			due = k.findDueSince(turn, d, s, wait)
		}
	}
	return due
}

// listOlderAttempts returns the times at which the older jobs of a topic have arrived while a job with by_topic was waiting. Each
// of them is progress, although the member is idle in between.
func (k *checker) listOlderAttempts(d delivery, all []delivery) (times []record.Time) {
	if !d.to.isGroup() || !k.ordersTopics(d.to) {
		return nil
	}
	for _, older := range all {
		if older.Topic != d.Topic || older.First().At+older.Delay > d.Acknowledged+d.Delay {
			continue
		}
		for _, a := range older.copies {
			if d.Acknowledged < a.At && a.At < d.copies[0].At {
				times = append(times, a.At)
			}
		}
	}
	slices.Sort(times)
	return times
}

// findDue returns the first time at which a subscriber has been connected, idle and reachable for a while since a
// message was acknowledged, or record.Never.
func (k *checker) findDue(d delivery, s *record.Subscriber, wait time.Duration) record.Time {
	return k.findDueSince(0, d, s, wait)
}

func (k *checker) findDueSince(turn record.Time, d delivery, s *record.Subscriber, wait time.Duration) record.Time {
	granting := k.listGrantingNodes(d)
	for _, c := range s.Connections {
		ready, limit := max(turn, d.Acknowledged+d.Delay, c.Accepted), min(c.To, k.End)
		if !s.Durable || s.Expiry > 0 {
			ready = max(ready, c.Subscribed)
		}
		for start := ready; start+wait < limit; start += transit {
			end := k.addWork(s, start, wait)
			isBlocked := func(n string) bool { return k.areApart(n, c.Node, start, end) || k.isSuspended(n, start, end) }
			isConnected := end < limit && !k.areApart(c.Node, clients, start, end)
			if isConnected && !slices.ContainsFunc(slices.Concat(k.listCarriers(d, s, end), granting, k.listAwaited(d, s, start, end)), isBlocked) {
				return end
			}
		}
	}
	return record.Never
}

// listAwaited returns the nodes for whose older messages the queue of a subscriber has waited during an interval, and their holders.
func (k *checker) listAwaited(d delivery, s *record.Subscriber, from, to record.Time) (nodes []string) {
	for _, w := range k.Waits {
		if w.Client == s.ID && w.Overlaps(from, to) {
			nodes = append(nodes, w.Awaited)
		}
	}
	return append(nodes, k.listStandIns(d, nodes, to)...)
}

// listGrantingNodes returns the nodes that have had publishers, if the message is a job with by_topic. Any of them may have an older job
// of the topic, so each is on the path of this one.
func (k *checker) listGrantingNodes(d delivery) (nodes []string) {
	if !d.to.isGroup() || !k.ordersTopics(d.to) {
		return nil
	}
	for _, p := range k.Publishers {
		for _, c := range p.Connections {
			if !slices.Contains(nodes, c.Node) {
				nodes = append(nodes, c.Node)
			}
		}
	}
	return nodes
}

// addWork returns the time at which a subscriber has been idle for wait since start. Each message occupies it for its
// work and for the round trips of the exchange, which lost segments can make longer.
func (k *checker) addWork(s *record.Subscriber, start record.Time, wait time.Duration) record.Time {
	end := start + wait
	var busyUntil record.Time
	for _, r := range s.Receipts {
		ended := min(r.Completed, s.Connections[r.Connection].To)
		if r.At <= end && ended >= start {
			exchange := min(ended-max(r.At, busyUntil), s.Work+transit)
			end += max(s.Work, exchange) + 6*k.Delay + 4*k.Latency
		}
		busyUntil = ended
	}
	return end
}

// isSuspended reports whether the settings let a node stop its work at some time in an interval.
func (k *checker) isSuspended(node string, from, to record.Time) bool {
	needsQuorum := !k.servesFully() && k.hasOutage(record.NoQuorum, node, from, to)
	return needsQuorum || k.refusesMessages(node, from, to)
}

// refusesMessages reports whether a node was set to take no messages without a second copy, and lacked one during an interval.
func (k *checker) refusesMessages(node string, from, to record.Time) bool {
	return k.IsSet("message_store.without_copy", "refuse") && k.hasOutage(record.NoCopy, node, from, to)
}

// belongsToOther reports whether by_topic had assigned the topic of a job to another member while the job was waiting. That member
// has received the topic, or is on a node that could not store it or was letting it finish before a stop.
func (k *checker) belongsToOther(d delivery, member *record.Subscriber, due record.Time) bool {
	if !k.ordersTopics(d.to) {
		return false
	}
	from := due - Patience
	isBlocked := func(n string) bool {
		return k.wasStopped(n, due, due) || k.hasSuffered(record.Down, n, due, due) || k.hasOutage(record.NoDisk, n, from, due)
	}
	hasTopic := func(r record.Receipt) bool {
		return strings.Contains(r.Payload, ":"+d.Topic+":") && r.At > from && r.At < due
	}
	return member != d.copies[0].by || slices.ContainsFunc(d.to, func(s *record.Subscriber) bool {
		return s != member && (slices.ContainsFunc(k.listHosts(&s.Client, from, due), isBlocked) || slices.ContainsFunc(s.Receipts, hasTopic))
	})
}

// hasWaitedForOutcome reports whether a node that may have delivered the message was out of reach. It has handled the message, or
// has stored the copy of a node that did, while that one was down or unreachable.
func (k *checker) hasWaitedForOutcome(d delay) bool {
	from := d.due - Patience
	path := k.listPath(d.delivery, d.due)
	askers := append(k.listHosts(&d.idle.Client, d.due, d.due), path...)
	isSuspended := func(node string) bool { return k.isSuspended(node, from, d.due) }
	isApart := func(node string) bool {
		return slices.ContainsFunc(askers, func(asker string) bool { return k.areApart(node, asker, from, d.due) })
	}
	return slices.ContainsFunc(path, isSuspended) || slices.ContainsFunc(append(k.listStandIns(d.delivery, path, d.due), path...), isApart)
}

func (k *checker) hasWaitedForResent(d delay) bool { return k.wasHeldAsResent(d.delivery, d.due) }

// wasHeldAsResent reports whether the node of a QoS 2 message had got it, or an older one of its topic, as a repeated PUBLISH, and could
// not ask another node about that until some time. Jobs do not wait behind each other.
func (k *checker) wasHeldAsResent(d delivery, until record.Time) bool {
	at := d.Last().Node
	isResent := func(m *record.Message) bool {
		isRepeat := func(a record.Attempt) bool {
			return a.Node == at && a.At <= d.Acknowledged && k.lacksAnyNode(at, a.At, until)
		}
		isAhead := m == d.Message || m.QoS == 2 && m.Topic == d.Topic && !d.to.isGroup()
		return isAhead && len(m.Attempts) > 1 && slices.ContainsFunc(m.Attempts[1:], isRepeat)
	}
	return d.QoS == 2 && slices.ContainsFunc(k.Publishers, func(p *record.Publisher) bool { return slices.ContainsFunc(p.Messages, isResent) })
}

// lacksAnyNode reports whether some node was out of reach of another one both at the beginning and at the end of an interval.
func (k *checker) lacksAnyNode(asker string, from, to record.Time) bool {
	isApart := func(from, to record.Time) bool {
		return slices.ContainsFunc(k.Faults, func(f record.Fault) bool {
			return slices.ContainsFunc(slices.Concat(f.Nodes, f.Peers), func(n string) bool { return n != asker && n != clients && k.areApart(n, asker, from, to) })
		})
	}
	return isApart(from, from+transit) && isApart(to-Patience, to)
}

// hasWaitedForMember reports whether the job was with a member whose connection had broken. It waits until the broker can notice that,
// and at QoS 2 until a durable member returns [MQTT-4.8.2-4].
func (k *checker) hasWaitedForMember(d delay) bool {
	return slices.ContainsFunc(k.listDispatches(d.delivery, d.due), func(x record.Dispatch) bool {
		member, arrived := d.to.find(x.Client), d.copies[0]
		wasSent := arrived.by == member && (arrived.Dup || k.hasReset(&member.Client, x.At, arrived.At))
		isBound := wasSent && member != d.idle && member.Durable && d.isAtMostOnce()
		return slices.ContainsFunc(member.Connections, func(c record.Connection) bool {
			hadJob := c.Node == x.Node || c.To > x.At
			staysWithMember := isBound || k.isHung(member, c, d.due)
			return hadJob && c.From < d.due && c.To < arrived.At && k.isBroken(c) && staysWithMember
		})
	})
}

// isHung reports whether a client had left a connection open, and no later one could have told its node so in time.
func (k *checker) isHung(s *record.Subscriber, c record.Connection, due record.Time) bool {
	return c.IsAbandoned && !slices.ContainsFunc(s.Connections, func(next record.Connection) bool {
		return next.From >= c.To && next.Accepted < due-Patience && !k.areApart(next.Node, c.Node, next.Accepted, due)
	})
}

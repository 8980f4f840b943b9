package check

import (
	"slices"
	"strings"

	"github.com/mqadmin/mqadmin/internal/test/simulation/record"
)

// swap is a message that arrived after one that was published later.
type swap struct {
	delivery
	later delivery
}

// listFlows returns the sequences of delivered messages whose order is promised: those of one publisher, topic and QoS
// at one subscriber. Nothing orders QoS 0 across a publisher's connections, and a group has an order only by_topic.
// Unless the run is strict, that holds only among the jobs that have passed through the same partitions.
func (k *checker) listFlows(deliveries []delivery) (flows [][]delivery) {
	type key struct {
		from, to, topic, route string
		qos                    byte
		connection             int
	}
	index := map[key]int{}
	for _, d := range deliveries {
		if len(d.copies) == 0 || d.Delay > 0 || d.to.isGroup() && !k.ordersTopics(d.to) {
			continue
		}
		if a := d.copies[0]; !a.by.Durable && len(d.Attempts) > 1 && d.First().At < a.by.Connections[a.Connection].Subscribed {
			continue // it was published before the subscription, and arrived only because it was resent
		}
		f := key{from: d.from.ID, to: d.copies[0].by.ID, topic: d.Topic, qos: d.QoS}
		if !k.IsStrict {
			f.route = k.describeRoute(d)
		}
		if d.QoS == 0 {
			f.connection = d.First().Connection
		}
		if _, ok := index[f]; !ok {
			index[f], flows = len(flows), append(flows, nil)
		}
		flows[index[f]] = append(flows[index[f]], d)
	}
	return flows
}

// checkOrder compares each message with the later one that arrived first. No order is promised while faults overlap.
func (k *checker) checkOrder(flow []delivery) {
	earliest := flow[len(flow)-1]
	for _, d := range slices.Backward(flow) {
		if d.copies[0].Position <= earliest.copies[0].Position {
			earliest = d
			continue
		}
		if slices.ContainsFunc(d.copies, func(a arrival) bool { return a.by == d.copies[0].by && a.Position < earliest.copies[0].Position }) {
			continue // a client that delivers at PUBREL has got a duplicate late, which checkDuplicates judges
		}
		s := swap{d, earliest}
		if k.isInOverlap(s) {
			continue
		}
		f := d.describe(record.KindOrder, "%s got %s after %s", d.copies[0].by.ID, d.Payload, earliest.Payload)
		f.Payloads = append(f.Payloads, earliest.Payload)
		k.judge(findExcuses(k, s, k.rules.order), f)
	}
}

// describeRoute names the partitions and members that a delivered job has passed.
func (k *checker) describeRoute(d delivery) string {
	var stops []string
	for _, x := range k.listDispatches(d, d.copies[0].At) {
		stops = append(stops, d.First().Node, d.Last().Node, x.Dispatcher, x.Client)
	}
	for _, r := range k.Refusals {
		if d.to.isGroup() && r.Payload == d.Payload {
			stops = append(stops, r.Node, r.Client)
		}
	}
	return strings.Join(stops, " ")
}

// haveParted reports whether the later message was queued first, or could be sent while the earlier one was withheld or in another queue.
// Two messages that stay side by side have no excuse.
func (k *checker) haveParted(s swap) bool {
	overtaken := s.later.copies[0]
	own, stops := k.listSteps(s.delivery, overtaken.At, queued), k.listSteps(s.later, overtaken.At, queued)
	if len(stops) == 0 { // a queue that reads from a spool leaves no entry
		return s.First().Node != s.later.Last().Node
	}
	isWithheld := k.countWithheld(s.delivery, overtaken) > k.countWithheld(s.later, overtaken)
	if isWithheld || len(own) == 0 || compareSteps(own[0], stops[0]) > 0 {
		return true
	}
	arrived := s.copies[0]
	hasFollowed := slices.ContainsFunc(k.listSteps(s.delivery, arrived.At, queued), func(x step) bool { return x.node == arrived.Node })
	return hasFollowed && slices.ContainsFunc(stops, func(stop step) bool {
		if overtaken.Dup { // any of its nodes may have sent it first [MQTT-4.4.0-1]
			return findNodeBefore(own, stop) != stop.node
		}
		stop.at = max(stop.at, overtaken.by.Connections[overtaken.Connection].Accepted-k.Delay)
		return stop.node == overtaken.Node && findNodeBefore(own, stop) != stop.node
	})
}

// countWithheld returns how often the node of an arrival had withheld a message by then.
func (k *checker) countWithheld(d delivery, before arrival) int {
	return len(slices.DeleteFunc(k.listSteps(d, before.At, withheld), func(s step) bool { return s.node != before.Node }))
}

// findNodeBefore returns the node of the last step before another one, or "".
func findNodeBefore(steps []step, limit step) (node string) {
	for _, s := range steps {
		if compareSteps(s, limit) < 0 {
			node = s.node
		}
	}
	return node
}

// wasOvertakenOutOfReach reports whether the message waited on or for a node that a fault or a setting had separated from the later one.
func (k *checker) wasOvertakenOutOfReach(s swap) bool {
	from, to := s.later.First().At, s.later.copies[0].At
	if len(k.listSteps(s.delivery, to, withheld)) > 0 { // it is withheld until the next attempt to reach that node, for which Patience allows
		from = max(s.First().At, from-Patience)
	}
	own, later := k.listPath(s.delivery, to), k.listPath(s.later, to)
	own = append(own, k.listStandIns(s.delivery, own, to)...)
	return k.haveParted(s) && !k.haveOnePath(s) && slices.ContainsFunc(own, func(node string) bool {
		return slices.ContainsFunc(later, func(other string) bool {
			isApart := k.hasTrouble(from, to, func(t trouble) bool { return k.keepsApart(t, node, other, from, to) && !s.hasBypassed(t) })
			isSkipped := k.skipsSources() || k.refusesMessages(node, from, to) || k.refusesMessages(other, from, to)
			return node != other && (isApart || isSkipped)
		})
	})
}

// haveOnePath reports whether both messages went from the same disk to the same queue, and the earlier one was not withheld there.
// A fault delays them together then.
func (k *checker) haveOnePath(s swap) bool {
	from, to := s.First().At, s.later.copies[0].At
	origins := slices.Compact(append(listOrigins(s.Message), listOrigins(s.later.Message)...))
	hosts := k.listHosts(&s.copies[0].by.Client, from, to, origins...)
	isSameDisk := len(origins) == 1 && !k.hasSuffered(record.Removed, origins[0], from, to)
	return isSameDisk && len(hosts) == 1 && !s.to.isGroup() && len(k.listSteps(s.delivery, to, withheld)) == 0
}

// hasBypassed reports whether the message arrived right after the later one, while a node was still down. It has not waited for that node.
func (s swap) hasBypassed(t trouble) bool {
	arrived := s.copies[0].At
	isDown := t.Has(record.Down) && !t.Has(record.Removed) && !t.hits(s.copies[0].Node)
	return isDown && t.From < s.later.First().At && arrived < t.repaired && arrived < s.later.copies[0].At+transit
}

// wasPassedWhileResent reports whether the message was waiting as a resent one, or behind one, when another node accepted the later message.
func (k *checker) wasPassedWhileResent(s swap) bool {
	return s.later.Last().Node != s.Last().Node && k.wasHeldAsResent(s.delivery, s.later.copies[0].At)
}

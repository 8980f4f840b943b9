package check

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/mqadmin/mqadmin/internal/test/simulation/record"
)

// audience must get each message once. It is one subscriber, or the members of a shared group.
type audience []*record.Subscriber

func (a audience) isGroup() bool { return a[0].Group != "" }

func (a audience) String() string {
	if a.isGroup() {
		return "group " + a[0].Group
	}
	return a[0].ID
}

// arrival is a receipt with its subscriber.
type arrival struct {
	record.Receipt
	by *record.Subscriber
}

// delivery is one message on its way to one audience.
type delivery struct {
	*record.Message
	from *record.Publisher
	to   audience
	// copies were passed to an application. withheld reached a client, but not its application.
	copies, withheld []arrival
}

func (d delivery) describe(kind record.Kind, format string, args ...any) record.Finding {
	f := record.Finding{Kind: kind, Text: fmt.Sprintf(format, args...), Payloads: []string{d.Payload}, Clients: []string{d.from.ID}}
	for _, s := range d.to {
		f.Clients = append(f.Clients, s.ID)
	}
	return f
}

func indexArrivals(r *record.Run) map[string][]arrival {
	index := map[string][]arrival{}
	for _, s := range r.Subscribers {
		for _, receipt := range s.Receipts {
			index[receipt.Payload] = append(index[receipt.Payload], arrival{receipt, s})
		}
	}
	for _, list := range index {
		slices.SortStableFunc(list, func(a, b arrival) int { return cmp.Compare(a.At, b.At) })
	}
	return index
}

func (k *checker) listAudiences() (all []audience) {
	for _, s := range k.Subscribers {
		if i := slices.IndexFunc(all, func(a audience) bool { return a.isGroup() && a[0].Group == s.Group }); i >= 0 {
			all[i] = append(all[i], s)
		} else {
			all = append(all, audience{s})
		}
	}
	return all
}

func (k *checker) listDeliveries(to audience) (all []delivery) {
	for _, p := range k.Publishers {
		for _, m := range p.Messages {
			if slices.Contains(to[0].Topics, m.Topic) {
				d := delivery{Message: m, from: p, to: to}
				d.copies, d.withheld = k.findArrivals(m.Payload, to)
				all = append(all, d)
			}
		}
	}
	return all
}

func (k *checker) findArrivals(payload string, to audience) (copies, withheld []arrival) {
	for _, a := range k.arrivals[payload] {
		switch {
		case !slices.Contains(to, a.by):
		case a.Position > 0:
			copies = append(copies, a)
		default:
			withheld = append(withheld, a)
		}
	}
	return copies, withheld
}

// isPromised reports whether a message was acknowledged, and one subscription of the audience lasted from its
// publication until it should have arrived. A clean subscription ends with its connection. A declared group needs none.
func (k *checker) isPromised(d delivery) bool {
	if d.Acknowledged == record.Never {
		return false
	}
	until := d.Acknowledged
	for _, s := range d.to {
		until = max(until, k.addWork(s, d.Acknowledged, 2*time.Second))
	}
	return d.to.isGroup() && k.Counts.IsDeclared || slices.ContainsFunc(d.to, func(s *record.Subscriber) bool {
		return slices.ContainsFunc(s.Connections, func(c record.Connection) bool {
			return c.Subscribed < d.First().At && (s.Durable || c.To > until)
		})
	})
}

func (k *checker) checkLoss(d delivery) {
	if len(d.copies) == 0 && k.isPromised(d) {
		k.judge(findExcuse(k, d, k.allowed.lost), d.describe(record.KindLost, "%v lacks %s", d.to, d.Payload))
	}
}

// duplicate is a further copy of a message, with the copy before it.
type duplicate struct {
	delivery
	first, second arrival
}

// isAtMostOnce reports whether the message is delivered at QoS 0 or 2.
func (d delivery) isAtMostOnce() bool { return min(d.QoS, d.to[0].QoS) != 1 }

// checkDuplicates requires an excuse for each further copy. QoS 0 is never sent again, but a declared group
// stores it as a job, and the record of its loan can be destroyed.
func (k *checker) checkDuplicates(d delivery) {
	for i := 1; i < len(d.copies) && d.isAtMostOnce(); i++ {
		var excuse Allowance
		switch again := (duplicate{d, d.copies[i-1], d.copies[i]}); {
		case d.QoS == 2:
			excuse = findExcuse(k, again, k.allowed.twice)
		case len(k.listLoans(d, again.second.At)) > 1 && k.wasProgressLost(again):
			excuse = allowDestroyed
		}
		k.judge(excuse, d.describe(record.KindTwice, "%v got %s again at %.3f", d.to, d.Payload, d.copies[i].At.Seconds()))
	}
}

// swap is a message that arrived after one that was published later.
type swap struct {
	delivery
	later delivery
}

// listFlows returns the sequences of delivered messages whose order is promised: those of one publisher, topic and QoS
// at one subscriber. Nothing orders QoS 0 across a publisher's connections, and a group has an order only by_topic,
// among the jobs that have passed through the same partitions.
func (k *checker) listFlows(deliveries []delivery) (flows [][]delivery) {
	type key struct {
		from, to, topic, route string
		qos                    byte
		connection             int
	}
	index := map[key]int{}
	for _, d := range deliveries {
		if len(d.copies) == 0 || d.to.isGroup() && !k.IsSet("shared_subscription_policy", "by_topic") {
			continue
		}
		if a := d.copies[0]; !a.by.Durable && len(d.Attempts) > 1 && d.First().At < a.by.Connections[a.Connection].Subscribed {
			continue // it was published before the subscription, and arrived only because it was resent
		}
		f := key{from: d.from.ID, to: d.copies[0].by.ID, topic: d.Topic, route: k.describeRoute(d), qos: d.QoS}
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

// checkOrder compares each message with the later one that arrived first.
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
		f := d.describe(record.KindOrder, "%s got %s after %s", d.copies[0].by.ID, d.Payload, earliest.Payload)
		f.Payloads = append(f.Payloads, earliest.Payload)
		k.judge(findExcuse(k, swap{d, earliest}, k.allowed.order), f)
	}
}

package check

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/mqadmin/mqadmin/internal/test/simulation/record"
)

// audience must get each message once. It is one subscriber, or the members of a shared group.
type audience []*record.Subscriber

func (a audience) isGroup() bool { return a[0].Group != "" }

// find returns the subscriber with a client id, or nil.
func (a audience) find(id string) *record.Subscriber {
	if i := slices.IndexFunc(a, func(s *record.Subscriber) bool { return s.ID == id }); i >= 0 {
		return a[i]
	}
	return nil
}

func (a audience) String() string {
	if a.isGroup() {
		return "group " + a[0].Group
	}
	return a[0].ID
}

// findGroup returns the zero value for an audience that is not a group.
func (k *checker) findGroup(a audience) record.Group {
	return *cmp.Or(k.Groups[a[0].Group], &record.Group{})
}

func (k *checker) ordersTopics(a audience) bool {
	return cmp.Or(k.findGroup(a).Policy, k.Settings["shared_subscription_policy"]) == "by_topic"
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

// isAtMostOnce reports whether the message is delivered at QoS 0 or 2.
func (d delivery) isAtMostOnce() bool { return min(d.QoS, d.to[0].QoS) != 1 }

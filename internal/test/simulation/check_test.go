package simulation_test

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/mqadmin/mqadmin/internal/cluster/meta/state"
	"github.com/mqadmin/mqadmin/internal/engine/queue"
	"github.com/mqadmin/mqadmin/internal/engine/session"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/test/simulation"
)

// A findingKind names a broken promise. DESIGN.md explains each.
type findingKind string

const (
	kindLost         findingKind = "lost"
	kindTwice        findingKind = "twice"
	kindOrder        findingKind = "order"
	kindSession      findingKind = "session"
	kindOwner        findingKind = "owner"
	kindLeftover     findingKind = "leftover"
	kindRetained     findingKind = "retained"
	kindWillLost     findingKind = "will-lost"
	kindWillLate     findingKind = "will-late"
	kindWillTwice    findingKind = "will-twice"
	kindWillStale    findingKind = "will-stale"
	kindWillUnwanted findingKind = "will-unwanted"
	kindStart        findingKind = "start"
	kindOperator     findingKind = "operator"
	kindStuck        findingKind = "stuck"
)

// finding is one broken promise.
type finding struct {
	kind findingKind
	text string
	// payload and clients select the events that are printed with it. Without a payload, those before at are.
	payload string
	clients []string
	at      time.Time
}

// mayPass reports whether a finding can disappear by waiting.
func (f finding) mayPass() bool {
	return slices.Contains([]findingKind{kindLost, kindOwner, kindLeftover, kindRetained, kindWillLost}, f.kind)
}

// checker compares what the clients sent and received with the promises, at one moment.
type checker struct {
	w        *workload
	received map[*subscriber]map[string][]simulation.Received // by payload
	losses   map[simulation.Lost]int
	findings []finding
	allowed  map[allowance]int
}

// verify waits until nothing is missing, or for recoveryTime, and returns the final check.
func (w *workload) verify() *checker {
	if w.hasFailed() {
		return &checker{w: w, findings: w.findings}
	}
	if k := w.checkWhenSettled(); slices.ContainsFunc(k.findings, finding.mayPass) {
		return k
	}
	quiet := time.Now().Add(3 * time.Second) // for duplicates, and for wills that should have been cancelled
	for _, d := range w.devices {
		if due := d.ended.Add(d.delay + willMargin); due.After(quiet) {
			quiet = due
		}
	}
	time.Sleep(time.Until(quiet))
	return w.checkWhenSettled() // a late will may be on its way
}

// checkWhenSettled repeats the check, for a limited time, while it has findings that can disappear by waiting.
func (w *workload) checkWhenSettled() *checker {
	deadline := time.Now().Add(recoveryTime / 2)
	for wait := time.Second; ; wait += wait / 2 {
		if k := w.check(); !slices.ContainsFunc(k.findings, finding.mayPass) || !time.Now().Before(deadline) {
			return k
		}
		time.Sleep(wait)
		w.connectAll()
	}
}

func (w *workload) check() *checker {
	k := &checker{
		w: w, received: map[*subscriber]map[string][]simulation.Received{}, losses: w.c.Losses(),
		findings: slices.Clone(w.findings), allowed: map[allowance]int{},
	}
	for _, n := range w.nodes() {
		if !n.Running() {
			_, err := n.Ended()
			k.report(kindStart, "", nil, "%s has ended by itself: %v", n.Name, err)
			return k
		}
	}
	groups := map[string][]*subscriber{}
	for _, s := range w.subs {
		k.received[s] = map[string][]simulation.Received{}
		for _, r := range s.Got() {
			k.received[s][r.Payload] = append(k.received[s][r.Payload], r)
		}
		if s.group != "" {
			groups[s.group] = append(groups[s.group], s)
			continue
		}
		k.checkDelivery(s.ID, s)
		k.checkOrder(s)
	}
	for name, members := range groups {
		k.checkDelivery("group "+name, members...)
	}
	for _, d := range w.devices {
		k.checkWill(d)
	}
	k.checkSessions()
	k.checkLeftovers()
	k.checkRetained()
	return k
}

func (k *checker) report(kind findingKind, payload string, clients []string, format string, args ...any) {
	k.findings = append(k.findings, finding{kind: kind, text: fmt.Sprintf(format, args...), payload: payload, clients: clients, at: time.Now()})
}

// delivery is one message on its way to a session or to a shared group.
type delivery struct {
	*simulation.Sending
	from   *publisher
	to     []*subscriber // the first one is durable if any is
	copies []simulation.Received
}

// isExpected reports whether the subscription existed from the publication until the message must have arrived.
func (d delivery) isExpected() bool {
	s := d.to[0]
	if d.Retain || s.filter == "t/0" && d.Topic != "t/0" {
		return false
	}
	return slices.ContainsFunc(s.subscribed, func(i interval) bool {
		return d.Began.After(i.from) && (i.to.IsZero() || d.KeptAt.Add(2*time.Second).Before(i.to))
	})
}

// checkDelivery closes the account of a session or group: each acknowledged message was delivered, or is
// counted in `losses` under a limit that the plan has set. No message waits, as all clients are connected.
// Messages of QoS 0 and 2 must not arrive twice.
func (k *checker) checkDelivery(name string, to ...*subscriber) {
	var ids []string
	for _, s := range to {
		ids = append(ids, s.ID)
	}
	var missing []delivery
	for _, p := range k.w.pubs {
		for _, m := range p.sent {
			d := delivery{Sending: m, from: p, to: to}
			for _, s := range to {
				d.copies = append(d.copies, k.received[s][m.Payload]...)
			}
			slices.SortStableFunc(d.copies, func(a, b simulation.Received) int { return a.At.Compare(b.At) })
			once := m.QoS == 0 || m.QoS == 2 && to[0].qos == 2
			switch {
			case len(d.copies) == 0 && m.Kept && d.isExpected() && !k.excuseLoss(d):
				missing = append(missing, d)
			case len(d.copies) > 1 && once && !k.excuseDuplicate(d):
				k.report(kindTwice, m.Payload, append([]string{p.ID}, ids...), "%s got %s %d times", name, m.Payload, len(d.copies))
			}
		}
	}
	counted := k.countDropped(to)
	if len(missing) <= counted {
		k.allowed[allowLimit] += len(missing)
		return
	}
	slices.SortFunc(missing, func(a, b delivery) int { return a.Began.Compare(b.Began) })
	first, last := missing[0], missing[len(missing)-1]
	k.report(kindLost, first.Payload, append(ids, first.from.ID), "%s lacks %d acknowledged messages, from %s to %s (%.3f); limits explain %d; queues: %s",
		name, len(missing), first.Payload, last.Payload, k.w.c.History.Seconds(last.Began), counted, k.describeQueues(ids))
}

// describeQueues lists the queues of some clients on all nodes, which shows whether a missing message is only stuck.
func (k *checker) describeQueues(ids []string) string {
	var queues []string
	for _, n := range k.w.nodes() {
		n.Parts().Queues.Each(func(q queue.Info) bool {
			if slices.Contains(ids, q.ID.ClientID) {
				queues = append(queues, fmt.Sprintf("%s on %s (%v, %d waiting, %d in flight)", q.ID.ClientID, n.Name, q.State, q.Pending, q.Inflight))
			}
			return true
		})
	}
	return strings.Join(queues, ", ")
}

// countDropped returns how many messages for the subscribers `losses` attributes to the limits of the plan.
func (k *checker) countDropped(to []*subscriber) (n int) {
	if !k.w.plan.limitsQueues() {
		return 0
	}
	n = k.losses[simulation.Lost{Reason: "spool_full"}] // the sender does not know the receivers
	if to[0].group != "" {
		n += k.losses[simulation.Lost{Reason: "no_member"}] + k.countGroupsFull()
	}
	for _, s := range to {
		n += k.losses[simulation.Lost{Client: s.ID, Reason: "queue_full"}]
	}
	return n
}

// countGroupsFull returns the losses as queue_full that name no client: all members of a group were full.
func (k *checker) countGroupsFull() (n int) {
	for lost, count := range k.losses {
		switch {
		case lost.Reason != "queue_full":
		case lost.Client == "": // the total
			n += count
		default:
			n -= count
		}
	}
	return n
}

// checkOrder checks that the messages of one publisher, topic and QoS first arrived in the order of their publication.
func (k *checker) checkOrder(s *subscriber) {
	type flow struct {
		topic string
		qos   byte
	}
	position := map[string]int{}
	for i, r := range slices.Backward(s.Got()) {
		position[r.Payload] = i
	}
	for _, p := range k.w.pubs {
		earliest := map[flow]delivery{} // of the later messages, the one that arrived first
		for _, m := range slices.Backward(p.sent) {
			d, f := delivery{Sending: m, from: p, to: []*subscriber{s}, copies: k.received[s][m.Payload]}, flow{m.Topic, m.QoS}
			later, ok := earliest[f]
			switch {
			case len(d.copies) == 0:
			case !ok || position[m.Payload] < position[later.Payload]:
				earliest[f] = d
			case !k.excuseDisorder(d, later):
				k.report(kindOrder, m.Payload, []string{s.ID, p.ID}, "%s got %s after %s", s.ID, m.Payload, later.Payload)
			}
		}
	}
}

// checkSessions checks that each client id has at most one connection, and that no durable session has disappeared.
func (k *checker) checkSessions() {
	owners := map[string][]string{}
	for _, n := range k.w.nodes() {
		n.Parts().Sessions.Each(func(i session.Info) bool {
			if i.State == queue.Online {
				owners[i.ID.ClientID] = append(owners[i.ID.ClientID], n.Name)
			}
			return true
		})
	}
	for id, nodes := range owners {
		if len(nodes) > 1 {
			k.report(kindOwner, "", []string{id}, "%s is connected to %v", id, nodes)
		}
	}
	for _, s := range k.w.subs {
		if n := s.Stale(); n > 0 {
			k.report(kindOwner, "", []string{s.ID}, "%s still has %d former connections", s.ID, n)
		}
		if s.Resets() > 0 && !k.excuseResets() {
			k.report(kindSession, "the session is gone", []string{s.ID}, "the session of %s was missing %d times", s.ID, s.Resets())
		}
	}
}

// checkLeftovers checks that no move and no exchange is incomplete, and that the spools are empty.
func (k *checker) checkLeftovers() {
	view := k.w.c.Nodes[0].Parts().Meta.View()
	view.Sessions(message.SessionID{}, func(s *state.Session) bool {
		for _, source := range s.Sources {
			_, isMember := view.Member(source.Node)
			if r, ok := view.Replica(source.Node); isMember && !k.hasLostDisk() || !isMember && ok && s.NeedsReplica(r) {
				k.report(kindLeftover, "", []string{s.ID.ClientID}, "%s still waits for its former nodes: %+v", s.ID.ClientID, s.Sources)
				break
			}
		}
		return true
	})
	for _, s := range k.w.subs {
		open := slices.DeleteFunc(s.Unreleased(), func(payload string) bool { return k.excuseUnreleased(s, payload) })
		if len(open) > 0 && !k.hasLostDisk() {
			k.report(kindLeftover, open[0], []string{s.ID}, "%s has no PUBREL for %v", s.ID, open)
		}
	}
	for _, n := range k.w.nodes() {
		if ids := n.Parts().Queues.ListExpected(); len(ids) > 0 {
			k.report(kindLeftover, "", []string{ids[0].ClientID}, "%s has not opened the queues of %v", n.Name, ids)
		}
		if !k.w.plan.isSet("message_store.copies", "1") && !n.Parts().Replica.IsCurrent() {
			k.report(kindLeftover, "", nil, "%s has no current second copy", n.Name)
		}
	}
	if n := metric(k.w.c, "cluster_spool_bytes"); n > 0 {
		k.report(kindLeftover, "", nil, "the spools still hold %d bytes; replicas: %+v", n, view.Replicas())
	}
}

func readRetained(n *simulation.Node, topic string) string {
	packed, ok := n.Parts().Meta.View().Retained("", topic)
	if !ok {
		return ""
	}
	m, err := packed.Unpack()
	if err != nil {
		return err.Error()
	}
	return string(m.Payload)
}

// retainedValue returns the retained payload of a topic, and checks that all nodes agree on it.
func (k *checker) retainedValue(topic string) string {
	first := k.w.c.Nodes[0]
	value := readRetained(first, topic)
	for _, n := range k.w.nodes() {
		if other := readRetained(n, topic); other != value {
			k.report(kindRetained, topic, nil, "%s is %q on %s and %q on %s", topic, value, first.Name, other, n.Name)
			break
		}
	}
	return value
}

// checkRetained checks that no retained value is older than the last acknowledged one.
func (k *checker) checkRetained() {
	for _, p := range k.w.pubs {
		payload := k.retainedValue("r/" + p.ID)
		var value, last *simulation.Sending
		for _, m := range p.sent {
			if m.Retain && m.Kept {
				last = m
			}
			if m.Payload == payload {
				value = m
			}
		}
		if last != nil && payload < last.Payload && !k.excuseRetained(p, value, last) {
			k.report(kindRetained, last.Payload, []string{p.ID}, "%q is retained, but %s was acknowledged later", payload, last.Payload)
		}
	}
}

package simulation_test

import (
	"fmt"
	"slices"
	"time"

	"github.com/mqadmin/mqadmin/internal/cluster/meta/state"
	"github.com/mqadmin/mqadmin/internal/engine/group/groupinfo"
	"github.com/mqadmin/mqadmin/internal/engine/queue"
	"github.com/mqadmin/mqadmin/internal/engine/session"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/test/simulation"
	"github.com/mqadmin/mqadmin/internal/test/simulation/check"
	"github.com/mqadmin/mqadmin/internal/test/simulation/record"
)

// finish waits until nothing is missing, for a limited time, and returns the history of the run without its events.
func (w *workload) finish() *record.Run {
	if w.plan.isStrict {
		w.awaitBacklogs()
	}
	// The subscribers keep their connections at first, because a new connection would hide a queue that is stuck.
	w.awaitComplete(2 * check.Patience)
	for _, s := range w.subs {
		if s.Durable { // the new connection shows whether the session exists, and whether it repeats messages
			s.Drop()
		}
	}
	w.connectAll()
	if w.awaitComplete(recoveryTime / 2) {
		quiet := 3 * time.Second // for duplicates, and for wills that should have been cancelled
		for _, d := range w.devices {
			quiet = max(quiet, time.Until(d.ended.Add(d.delay+check.WillMargin)))
		}
		time.Sleep(quiet)
		w.awaitComplete(recoveryTime / 2) // a late will may be on its way
	}
	r := w.recordRun()
	w.logQueues()
	return r
}

// awaitComplete repeats the check while it has findings that can disappear by waiting. It returns false if they stay.
func (w *workload) awaitComplete(limit time.Duration) bool {
	deadline := time.Now().Add(limit)
	for wait := time.Second; !w.hasFailed() && time.Now().Before(deadline); wait += wait / 2 {
		if !slices.ContainsFunc(check.Run(w.recordRun()).Findings, record.Finding.MayPass) {
			return true
		}
		time.Sleep(min(wait, time.Until(deadline)))
		w.connectAll()
	}
	return false
}

// recordRun returns the history so far, without its events.
func (w *workload) recordRun() *record.Run {
	for _, n := range w.nodes() {
		if _, err := n.Ended(); !n.Running() && !w.hasFailed() {
			w.fail(record.KindStart, "%s has ended by itself: %v", n.Name, err)
		}
	}
	r := &record.Run{
		Plan: w.plan.summary(), Seed: w.plan.seed, Nodes: w.plan.countMembers(), Settings: w.plan.listEffectiveSettings(),
		IsExact: w.plan.isExact && w.plan.hasWitness, Delay: w.plan.delay, End: w.c.History.Now(),
		Faults: w.timeline.listSince(0), Evidence: w.c.Evidence(), Retained: map[string]string{}, Findings: w.listFindings(),
		Groups: map[string]*record.Group{}, IsStrict: w.plan.isStrict, HasSmallDisks: w.plan.hasSmallDisks, SlowCommit: w.plan.findSlowCommit(),
		LoadEnd: record.Time(w.endedAt.Load()), MayOverlap: !w.plan.isSequential, ReadyTimes: w.readiness.List(), HasLaggards: w.plan.hasLaggards,
	}
	if w.hasFailed() { // the clients have not finished, so their messages prove nothing
		return r
	}
	if h := w.plan.hardware; h != nil {
		r.Latency = h.syncTime + h.roundTrip
	}
	in := inspection{w, r}
	for _, p := range w.pubs {
		r.Publishers = append(r.Publishers, &record.Publisher{Client: p.Record(), Messages: p.RecordMessages(p.sent)})
		in.inspectRetained("r/" + p.ID)
	}
	for _, s := range w.subs {
		r.Subscribers = append(r.Subscribers, s.recordHistory())
	}
	for _, b := range w.builtIns {
		r.Subscribers = append(r.Subscribers, b.recordHistory())
	}
	for _, s := range r.Subscribers {
		if d, isDeclared := w.declared[s.Group]; s.Group != "" {
			dropsJobs := d.MaxMessages > 0 && d.Overflow != groupinfo.Refuse
			r.Groups[s.Group] = &record.Group{IsDeclared: isDeclared, DropsJobs: dropsJobs, BuriesUnconfirmed: d.BuriesUnconfirmed, Policy: d.Policy}
		}
	}
	for _, d := range w.devices {
		r.Devices = append(r.Devices, d.recordHistory())
		in.inspectRetained(d.topic())
	}
	in.inspectConnections()
	in.inspectLeftovers()
	return r
}

// logQueues adds the queues that have messages to the events, which shows whether a missing message is only stuck.
func (w *workload) logQueues() {
	for _, n := range w.nodes() {
		if p, ok := n.Inspect(); ok {
			p.Queues.Each(func(q queue.Info) bool {
				if q.Pending+q.Inflight > 0 {
					w.c.History.Add(q.ID.ClientID, "queue on %s at the end: %v, %d waiting, %d in flight", n.Name, q.State, q.Pending, q.Inflight)
				}
				return true
			})
		}
	}
}

// inspection adds the state of the running brokers to a history.
type inspection struct {
	w   *workload
	run *record.Run
}

func (in inspection) report(kind record.Kind, client, format string, args ...any) {
	in.run.Findings = append(in.run.Findings, record.Finding{Kind: kind, Text: fmt.Sprintf(format, args...), Clients: []string{client}})
}

// inspectConnections checks that each client id has at most one connection.
func (in inspection) inspectConnections() {
	owners := map[string][]string{}
	for _, n := range in.w.nodes() {
		n.Parts().Sessions.Each(func(i session.Info) bool {
			if i.State == queue.Online {
				owners[i.ID.ClientID] = append(owners[i.ID.ClientID], n.Name)
			}
			return true
		})
	}
	for id, nodes := range owners {
		if len(nodes) > 1 {
			in.report(record.KindOwner, id, "%s is connected to %v", id, nodes)
		}
	}
	for _, s := range in.w.subs {
		if n := s.Stale(); n > 0 {
			in.report(record.KindOwner, s.ID, "%s still has %d former connections", s.ID, n)
		}
	}
}

// listMovingSessions returns the sessions that still wait for the messages of a former node.
func (w *workload) listMovingSessions() (moving []*state.Session) {
	view := w.c.Nodes[0].Parts().Meta.View()
	view.Sessions(message.SessionID{}, func(s *state.Session) bool {
		for _, source := range s.Sources {
			_, isMember := view.Member(source.Node)
			if r, ok := view.Replica(source.Node); isMember || ok && s.NeedsReplica(r) {
				moving = append(moving, s)
				break
			}
		}
		return true
	})
	return moving
}

// inspectLeftovers checks that no move is incomplete, and that all copies are current.
func (in inspection) inspectLeftovers() {
	for _, s := range in.w.listMovingSessions() {
		in.report(record.KindLeftover, s.ID.ClientID, "%s still waits for its former nodes: %+v", s.ID.ClientID, s.Sources)
	}
	for _, n := range in.w.nodes() {
		in.inspectQueues(n)
		in.addCounts(n)
		in.addDeadLetters(n)
		if err := checkWitnessUnused(n); err != nil {
			in.report(record.KindLeftover, "", "%v", err)
		}
		if !in.w.plan.isSet("message_store.copies", "1") && !n.IsWitness && !n.Parts().Replica.IsCurrent() {
			in.report(record.KindLeftover, "", "%s has no current second copy", n.Name)
		}
	}
}

// inspectQueues checks that a node has opened the queue of each durable session that it owns, and that its outboxes and
// partitions are empty.
func (in inspection) inspectQueues(n *simulation.Node) {
	p := n.Parts()
	for s := range p.Meta.Sessions {
		if q, ok := p.Queues.Info(s.ID); s.Durable && s.Owner == p.Node && (!ok || q.State == queue.Drain) {
			in.report(record.KindLeftover, s.ID.ClientID, "%s owns %s, but has no open queue for it", n.Name, s.ID.ClientID)
		}
	}
	if node, unowned := p.Outboxes.FindWaiting(), p.Outboxes.Size(0); node != 0 || unowned > 0 {
		in.report(record.KindLeftover, "", "the outboxes of %s are not empty: node %v, %d dispatched jobs, %d bytes without an owner",
			n.Name, node, p.Outboxes.CountDispatched(), unowned)
	}
	if jobs := p.Groups.CountWaiting(); jobs > 0 {
		in.report(record.KindLeftover, "", "%d jobs still wait on %s", jobs, n.Name)
	}
}

func (in inspection) addCounts(n *simulation.Node) {
	for _, r := range n.Parts().Groups.Reports() {
		sum := in.run.Groups[r.Name]
		in.w.c.History.Add(n.Name, "group %s: %+v, %d waiting, %d in flight", r.Name, r.Counters, r.Waiting, r.InFlight)
		sum.Accepted, sum.Waiting, sum.InFlight = sum.Accepted+int(r.Accepted), sum.Waiting+int(r.Waiting), sum.InFlight+int(r.InFlight)
		sum.Completed, sum.Dead, sum.Dropped = sum.Completed+int(r.Completed), sum.Dead+int(r.Dead), sum.Dropped+int(r.Dropped)
		sum.Retrying, sum.Moved = sum.Retrying+int(r.Retrying), sum.Moved+int(r.Moved)
	}
}

// addDeadLetters lists the dead letters as an operator would, so that one that was counted but not kept does not appear.
func (in inspection) addDeadLetters(n *simulation.Node) {
	for _, report := range slices.SortedFunc(slices.Values(n.Parts().Groups.Reports()), func(a, b groupinfo.Report) int { return a.Compare(b.Key) }) {
		name := report.Name
		if declared, ok := in.w.declared[name]; ok && !declared.BuriesUnconfirmed {
			continue
		}
		err := n.Parts().Groups.DeadLetters(report.Key, groupinfo.Selection{}, "", func(d groupinfo.DeadLetter) bool {
			payload := string(simulation.Unpad(d.Message.Payload))
			in.run.DeadLetters = append(in.run.DeadLetters, record.DeadLetter{Group: name, Client: d.Member, Payload: payload, Reason: d.Reason})
			return true
		})
		if err != nil {
			in.report(record.KindOperator, "", "listing the dead letters of %s on %s: %v", name, n.Name, err)
		}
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

// inspectRetained records the retained payload of a topic, and checks that all nodes agree on it.
func (in inspection) inspectRetained(topic string) {
	first := in.w.c.Nodes[0]
	value := readRetained(first, topic)
	in.run.Retained[topic] = value
	for _, n := range in.w.nodes() {
		if other := readRetained(n, topic); other != value {
			in.report(record.KindRetained, "", "%s is %q on %s and %q on %s", topic, value, first.Name, other, n.Name)
			return
		}
	}
}

package check

import (
	"fmt"
	"slices"
	"time"

	"github.com/mqadmin/mqadmin/internal/test/simulation/record"
)

// This file checks how the nodes of a strict run treat their clients. Those have every permission that they need, and break no rule of
// the protocol. No allowance applies to these findings.

// readyMargin is how long before and after the end of a connection its node must have been ready to count as staying ready. The client
// learns of the end a little later, and a node may close its connections just before its health check fails.
const readyMargin = time.Second

func (k *checker) checkTreatment() {
	if !k.IsStrict {
		return
	}
	for _, p := range k.Publishers {
		k.checkClient(&p.Client)
		if k.HasLaggards && k.SlowCommit == 0 {
			k.checkDelays(p)
		}
	}
	for _, s := range k.Subscribers {
		k.checkClient(&s.Client)
		k.checkInterruptions(s)
	}
	for _, d := range k.Drops { // MQTT 3 and QoS 0 have no packet for a denial, and neither has a withheld message
		isRefusedNeedlessly := d.Reason == "publish_refused" && !k.HasSmallDisks
		isDenied := d.Reason == "publish_denied" && !k.isRequestForDeadLetter(d)
		if isDenied || d.Reason == "not_authorized" || isRefusedNeedlessly {
			k.report(record.KindDenied, d.Client, "%s has counted a message of %s as %s at %.3f", d.Node, d.Client, d.Reason, d.At.Seconds())
		}
	}
	k.checkDrops()
}

// isRequestForDeadLetter reports whether a denial is that of a request for a retry, whose job had already become a dead letter. A worker
// that begins its work at PUBREL gets that packet even for an unconfirmed job, and cannot know that it no longer holds the job.
func (k *checker) isRequestForDeadLetter(denial record.Drop) bool {
	isLateRequest := func(r record.Receipt) bool {
		isRequest := r.HasFailed && r.QoS == 2 && r.Completed <= denial.At && denial.At-r.Completed < transit
		return isRequest && slices.ContainsFunc(k.Drops, func(x record.Drop) bool {
			isSameJob := x.Client == denial.Client && x.Payload == r.Payload
			return isSameJob && x.Reason == "dead_letter" && r.At < x.At && x.At < denial.At
		})
	}
	return slices.ContainsFunc(k.Subscribers, func(s *record.Subscriber) bool {
		return s.ID == denial.Client && slices.ContainsFunc(s.Receipts, isLateRequest)
	})
}

// checkDrops accepts no drop of an acknowledged message at a limit, because a strict run sets none. It does not depend on whom the
// message was promised to.
func (k *checker) checkDrops() {
	for _, x := range k.Drops {
		if !slices.Contains([]string{"queue_full", "spool_full", "unconfirmed_dropped", "dead_letter_dropped", "not_retained"}, x.Reason) {
			continue
		}
		if k.isGivingWay(x) || k.isGroupGivingWay(x) { // checkLoss still demands that no client continues without the message
			continue
		}
		isLost := func(m *record.Message) bool {
			if m.Payload != x.Payload || m.Acknowledged == record.Never {
				return false
			}
			return x.Reason != "not_retained" || len(m.Attempts) == 1 // a failed commit is not acknowledged, so the publisher tries again
		}
		for _, p := range k.Publishers {
			if slices.ContainsFunc(p.Messages, isLost) {
				k.report(record.KindLost, x.Client, "%s has dropped %s as %s at %.3f", x.Node, x.Payload, x.Reason, x.At.Seconds())
			}
		}
	}
}

// isGivingWay reports whether a small disk has made a node drop a message for the clean sessions of an unreachable one.
func (k *checker) isGivingWay(x record.Drop) bool {
	return k.HasSmallDisks && x.Reason == "spool_full" && x.Client == ""
}

// isGroupGivingWay reports whether a small disk has made a node drop a job from the backlog of an undeclared group with only clean members.
// Such a backlog can neither grow nor refuse its publishers. It counts as a backlog only if another job was waiting too.
func (k *checker) isGroupGivingWay(x record.Drop) bool {
	if !k.HasSmallDisks || x.Reason != "queue_full" || x.Client != "" {
		return false
	}
	isDropped := func(d delivery) bool { return d.Payload == x.Payload }
	wasWaiting := func(d delivery) bool {
		isLeaving := func(y record.Dispatch) bool { return y.Payload == d.Payload && y.Dispatcher == x.Node && y.At >= x.At }
		return !isDropped(d) && d.First().At <= x.At && slices.ContainsFunc(k.Dispatches, isLeaving)
	}
	return slices.ContainsFunc(k.listAudiences(), func(to audience) bool {
		hasDurableMember := slices.ContainsFunc(to, func(s *record.Subscriber) bool { return s.Durable })
		if !to.isGroup() || k.findGroup(to).IsDeclared || hasDurableMember {
			return false
		}
		jobs := k.listDeliveries(to)
		return slices.ContainsFunc(jobs, isDropped) && slices.ContainsFunc(jobs, wasWaiting)
	})
}

// Clean sessions may delay a publisher for 4 s in any minute. A delay below minDelay has other causes too.
const maxDelayPerMinute, minDelay = 6 * time.Second, 500 * time.Millisecond

// checkDelays adds up the times for which a publisher has waited for an acknowledgement, while no event was near.
func (k *checker) checkDelays(p *record.Publisher) {
	var waits []record.Interval // without overlaps
	for _, m := range p.Messages {
		if m.Acknowledged == record.Never || m.Acknowledged-m.Attempts[0].At < minDelay+4*k.Latency {
			continue
		}
		wait := record.Interval{From: m.Attempts[0].At, To: m.Acknowledged}
		if slices.ContainsFunc(k.Faults, func(f record.Fault) bool { return f.Overlaps(wait.From-Patience, wait.To) }) {
			continue
		}
		total := time.Duration(0)
		for _, earlier := range waits {
			wait.From = max(wait.From, earlier.To)
			total += max(earlier.To-max(earlier.From, wait.To-time.Minute), 0)
		}
		waits, total = append(waits, wait), total+wait.To-wait.From
		if total > maxDelayPerMinute {
			k.report(record.KindStalled, p.ID, "%s has waited for %v in the minute before %.3f", p.ID, total, wait.To.Seconds())
			return
		}
	}
}

// wasUnregistered reports whether a client with a clean session was disconnected when its node regained a majority. That can end the
// registrations that the node has made alone, and a clean session cannot outlive its registration.
func (k *checker) wasUnregistered(cl *record.Client, c record.Connection) bool {
	return !cl.Durable && k.hasOutage(record.NoQuorum, c.Node, c.To-readyMargin, c.To)
}

func (k *checker) report(kind record.Kind, client, format string, args ...any) {
	k.judge(nil, record.Finding{Kind: kind, Text: fmt.Sprintf(format, args...), Clients: []string{client}})
}

func (k *checker) checkClient(cl *record.Client) {
	for _, d := range cl.Denials {
		k.report(record.KindDenied, cl.ID, "%s got %s from %s at %.3f", cl.ID, d.Packet, d.Node, d.At.Seconds())
	}
	for _, c := range cl.Connections {
		hasGivenWay := !cl.Durable && slices.ContainsFunc(k.Drops, func(x record.Drop) bool { return k.isGivingWay(x) && c.Contains(x.At) })
		hasReason := k.isDuring(c.To, c.Node, record.Rebalance) || k.wasUnregistered(cl, c) || hasGivenWay
		if isClosedByNode(c) && k.staysReady(c.Node, c.To) && !hasReason {
			k.report(record.KindDisconnected, cl.ID, "%s has disconnected %s at %.3f, although it stayed ready", c.Node, cl.ID, c.To.Seconds())
		}
	}
}

func isClosedByNode(c record.Connection) bool {
	return c.Accepted != record.Never && c.To != record.Never && !c.ClosedByClient
}

func (k *checker) staysReady(node string, at record.Time) bool {
	return slices.ContainsFunc(k.ReadyTimes, func(r record.ReadyTime) bool {
		return r.Node == node && r.From <= at-readyMargin && at+readyMargin <= r.To
	})
}

// isDuring reports whether an event of one of the kinds affects a node at some time.
func (k *checker) isDuring(at record.Time, node string, kinds ...string) bool {
	return slices.ContainsFunc(k.Faults, func(f record.Fault) bool {
		return slices.Contains(kinds, f.Kind) && slices.Contains(f.Nodes, node) && f.Overlaps(at-readyMargin, at)
	})
}

// checkInterruptions demands that a planned event lets a worker finish its QoS 2 exchanges. Otherwise the broker cannot know whether
// those jobs were done, and some libraries never do them.
func (k *checker) checkInterruptions(s *record.Subscriber) {
	for _, r := range s.Receipts {
		c := s.Connections[r.Connection]
		isCutShort := s.Group != "" && r.QoS == 2 && isClosedByNode(c) && r.Completed > c.To
		if isCutShort && k.isDuring(c.To, c.Node, record.PlannedStop, record.Drain, record.Rebalance, record.Leave, record.ListenerStop) {
			k.report(record.KindInterrupted, s.ID, "%s has disconnected %s at %.3f, while the exchange of %s was open", c.Node, s.ID, c.To.Seconds(), r.Payload)
		}
	}
}

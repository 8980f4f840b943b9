package check

import (
	"slices"
	"time"

	"github.com/mqadmin/mqadmin/internal/test/simulation/record"
)

func (k *checker) checkLoss(d delivery) {
	if !d.isDone() && k.isPromised(d) && !k.isKeptAsUnconfirmed(d) && !k.isKeptAsAbandoned(d) {
		k.judge(findExcuses(k, d, k.rules.lost), d.describe(record.KindLost, "%v lacks %s", d.to, d.Payload))
	}
}

// isDone reports whether an application has processed the message without a failure.
func (d delivery) isDone() bool {
	return slices.ContainsFunc(d.copies, func(a arrival) bool { return !a.HasFailed })
}

// isKeptAsUnconfirmed reports whether a QoS 2 job is a dead letter because its member was interrupted. That is what unconfirmed=dead
// promises, so the job is not lost.
func (k *checker) isKeptAsUnconfirmed(d delivery) bool {
	return d.QoS == 2 && slices.ContainsFunc(listFates(k.Ends, d), func(end record.Entry) bool {
		member := d.to.find(end.Client)
		wasInterrupted := func(x record.Dispatch) bool { return x.Client == member.ID && k.wasInterrupted(member, x.At, end.At) }
		return k.hasUnconfirmedLetter(member, d.Payload) && slices.ContainsFunc(k.listDispatches(d, end.At), wasInterrupted)
	})
}

// isKeptAsAbandoned reports whether a job is a dead letter because its undeclared group has ended without a member in sight.
func (k *checker) isKeptAsAbandoned(d delivery) bool {
	isKept := slices.Contains(k.DeadLetters, record.DeadLetter{Group: d.to[0].Group, Payload: d.Payload, Reason: "no_member"})
	return isKept && slices.ContainsFunc(k.Drops, func(x record.Drop) bool {
		return x.Payload == d.Payload && x.Reason == "no_member" && k.lacksMembers(d.to, x.Node, x.At)
	})
}

// wasInterrupted reports whether a trouble or the client itself has ended a connection during an interval, as its node saw it. A planned
// stop or action has to let a member finish its jobs, so it does not count.
func (k *checker) wasInterrupted(member *record.Subscriber, from, to record.Time) bool {
	return slices.ContainsFunc(member.Connections, func(c record.Connection) bool {
		isNoticed := c.To < from-transit && !c.IsAbandoned && !k.isImpaired(c.Node, c.To, from)
		hasEnded := c.To < to+transit && k.isBroken(c) || k.isImpaired(c.Node, from, min(c.To, to))
		return c.From < to && !isNoticed && hasEnded
	})
}

// hasUnconfirmedLetter reports whether the group of a member has a dead letter for a job whose exchange with that member was interrupted.
func (k *checker) hasUnconfirmedLetter(member *record.Subscriber, payload string) bool {
	return slices.Contains(k.DeadLetters, record.DeadLetter{Group: member.Group, Client: member.ID, Payload: payload, Reason: "unconfirmed"})
}

// mayHaveLostRequest reports whether a worker's request for a retry may have been lost with its connection or its node. The request
// has QoS 0, and the next connection completes a QoS 2 exchange without it. With unconfirmed=dead, the job must become a dead letter.
func (k *checker) mayHaveLostRequest(d delivery) bool {
	return !k.findGroup(d.to).BuriesUnconfirmed && slices.ContainsFunc(d.copies, func(a arrival) bool {
		until := a.Completed + transit
		isInterrupted := a.by.Connections[a.Connection].To < until || k.isImpaired(a.Node, a.At, until)
		return a.QoS == 2 && (isInterrupted || k.hasCrashedBeforeSync(a.Node, a.Completed))
	})
}

// isPromised reports whether a message was acknowledged, and one subscription of the audience lasted from its
// publication until it should have arrived. A clean subscription ends with its connection. A declared group needs none.
func (k *checker) isPromised(d delivery) bool {
	if d.Acknowledged == record.Never {
		return false
	}
	if k.findGroup(d.to).IsDeclared {
		return true
	}
	until := d.Acknowledged
	for _, s := range d.to {
		until = max(until, k.addWork(s, d.Acknowledged, 2*time.Second))
	}
	return slices.ContainsFunc(d.to, func(s *record.Subscriber) bool {
		return slices.ContainsFunc(s.Connections, func(c record.Connection) bool {
			return c.Subscribed < d.First().At && (s.Durable || c.To > until)
		})
	})
}

// wasDestroyed reports whether lost disks have left no copy of the message, before a subscriber could have received it. It follows the
// message back from the last node that stored it, because each node keeps its version until the next one has confirmed its own.
func (k *checker) wasDestroyed(d delivery) bool {
	stored := slices.DeleteFunc(k.listSteps(d, record.Never), func(s step) bool {
		return s.action >= queued && !d.to.find(s.client).Durable
	})
	for i, s := range slices.Backward(stored) {
		lost := k.findDestruction(s.node, s.at)
		switch {
		case lost == record.Never:
			// A node stores nothing if it recognizes a resent PUBLISH.
			if s.action != accepted && !k.mayBeUnwritten(s) {
				return false
			}
		case i == 0 || s.action == accepted || k.mayHaveConfirmed(s, stored[i-1].node, lost):
			return !k.wasDeliverable(d, stored[len(stored)-1], lost)
		}
	}
	return false
}

// mayHaveConfirmed reports whether a node could tell the former one by some time that a step was durable. For that it must reach that
// node, and must have its second copy or have given it up.
func (k *checker) mayHaveConfirmed(s step, former string, until record.Time) bool {
	goesAlone := k.IsSet("message_store.copies", "1") || k.hasOutage(record.NoCopy, s.node, s.at, until)
	isDurable := goesAlone || k.findAloneSince(s.node, until) > s.at
	return isDurable && !k.hasTrouble(s.at, s.at, func(t trouble) bool {
		isStarting := isCrash(t.Fault) && hasMoment(k.Starts, t.Nodes[0], t.From, until)
		return !isStarting && t.blocks(s.node, former) && t.isInForce(s.at) && t.isInForce(until)
	})
}

// mayBeUnwritten reports whether the node of a step, or its disk, failed before the step was sure to be synced.
func (k *checker) mayBeUnwritten(s step) bool {
	return k.hasSuffered(record.BadDisk, s.node, s.at, s.at+transit) || k.hasTrouble(s.at, s.at+transit, func(t trouble) bool {
		return t.Has(record.Down) && t.hits(s.node) && t.From > s.at-transit
	})
}

// wasDeliverable reports whether a subscriber was ready for a message before some time, and the last step had been replicated.
func (k *checker) wasDeliverable(d delivery, last step, until record.Time) bool {
	d.Message = new(*d.Message)
	d.Acknowledged = max(d.Acknowledged, last.at)
	isBlocked := k.hasHolder(last.node, last.at, last.at, func(holder string) bool { return k.areApart(last.node, holder, last.at, last.at+transit) })
	return !isBlocked && !slices.ContainsFunc(d.to, func(s *record.Subscriber) bool { return k.findDue(d, s, transit) > until })
}

// wasBoundToCleanMember follows from MQTT-4.8.2-5: a job that may have been sent to a member whose session has ended goes to no
// other one. The member has received it without PUBREL, or a node has made it a dead letter because it lost sight of that member.
func (k *checker) wasBoundToCleanMember(d delivery) bool {
	if slices.ContainsFunc(d.withheld, func(a arrival) bool { return a.hasLostSession() && k.isBroken(a.by.Connections[a.Connection]) }) {
		return true
	}
	return d.isAtMostOnce() && slices.ContainsFunc(k.listDispatches(d, record.Never), func(x record.Dispatch) bool {
		member := d.to.find(x.Client)
		mayEnd := !member.Durable || member.Expiry > 0
		return mayEnd && slices.ContainsFunc(k.Drops, func(drop record.Drop) bool {
			isDead := drop.Payload == d.Payload && drop.Client == x.Client && drop.Reason == "session_ended"
			return isDead && (k.areApart(x.Dispatcher, x.Node, x.At, drop.At) || k.hasBroken(member, x, drop.At))
		})
	})
}

// hasLostSession reports whether the session in which a message arrived is clean, or has expired since.
func (a arrival) hasLostSession() bool {
	isReset := func(c record.Connection) bool { return c.Reset }
	return !a.by.Durable || a.by.Expiry > 0 && a.CollidesWith == "" && slices.ContainsFunc(a.by.Connections[a.Connection+1:], isReset)
}

// hasBroken reports whether the connection to which a job was dispatched had broken by some time. Its node may not have noticed an
// earlier break, if the client has left the connection open or a trouble hid its end.
func (k *checker) hasBroken(member *record.Subscriber, x record.Dispatch, until record.Time) bool {
	return slices.ContainsFunc(member.Connections, func(c record.Connection) bool {
		isNoticed := c.To < x.At-transit && !c.IsAbandoned && !k.isImpaired(c.Node, c.To, x.At)
		return c.Node == x.Node && c.From < until && c.To < until+transit && !isNoticed && k.isBroken(c)
	})
}

// wasDroppedAtLimit accepts a drop without a client only where the node cannot know one: for groups and clean sessions.
func (k *checker) wasDroppedAtLimit(d delivery) bool {
	return (k.limitsQueues() || k.findGroup(d.to).DropsJobs) && slices.ContainsFunc(k.Drops, func(x record.Drop) bool {
		switch {
		case x.Payload != d.Payload:
			return false
		case d.to.find(x.Client) != nil:
			return x.Reason == "queue_full" || x.Reason == "spool_full"
		case x.Reason == "spool_full":
			return slices.ContainsFunc(d.to, func(s *record.Subscriber) bool { return !s.Durable })
		default:
			return d.to.isGroup() && x.Client == "" && slices.Contains([]string{"queue_full", "no_member"}, x.Reason)
		}
	})
}

// wasForCleanSession reports whether a trouble has ended a clean session before it could receive the message, or has hidden that session
// from the publisher's node.
func (k *checker) wasForCleanSession(d delivery) bool {
	s := d.to[0]
	if d.to.isGroup() || s.Durable {
		return false
	}
	entries := k.listSteps(d, record.Never, queued)
	return slices.ContainsFunc(s.Connections, func(c record.Connection) bool {
		if len(entries) == 0 {
			return k.wasHiddenFromOrigin(d, c)
		}
		e := entries[len(entries)-1]
		until := k.addWork(s, e.at, transit)
		hasEnded := c.To < until || k.hasDrop(d.Payload, s.ID, "session_ended") || k.areApart(c.Node, clients, e.at, until)
		return e.node == c.Node && c.From <= e.at && c.To > d.First().At && hasEnded && k.isImpaired(c.Node, d.First().At, until)
	})
}

// hasEndedWithConnection reports whether a fault has ended the connection of a clean session, and with it the session [MQTT-3.1.2-6].
// A later message of the same publisher, topic and QoS may have arrived only if this one waited behind a cut.
func (k *checker) hasEndedWithConnection(d delivery) bool {
	s := d.to[0]
	if d.to.isGroup() || s.Durable {
		return false
	}
	later := d.from.Messages[slices.Index(d.from.Messages, d.Message)+1:]
	for i, c := range s.Connections {
		if c.Subscribed >= d.First().At || c.To <= d.Acknowledged {
			continue
		}
		hasGap := slices.ContainsFunc(later, func(m *record.Message) bool {
			isOnConnection := func(a arrival) bool { return a.by == s && a.Connection == i }
			return m.Topic == d.Topic && m.QoS == d.QoS && slices.ContainsFunc(k.arrivals[m.Payload], isOnConnection)
		})
		if c.To == record.Never || hasGap && !k.areApart(d.First().Node, c.Node, d.First().At, c.To) {
			return false
		}
		return k.isImpaired(c.Node, d.First().At, d.Acknowledged+2*time.Second)
	}
	return false
}

// wasHiddenFromOrigin reports whether the publisher's node could not reach the node of a clean session, or could not know of the session.
func (k *checker) wasHiddenFromOrigin(d delivery, c record.Connection) bool {
	from, to := d.First().At-transit, d.Acknowledged
	lacksLeader := func(node string, from, to record.Time) bool {
		return k.hasSuffered(record.Cut, node, from, to) && k.hasOutage(record.NoLease, node, from, to)
	}
	isApart := func(origin string) bool {
		missesSubscription := k.IsSet("allow_publish_during_netsplit", "on") && lacksLeader(origin, c.Subscribed, to)
		return missesSubscription || k.areApart(origin, c.Node, from, to)
	}
	// The leader ends the clean sessions of a node that it cannot reach.
	return c.Overlaps(from, to) && (lacksLeader(c.Node, from, to) || slices.ContainsFunc(listOrigins(d.Message), isApart))
}

// wasInUndeclaredGroup reports whether a job was lost because its group keeps nothing for clean members. It was in the memory of
// a dispatcher that failed, or the group had ended because no member was in sight.
func (k *checker) wasInUndeclaredGroup(d delivery) bool {
	if !d.to.isGroup() || k.findGroup(d.to).IsDeclared {
		return false
	}
	dispatches := k.listDispatches(d, record.Never)
	isEnded := func(x record.Drop) bool {
		return x.Payload == d.Payload && x.Reason == "no_member" && k.lacksMembers(d.to, x.Node, x.At)
	}
	if slices.ContainsFunc(k.Drops, isEnded) {
		return true
	}
	if len(dispatches) == 0 {
		return k.lacksMembers(d.to, d.Last().Node, d.Last().At)
	}
	last := dispatches[len(dispatches)-1]
	member := d.to.find(last.Client)
	return !member.Durable && !d.isAtMostOnce() && k.hasSuffered(record.Down, last.Dispatcher, last.At, k.findDue(d, member, transit))
}

// lacksMembers reports whether all members of a group were clean, and none had a lasting connection that a node could reach.
func (k *checker) lacksMembers(group audience, node string, at record.Time) bool {
	return !slices.ContainsFunc(group, func(s *record.Subscriber) bool {
		return s.Durable || slices.ContainsFunc(s.Connections, func(c record.Connection) bool {
			return c.Subscribed < at-transit && c.To > at+transit && !k.isImpaired(c.Node, at, at) && !k.areApart(node, c.Node, at, at)
		})
	})
}

// wasDiscardedAtReset concerns a client that delivers at PUBREL.
func (k *checker) wasDiscardedAtReset(d delivery) bool {
	return slices.ContainsFunc(d.withheld, func(a arrival) bool { return a.CollidesWith == "" && k.hasReset(&a.by.Client, a.At, k.End) })
}

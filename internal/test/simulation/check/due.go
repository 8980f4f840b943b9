package check

import (
	"cmp"
	"slices"
	"time"

	"github.com/mqadmin/mqadmin/internal/test/simulation/record"
)

// wasTakeoverDue reports whether a node had a reason to continue the work of one that it could not reach. A cut alone is none.
func (k *checker) wasTakeoverDue(d duplicate) bool {
	apart := k.findSeparation(d.First().At, d.second.At)
	if d.isJob() {
		return k.wereJobsReleased(apart)
	}
	return k.hasNodeEnded(apart) || apart.To-apart.From >= k.findTakeoverTime() || k.hasClientChangedSides(d, apart)
}

// isJob reports whether a message waits in a group, as a delayed one does too.
func (d delivery) isJob() bool { return d.to.isGroup() || d.Delay > 0 }

// wereJobsReleased reports whether an operator has accepted the repeat of jobs.
func (k *checker) wereJobsReleased(apart record.Interval) bool {
	limit, err := time.ParseDuration(k.Settings["message_store.reassign_after"])
	return err == nil && apart.To-apart.From >= limit ||
		k.hasTrouble(apart.From, apart.To, func(t trouble) bool { return t.Has(record.Removed) })
}

// findSeparation extends an interval to the beginning of the troubles that it overlaps, because a takeover can precede the message.
func (k *checker) findSeparation(from, to record.Time) record.Interval {
	for _, t := range k.troubles {
		if t.From < from && t.To >= from {
			return k.findSeparation(t.From, to)
		}
	}
	return record.Interval{From: from, To: to}
}

// findTakeoverTime returns the time after which the sessions of a silent node move without their clients.
func (k *checker) findTakeoverTime() time.Duration {
	if k.Nodes > 2 || slices.ContainsFunc(k.Faults, func(f record.Fault) bool { return f.Kind == "join" }) {
		return 0 // a majority moves the offline workers as soon as it has declared the node down
	}
	limit, _ := time.ParseDuration(cmp.Or(k.Settings["message_store.reassign_after"], "10m"))
	return limit
}

// hasNodeEnded reports whether a node has stopped, crashed or stepped aside.
func (k *checker) hasNodeEnded(in record.Interval) bool {
	isStop := func(f record.Fault) bool { return len(f.Effects) == 0 && f.Overlaps(in.From, in.To) }
	return slices.ContainsFunc(k.Faults, isStop) || k.hasTrouble(in.From, in.To, func(t trouble) bool { return t.Has(record.Down, record.BadDisk) })
}

// hasClientChangedSides reports whether the publisher has resent the message to another node, or a session with the message
// has moved.
func (k *checker) hasClientChangedSides(d duplicate, in record.Interval) bool {
	if len(slices.Compact(listOrigins(d.Message))) > 1 {
		return true
	}
	steps := k.listSteps(d.delivery, d.second.At)
	return slices.ContainsFunc(k.Subscribers, func(s *record.Subscriber) bool {
		hadMessage := slices.ContainsFunc(steps, func(x step) bool { return x.client == s.ID })
		return hadMessage && k.hasMoved(&s.Client, in)
	})
}

// hasMoved reports whether a durable client has sent CONNECT to a node while its session, or a part of it, was on another one.
func (k *checker) hasMoved(client *record.Client, in record.Interval) bool {
	for i, c := range client.Connections {
		isElsewhere := func(p placement) bool { return p.Contains(c.From) && (p.Owner != c.Node || len(p.Sources) > 0) }
		isMove := i > 0 && client.Connections[i-1].Node != c.Node || slices.ContainsFunc(k.placements[client.ID], isElsewhere)
		if client.Durable && isMove && in.Overlaps(c.From, c.From+Patience) { // the queue takes a while to follow
			return true
		}
	}
	return false
}

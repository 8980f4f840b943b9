package check

import (
	"cmp"
	"slices"

	"github.com/mqadmin/mqadmin/internal/test/simulation/record"
)

// This file says on which nodes a message and its clients were, and when.

// action is something that a node does with a message.
type action int

const (
	accepted   action = iota // from the publisher
	released                 // from the delayed messages
	moved                    // from one segment of a group to another
	dispatched               // to a member of a group
	queued                   // for a subscriber
	withheld                 // in a queue, until another node has said whether it has delivered the message
	sent                     // to a subscriber; these steps come from the arrivals, and are not in the index
	returned                 // from a member to its group; nor are these
)

// step says that a node has handled a message. client is the subscriber, or the group of a job that has moved. It is empty
// if the action is accepted or released.
type step struct {
	action       action
	at           record.Time
	node, client string
	// number orders the steps of one action at the same virtual time.
	number int
}

// indexSteps returns the steps for each payload, in the order of time.
func indexSteps(r *record.Run) map[string][]step {
	index, number := map[string][]step{}, 0
	add := func(payload string, a action, at record.Time, node, client string) {
		number++
		index[payload] = append(index[payload], step{a, at, node, client, number})
	}
	for _, p := range r.Publishers {
		for _, m := range p.Messages {
			for _, a := range m.Attempts {
				add(m.Payload, accepted, a.At, a.Node, "")
			}
		}
	}
	for _, e := range r.Releases {
		add(e.Payload, released, e.At, e.Node, "")
	}
	for _, m := range r.Moves {
		add(m.Payload, moved, m.At, m.Node, m.Group)
	}
	for _, d := range r.Dispatches {
		add(d.Payload, dispatched, d.At, d.Dispatcher, d.Client)
	}
	for _, e := range r.Entries {
		add(e.Payload, queued, e.At, e.Node, e.Client)
	}
	for _, m := range r.Merges {
		if m.IsWaiting {
			add(m.Payload, withheld, m.At, m.Node, m.Client)
		} else {
			add(m.Payload, queued, m.At, m.Node, m.Client)
		}
	}
	for _, steps := range index {
		slices.SortFunc(steps, compareSteps)
	}
	return index
}

// isDestroyed reports whether every record of a step was lost with a disk.
func (k *checker) isDestroyed(s step) bool { return k.findDestruction(s.node, s.at) != record.Never }

func compareSteps(a, b step) int {
	return cmp.Or(cmp.Compare(a.at, b.at), cmp.Compare(a.number, b.number))
}

// listSteps returns the steps of a message towards its audience up to a time. If actions are given, it returns only those.
func (k *checker) listSteps(d delivery, until record.Time, actions ...action) (steps []step) {
	for _, s := range k.steps[d.Payload] {
		isForGroup := s.action == moved && s.client == d.to[0].Group
		isForAudience := s.action < moved || isForGroup || d.to.find(s.client) != nil
		isWanted := len(actions) == 0 || slices.Contains(actions, s.action)
		if s.at <= until && isForAudience && isWanted {
			steps = append(steps, s)
		}
	}
	return steps
}

// listDispatches returns the dispatches of a job up to a time. There are none for an audience that is not a group.
func (k *checker) listDispatches(d delivery, until record.Time) []record.Dispatch {
	return slices.DeleteFunc(slices.Clone(k.dispatches[d.Payload]), func(x record.Dispatch) bool { return x.At > until || !d.to.isGroup() })
}

func indexDispatches(r *record.Run) map[string][]record.Dispatch {
	index := map[string][]record.Dispatch{}
	for _, d := range r.Dispatches {
		index[d.Payload] = append(index[d.Payload], d)
	}
	return index
}

// placement is valid until the same node sees the next one, or crashes.
type placement struct {
	record.Placement
	record.Interval
}

func indexPlacements(r *record.Run) map[string][]placement {
	index, last := map[string][]placement{}, map[[2]string]int{}
	for _, p := range r.Placements {
		view := [2]string{p.Client, p.SeenBy}
		if i, ok := last[view]; ok {
			index[p.Client][i].To = min(index[p.Client][i].To, p.At)
		}
		last[view] = len(index[p.Client])
		index[p.Client] = append(index[p.Client], placement{p, record.Interval{From: p.At, To: findCrash(r, p.SeenBy, p.At)}})
	}
	return index
}

// listHosts returns the nodes that a client was connected to during an interval, or that owned its session according
// to one of the viewers.
func (k *checker) listHosts(c *record.Client, from, to record.Time, viewers ...string) (nodes []string) {
	for _, p := range k.placements[c.ID] {
		if p.Overlaps(from, to) && slices.Contains(viewers, p.SeenBy) {
			nodes = append(nodes, p.Owner)
		}
	}
	for _, conn := range c.Connections {
		if conn.Overlaps(from, to) {
			nodes = append(nodes, conn.Node)
		}
	}
	slices.Sort(nodes)
	return slices.Compact(nodes)
}

// listOrigins returns the nodes to which the publisher sent a message.
func listOrigins(m *record.Message) (nodes []string) {
	for _, a := range m.Attempts {
		nodes = append(nodes, a.Node)
	}
	return nodes
}

// listCarriers returns the nodes that may have had a message for a subscriber by some time.
func (k *checker) listCarriers(d delivery, s *record.Subscriber, until record.Time) []string {
	origins := listOrigins(d.Message)
	return append(origins, k.listHosts(&s.Client, d.First().At, until, origins...)...)
}

// listPath returns the nodes that have handled a message by some time, and the other carriers for the subscribers concerned.
func (k *checker) listPath(d delivery, until record.Time) (nodes []string) {
	for _, s := range k.listSteps(d, until) {
		nodes = append(nodes, s.node)
		if s.action == dispatched {
			nodes = append(nodes, k.listHosts(&d.to.find(s.client).Client, s.at, until, s.node)...)
		}
	}
	if !d.to.isGroup() {
		nodes = append(nodes, k.listCarriers(d, d.to[0], until)...)
	}
	slices.Sort(nodes)
	return slices.Compact(nodes)
}

// listStandIns returns the holders of the copies of those nodes that have been down or unreachable since a message was published.
// The holders may have delivered it instead.
func (k *checker) listStandIns(d delivery, nodes []string, until record.Time) (holders []string) {
	from := d.First().At
	for _, h := range k.Holdings {
		if !slices.Contains(nodes, h.Node) || !h.Overlaps(from, until) {
			continue
		}
		if k.isImpaired(h.Node, from, until) || k.wasStopped(h.Node, from, until) {
			holders = append(holders, h.Holder)
		}
	}
	return holders
}

// hasDrop reports whether a node counted the loss of this very message for a client, or for none if client is empty.
func (k *checker) hasDrop(payload, client string, reasons ...string) bool {
	return slices.ContainsFunc(k.Drops, func(d record.Drop) bool {
		return d.Payload == payload && d.Client == client && slices.Contains(reasons, d.Reason)
	})
}

// hasReset reports whether a client was told to discard its messages in flight during an interval, although its session went on.
func (k *checker) hasReset(client *record.Client, from, to record.Time) bool {
	return slices.ContainsFunc(client.Connections, func(c record.Connection) bool {
		isInTime := c.Reset && c.Accepted >= from && c.Accepted <= to
		return isInTime && (!k.mayHaveExpired(client, c) || k.wasResetAnnounced(reset{c, client}))
	})
}

// isBroken reports whether a connection was ended by its client or by a trouble, and so not by a planned stop.
func (k *checker) isBroken(c record.Connection) bool {
	return c.ClosedByClient || k.isImpaired(c.Node, c.To-transit, c.To)
}

// findEnd returns the time by which the subscriber's node knew that an exchange was complete. If the connection
// ended first, the exchange continues on a later one.
func (k *checker) findEnd(a arrival) record.Time {
	for _, c := range a.by.Connections[a.Connection:] {
		if at := max(a.Completed, c.Accepted) + transit; at < min(c.To, findCrash(k.Run, c.Node, c.From)) {
			return at
		}
	}
	return record.Never
}

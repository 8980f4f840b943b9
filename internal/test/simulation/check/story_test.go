package check

import (
	"fmt"
	"slices"
	"time"

	"github.com/mqadmin/mqadmin/internal/test/simulation/record"
)

const (
	ms  = time.Millisecond
	sec = time.Second
)

var lostDisk = []record.Effect{record.Down, record.Removed, record.DiskLost}

// story is a correct history that a test spoils. A publisher on n1 sends m0 to m9, at 10 s, 20 s and so on, to a
// durable subscriber on n2.
type story struct {
	*record.Run
	pub *record.Publisher
	sub *record.Subscriber
}

func newClient(id, node string) record.Client {
	return record.Client{ID: id, Durable: true, Connections: []record.Connection{{Interval: record.Interval{To: record.Never}, Node: node}}}
}

func newStory() story {
	s := story{pub: &record.Publisher{Client: newClient("pub", "n1")}, sub: &record.Subscriber{Client: newClient("sub", "n2"), Topics: []string{"t"}, QoS: 2}}
	always := record.Interval{To: record.Never}
	s.Run = &record.Run{
		Nodes: 2, End: time.Hour, Settings: map[string]string{"max_online_messages": "1"},
		Evidence: record.Evidence{Holdings: []record.Holding{
			{Interval: always, Node: "n1", Holder: "n2"}, {Interval: always, Node: "n2", Holder: "n1"}, {Interval: always, Node: "n3", Holder: "n2"},
		}},
		Publishers: []*record.Publisher{s.pub}, Subscribers: []*record.Subscriber{s.sub},
	}
	for i := range 10 {
		at, payload := time.Duration(i+1)*10*sec, fmt.Sprint("m", i)
		s.pub.Messages = append(s.pub.Messages, &record.Message{
			Topic: "t", Payload: payload, QoS: 2, Attempts: []record.Attempt{{At: at, Node: "n1"}}, Acknowledged: at + 2*ms, Completed: at + 3*ms,
		})
		s.enqueue(payload, "n2", at+ms).receive(payload, at+2*ms)
	}
	return s
}

func (s story) receive(payload string, at record.Time) {
	s.sub.Receipts = append(s.sub.Receipts, record.Receipt{Payload: payload, QoS: 2, At: at, Completed: at + ms, Node: "n2", Position: int(at / ms)})
}

func (s story) lose(payload string) story {
	s.sub.Receipts = slices.DeleteFunc(s.sub.Receipts, func(r record.Receipt) bool { return r.Payload == payload })
	return s
}

func (s story) enqueue(payload, node string, at record.Time) story {
	s.Entries = append(s.Entries, record.Entry{At: at, Node: node, Client: "sub", Payload: payload})
	return s
}

func (s story) drop(payload, client, reason string) story {
	s.Drops = append(s.Drops, record.Drop{Node: "n2", Reason: reason, Client: client, Payload: payload})
	return s
}

// disturb adds a fault while m9 is in flight. Without effects it is a planned stop.
func (s story) disturb(node string, effects ...record.Effect) story {
	f := record.Fault{Interval: record.Interval{From: 100*sec + ms, To: 120 * sec}, Nodes: []string{node}, Effects: effects}
	if f.Has(record.Cut) {
		f.Peers = []string{"n2"}
	} else if len(effects) == 0 {
		f.Kind = record.PlannedStop
	}
	s.Faults = append(s.Faults, f)
	return s
}

// release makes the operator accept repeats as soon as a node is missing.
func (s story) release() story {
	s.Settings["message_store.reassign_after"] = "0"
	return s
}

// resend lets the publisher repeat m9 on n2, which delivers it again.
func (s story) resend() story {
	s.pub.Connections[0].To = 100*sec + ms
	s.pub.Connections = append(s.pub.Connections, record.Connection{Interval: record.Interval{From: 101 * sec, To: record.Never}, Node: "n2"})
	m := s.pub.Messages[9]
	m.Attempts, m.Acknowledged = append(m.Attempts, record.Attempt{At: 101 * sec, Node: "n2", Connection: 1}), 101*sec+ms
	s.enqueue("m9", "n2", 101*sec).receive("m9", 101*sec+ms)
	return s
}

// interruptWorker makes the subscriber a clean worker whose connection ends before the PUBREL of m9.
func (s story) interruptWorker() story {
	s.Subscribers = append(s.Subscribers, &record.Subscriber{Client: newClient("other", "n1"), Group: "g"})
	s.sub.Group, s.sub.Durable, s.sub.Connections[0].To, s.sub.Receipts[9].Position = "g", false, 100*sec+3*ms, 0
	return s
}

// lackCopy leaves a node without a current copy from some time until the end of the fault.
func (s story) lackCopy(node string, since record.Time) story {
	s.Outages = append(s.Outages, record.Outage{Interval: record.Interval{From: since, To: 120 * sec}, Lack: record.NoCopy, Node: node})
	return s
}

// dispatch makes the subscriber a clean worker of a declared group, to which n1 has dispatched m9.
func (s story) dispatch() story {
	s.sub.Group, s.sub.Durable = "g", false
	s.Dispatches = []record.Dispatch{{At: 100 * sec, Dispatcher: "n1", Node: "n2", Client: "sub", Payload: "m9"}}
	s.Groups = map[string]*record.Group{"g": {IsDeclared: true, Accepted: 10, Completed: 10}}
	return s
}

// redispatch cuts the pair, and lets n2 dispatch m9 again from the copy of n1.
func (s story) redispatch() story {
	s.dispatch().disturb("n1", record.Cut).enqueue("m9", "n2", 103*sec).receive("m9", 103*sec)
	s.Dispatches = append(s.Dispatches, record.Dispatch{At: 103 * sec, Dispatcher: "n2", Node: "n2", Client: "sub", Payload: "m9"})
	return s
}

// redispatchAfterCut cuts the pair for long enough for a takeover. Both nodes dispatch m9 when the cut has ended.
func (s story) redispatchAfterCut() story {
	s.dispatch().lose("m9").disturb("n1", record.Cut).Settings["message_store.reassign_after"] = "2s"
	s.Dispatches, s.Entries, s.pub.Messages[9].Acknowledged = nil, s.Entries[:9], 125*sec
	for i, node := range []string{"n1", "n2"} {
		at := 130*sec + time.Duration(i)*sec
		s.enqueue("m9", "n2", at).receive("m9", at)
		s.Dispatches = append(s.Dispatches, record.Dispatch{At: at, Dispatcher: node, Node: "n2", Client: "sub", Payload: "m9"})
	}
	return s
}

// delayJob dispatches m9 to a second worker on n3 instead, so that it reaches the idle subscriber only after 21 s.
func (s story) delayJob() story {
	s.dispatch().lose("m9").receive("m9", 121*sec)
	s.Subscribers = append(s.Subscribers, &record.Subscriber{Client: newClient("other", "n3"), Group: "g", Work: time.Hour})
	s.Subscribers[1].Receipts = []record.Receipt{{Payload: "long job", At: 99 * sec, Completed: record.Never}}
	s.Dispatches[0].Node, s.Dispatches[0].Client, s.Entries = "n3", "other", s.Entries[:9]
	return s
}

// move lets the subscriber continue on n1 during the fault.
func (s story) move() story {
	s.sub.Connections[0].To = 101 * sec
	s.sub.Connections = append(s.sub.Connections, record.Connection{Interval: record.Interval{From: 102 * sec, To: record.Never}, Node: "n1"})
	return s
}

// repeat lets n1 deliver a message again after the move.
func (s story) repeat(payload string) story {
	s.enqueue(payload, "n1", 103*sec).receive(payload, 103*sec)
	s.sub.Receipts[10].Node, s.sub.Receipts[10].Connection = "n1", 1
	return s
}

// isolate cuts n1 off from n2, and from n3, which holds the copy of n2. It serves without a majority.
func (s story) isolate() story {
	s.disturb("n1", record.Cut).Faults[0].Peers = []string{"n2", "n3"}
	s.Nodes, s.Settings["allow_register_during_netsplit"], s.Holdings[1].Holder = 3, "on", "n3"
	s.Outages = []record.Outage{{Interval: s.Faults[0].Interval, Lack: record.NoQuorum, Node: "n1"}}
	return s
}

// reset tells the subscriber to discard its messages in flight, because a former owner of its session has been removed.
func (s story) reset(at record.Time) story {
	s.disturb("n3", record.Down, record.Removed).sub.Connections[0].To = at
	s.sub.Connections = append(s.sub.Connections, record.Connection{
		Interval: record.Interval{From: at, To: record.Never}, Node: "n2", Accepted: at, Reset: true,
	})
	s.Placements = []record.Placement{{At: at, SeenBy: "n2", Client: "sub", Owner: "n2", Sources: []string{"n3"}, Forgotten: 1}}
	return s
}

// overtake lets m8 enter its queue after m9, which is published at 91 s instead.
func (s story) overtake() story {
	m := s.pub.Messages[9]
	m.Attempts[0].At, m.Acknowledged, s.Entries[9].At, s.Entries[8].At = 91*sec, 91*sec, 91*sec, 93*sec
	s.lose("m8").lose("m9").receive("m9", 91*sec+ms)
	s.receive("m8", 93*sec+ms)
	return s
}

// withhold lets n2 keep m8 back until it has sent m9. Only the order is judged, because m8 is acknowledged late.
func (s story) withhold() story {
	s.Merges = []record.Merge{{Entry: s.Entries[8], IsWaiting: true}}
	s.pub.Messages[8].Acknowledged = 99 * sec
	s.lose("m8").receive("m8", 102*sec)
	return s
}

// retainStale makes m8 the retained message, although m9 has replaced it.
func (s story) retainStale() story {
	s.pub.Messages[8].Retain, s.pub.Messages[9].Retain = true, true
	s.Retained = map[string]string{"t": "m8"}
	return s
}

// addDevice adds a client with a will, whose connection to n1 ends just before the fault.
func (s story) addDevice(fate record.Fate) story {
	s.sub.WatchesWills = true
	s.Devices = []*record.Device{{
		Client: newClient("device", "n1"), Topic: "status", Will: "will", Fate: fate, Node: "n1", Accepted: true,
		Began: 50 * sec, Ended: 100 * sec, Returned: record.Never,
	}}
	return s
}

// missSubscription lets a clean subscriber miss m9, because n1 was cut off from the leader n3 when it subscribed.
func (s story) missSubscription() {
	cut := record.Interval{From: 98 * sec, To: 101 * sec}
	s.lose("m9").Settings["allow_publish_during_netsplit"] = "on"
	s.sub.Durable, s.sub.Connections[0].Subscribed, s.Entries = false, 99*sec, s.Entries[:9]
	s.Faults = []record.Fault{{Interval: cut, Nodes: []string{"n1"}, Peers: []string{"n3"}, Effects: []record.Effect{record.Cut}}}
	s.Outages = []record.Outage{{Interval: cut, Lack: record.NoLease, Node: "n1"}}
}

// failJob lets the application fail on m9.
func (s story) failJob() story {
	s.dispatch().sub.Receipts[9].HasFailed = true
	return s
}

// expireAfter lets the subscriber find no session after a second without a connection.
func (s story) expireAfter(expiry time.Duration) {
	s.move().sub.Expiry = expiry
	c := s.sub.Connections
	c[0].ClosedByClient, c[1].Accepted, c[1].Reset = true, c[1].From, true
}

package group

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"testing"

	gocmp "github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"

	"github.com/mqadmin/mqadmin/internal/engine/group/dispatch"
	"github.com/mqadmin/mqadmin/internal/engine/group/groupinfo"
	"github.com/mqadmin/mqadmin/internal/engine/queue"
	"github.com/mqadmin/mqadmin/internal/engine/txn"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/mqtt/packet"
)

func expectEqual[T any](t *testing.T, what string, got, want T) {
	t.Helper()
	if diff := gocmp.Diff(want, got, cmpopts.EquateEmpty(), cmpopts.EquateErrors()); diff != "" {
		t.Errorf("%s (-want +got):\n%s", what, diff)
	}
}

func numbered(prefix string, n int) (payloads []string) {
	for i := range n {
		payloads = append(payloads, fmt.Sprint(prefix, i))
	}
	return payloads
}

// publish sends QoS 2 jobs, and returns the number of refused ones. The topic is the part of the payload before a colon.
func (n *node) publish(payloads ...string) (refused int) {
	return n.publishWith(func(*Arrival) {}, payloads...)
}

func (n *node) publishWith(adjust func(*Arrival), payloads ...string) (refused int) {
	n.cfg.Txns.Do(func(tx *txn.Tx) {
		for _, payload := range payloads {
			n.published++
			topic, _, _ := strings.Cut(payload, ":")
			msg := &message.Message{ID: message.ID{Origin: n.id, Sequence: n.published}, Topic: topic, QoS: 2, Payload: []byte(payload)}
			a := &Arrival{Key: workKey, Message: msg, Policy: dispatch.Random, MayRefuse: true}
			adjust(a)
			a.Roster = n.cfg.Cluster.FindRoster(a.Key)
			if n.Check(tx, a) != nil {
				refused++
			} else {
				n.Accept(tx, a)
			}
		}
	})
	rest()
	return refused
}

// profile describes a member.
type profile struct {
	qos       byte
	isDurable bool
	// receiveMax is 0 for no limit.
	receiveMax int
}

var (
	clean1, clean2     = profile{qos: 1}, profile{qos: 2}
	durable1, durable2 = profile{qos: 1, isDurable: true}, profile{qos: 2, isDurable: true}
)

func expiryOf(isDurable bool) uint32 {
	if isDurable {
		return 1 << 20
	}
	return 0
}

// client is a member of workKey that does only what the test says.
type client struct {
	*queue.Attachment
	n      *node
	member dispatch.Member
	// publishes has the PUBLISH of each job by its payload, and unseen the payloads that expect has not compared yet.
	publishes map[string]queue.Out
	unseen    []string
	closedBy  chan packet.Reason
}

func (*client) Wake() {}

func (w *client) Close(reason packet.Reason) {
	select {
	case w.closedBy <- reason:
	default:
	}
}

func (w *client) isClosed() bool { return len(w.closedBy) > 0 }

func (n *node) join(id string, p profile) *client {
	n.t.Helper()
	options := queue.Options{MaxOnline: -1, MaxOffline: -1, MaxInflight: p.receiveMax}
	q, err := n.cfg.Queues.Open(queue.OpenRequest{ID: message.SessionID{ClientID: id}, Durable: p.isDurable, Expiry: expiryOf(p.isDurable), Options: options})
	n.must(err)
	w := &client{n: n, publishes: map[string]queue.Out{}, closedBy: make(chan packet.Reason, 1)}
	w.Attachment, err = q.Attach(w)
	n.must(err)
	n.c.stamp++
	w.member = dispatch.Member{ClientID: id, Node: n.id, Stamp: n.c.stamp, IsOnline: true, IsDurable: p.isDurable, QoS: p.qos}
	w.subscribe(workKey)
	return w
}

func (w *client) subscribe(k Key) {
	c := w.n.c
	c.change(func() {
		c.owners[w.member.ClientID] = w.n.id
		c.rosters[k].apply(dispatch.Change{Member: w.member})
	})
}

// disconnect ends the connection by a fault of the client, and with it a clean session.
func (w *client) disconnect() {
	c := w.n.c
	w.Detach(queue.DetachOptions{HasFailed: true, Expiry: expiryOf(w.member.IsDurable)})
	w.member.IsOnline = false
	c.change(func() { c.rosters[workKey].apply(dispatch.Change{Member: w.member, HasLeft: !w.member.IsDurable}) })
}

func (w *client) endSession() {
	c := w.n.c
	w.n.cfg.Queues.Delete(message.SessionID{ClientID: w.member.ClientID})
	c.change(func() {
		delete(c.owners, w.member.ClientID)
		c.rosters[workKey].apply(dispatch.Change{Member: w.member, HasLeft: true})
	})
}

// read takes the packets that the node has for the client. The first Pull also commits the client's answers.
func (w *client) read() {
	for range 3 {
		for _, out := range w.Pull(nil, 10_000) {
			if !out.Pubrel {
				payload := string(out.Message.Payload)
				w.publishes[payload], w.unseen = out, append(w.unseen, payload)
			}
		}
		pause()
	}
}

// expect compares the jobs that have arrived since the last call.
func (w *client) expect(want ...string) {
	w.n.t.Helper()
	w.read()
	expectEqual(w.n.t, "the jobs of "+w.member.ClientID, w.unseen, want)
	w.unseen = nil
}

func (w *client) acknowledge(payloads ...string) {
	w.n.t.Helper()
	for _, payload := range payloads {
		if out := w.publishes[payload]; out.QoS == 2 {
			w.n.must(cmp.Or(w.Pubrec(out.PacketID, packet.Success), w.Pubcomp(out.PacketID)))
		} else {
			w.n.must(w.Puback(out.PacketID))
		}
	}
	w.read()
}

func (w *client) reject(payloads ...string) {
	w.n.t.Helper()
	for _, payload := range payloads {
		if out := w.publishes[payload]; out.QoS == 2 {
			w.n.must(w.Pubrec(out.PacketID, packet.UnspecifiedError))
		} else {
			w.n.must(w.Reject(out.PacketID, packet.UnspecifiedError))
		}
	}
	w.read()
}

// answerAll answers jobs until no more arrive, and returns their payloads.
func (w *client) answerAll(answer func(...string)) (all []string) {
	for w.read(); len(w.unseen) > 0; {
		batch := w.unseen
		all, w.unseen = append(all, batch...), nil
		answer(batch...)
	}
	return all
}

// complete finishes all jobs that arrive, and compares their payloads.
func (w *client) complete(want ...string) {
	w.n.t.Helper()
	expectEqual(w.n.t, "the jobs of "+w.member.ClientID, w.answerAll(w.acknowledge), want)
}

// report returns the zero value if the node does not report workKey.
func (n *node) report() groupinfo.Report {
	reports := n.Reports()
	if i := slices.IndexFunc(reports, func(r groupinfo.Report) bool { return r.Key == workKey }); i >= 0 {
		return reports[i]
	}
	return groupinfo.Report{}
}

// figures say where the jobs of workKey are.
type figures struct{ waiting, retrying, inFlight, completed, dead, dropped, moved, repeated int }

// expect compares the sums of the reachable nodes, and checks that they account for each accepted job.
func (c *testCluster) expect(want figures) {
	c.t.Helper()
	var got figures
	var sum groupinfo.Counters
	for _, n := range c.nodes {
		if !n.conditions.isCutOff {
			r := n.report()
			got.waiting += int(r.Waiting)
			got.retrying += int(r.Retrying)
			got.inFlight += int(r.InFlight)
			sum = addCounters(sum, r.Counters)
		}
	}
	got.completed, got.dead, got.dropped, got.moved = int(sum.Completed), int(sum.Dead), int(sum.Dropped), int(sum.Moved)
	got.repeated = int(sum.Repeated)
	total := got.repeated + got.waiting + got.retrying + got.inFlight + got.completed + got.dead + got.dropped + got.moved + int(sum.Cancelled)
	if got != want || total != int(sum.Accepted) {
		c.t.Errorf("of %d accepted jobs:\n got %+v\nwant %+v", sum.Accepted, got, want)
	}
}

func (n *node) listDead(from string) (all []groupinfo.DeadLetter) {
	n.must(n.DeadLetters(workKey, groupinfo.Selection{}, from, func(d groupinfo.DeadLetter) bool {
		all = append(all, d)
		return true
	}))
	return all
}

// expectDead compares the dead letters in the form "PAYLOAD REASON".
func (n *node) expectDead(want ...string) {
	n.t.Helper()
	var got []string
	for _, d := range n.listDead("") {
		got = append(got, string(d.Message.Payload)+" "+d.Reason)
	}
	expectEqual(n.t, "the dead letters", got, want)
}

package queue

import (
	"errors"
	"fmt"
	"slices"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
	"pgregory.net/rapid"

	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/observe/metrics"
)

// journey moves a session from node to node, as package cluster does, while links break and
// nodes crash at any moment. Its client must get every message, those of QoS 2 once.
type journey struct {
	t       *rapid.T
	o       Options
	nodes   [3]*rig
	away    [3]bool // unreachable nodes
	behind  [3]bool // nodes that have applied no registration since their process began
	owner   int
	epoch   uint64
	since   uint64 // index at which the session came to its owner
	sources []stay // the oldest first
	upper   bool
	forgot  uint64          // index at which the client was made to discard its state
	twice   map[string]bool // payloads received before that, which may come twice
	number  uint64
	remote  []*message.Message // messages of other nodes, which may be repeated
	sent    map[string]byte    // QoS by payload
	got     map[string]int     // number of times that the client took it for a new message
	open    map[uint16]string  // QoS 2 identifiers without PUBREL
	a       *Attachment        // current connection, or nil
}

type stay struct {
	node  int
	epoch uint64
	upper bool // the half of its packet identifiers
	until uint64
}

func (j *journey) mark(s stay) ImportPart {
	return ImportPart{Source: message.NodeID(s.node + 1), Epoch: message.Epoch{Cluster: 1, Index: s.epoch}, Since: j.since}
}

func newJourney(t *rapid.T) *journey {
	o := unlimited()
	o.LIFO = rapid.Bool().Draw(t, "lifo")
	j := &journey{t: t, o: o, epoch: 1, sent: map[string]byte{}, got: map[string]int{}, twice: map[string]bool{}, open: map[uint16]string{}}
	for i := range j.nodes {
		j.nodes[i] = &rig{t: t, fs: vfs.NewCrashableMem(), headPage: rapid.IntRange(1, 8).Draw(t, "page"), defaults: func() Options { return o }}
		j.nodes[i].start()
	}
	j.here(false)
	return j
}

func (j *journey) at() *rig { return j.nodes[j.owner] }

// here opens the queue of the session on its owner.
func (j *journey) here(back bool) {
	_, err := j.at().m.Open(OpenRequest{
		ID: sid, Epoch: message.Epoch{Cluster: 1, Index: j.epoch}, Durable: true, Expiry: message.NeverExpires,
		Options: j.o, Importing: len(j.sources) > 0, Returning: back, UpperHalf: j.upper,
	})
	j.at().must(err)
}

func (j *journey) deliver(t *rapid.T) {
	for range rapid.IntRange(1, 4).Draw(t, "messages") {
		j.deliverOne(t)
	}
}

func (j *journey) deliverOne(t *rapid.T) {
	to := j.owner
	if late := rapid.IntRange(0, 2).Draw(t, "to"); slices.ContainsFunc(j.sources, func(s stay) bool { return s.node == late }) && j.nodes[late].m.HasQueue(sid) {
		to = late // it was matched before the session left
	}
	j.number++
	m := &message.Message{ID: message.ID{Origin: 9, Sequence: j.number}, Topic: "t", Payload: []byte(fmt.Sprint(j.number)), QoS: byte(rapid.IntRange(1, 2).Draw(t, "qos"))}
	j.sent[string(m.Payload)] = m.QoS
	again := rapid.Bool().Draw(t, "from another node")
	if again {
		j.remote = append(j.remote, m)
	}
	j.hand(to, m, again)
}

func (j *journey) hand(to int, m *message.Message, again bool) {
	j.t.Logf("%d is given %s of QoS %d, again %v", to, m.Payload, m.QoS, again)
	done := make(chan error, 1)
	j.nodes[to].m.Deliver(sid, Delivery{Message: m, QoS: 2, MayRepeat: again}, func(err error) { done <- err })
	j.at().must(<-done)
}

// repeat sends a message of another node again, as router does: former owners are asked
// whether they have it, and the last one gets it if none has.
func (j *journey) repeat(t *rapid.T) {
	if len(j.remote) == 0 || slices.Contains(j.away[:], true) {
		return
	}
	m := rapid.SampledFrom(j.remote).Draw(t, "again")
	to := j.owner
	for i, s := range j.sources {
		if s.node == j.owner || slices.ContainsFunc(j.sources[i+1:], func(o stay) bool { return o.node == s.node }) {
			continue
		}
		if j.nodes[to].hasReceived(sid, m.ID) {
			return
		}
		to = s.node
	}
	if j.nodes[to].m.HasQueue(sid) {
		j.hand(to, m, true)
	}
}

func (j *journey) hangUp() {
	if j.a != nil {
		j.a.Detach(DetachOptions{Expiry: message.NeverExpires})
		j.a = nil
	}
}

// register makes a node the owner.
func (j *journey) register(to int) {
	j.hangUp()
	from := j.owner
	j.t.Logf("the client goes from %d to %d", from, to)
	if from != to {
		j.sources = append(slices.Clip(j.sources), stay{from, j.epoch, j.upper, j.epoch + 1})
	}
	j.epoch++
	if from != to {
		j.since = j.epoch
	}
	j.owner = to
	if from != to && !(j.behind[to] && j.at().m.HasQueue(sid)) {
		j.at().m.Expect(sid)
	}
	j.behind[to] = false
	j.here(from != to)
	if at := lastStay(j.sources, to); from != to && at.until > 0 && at.until <= j.forgot {
		j.at().must(j.at().m.Get(sid).ResetInFlight())
	}
	if len(j.sources) == 0 {
		j.at().certain()
	}
}

// lastStay returns the last stay of the session on a node.
func lastStay(all []stay, node int) (last stay) {
	for _, s := range all {
		if s.node == node {
			last = s
		}
	}
	return last
}

// identifiers does the same as in cluster: it chooses a half of the packet identifiers that
// unreachable nodes do not use. If there is none, the client has to discard its state.
func (j *journey) identifiers(previous int, missing map[int]bool) {
	taken := func(upper bool) bool {
		return slices.ContainsFunc(j.sources, func(s stay) bool {
			return s.upper == upper && s.node != j.owner && missing[s.node] && s.until > j.forgot
		})
	}
	if !missing[previous] && !taken(j.upper) {
		return
	}
	j.upper = !j.upper
	if taken(j.upper) {
		j.t.Logf("  the client forgets")
		j.forgot = j.epoch
		clear(j.open)
		for p := range j.got {
			j.twice[p] = true
		}
		j.at().must(j.at().m.Get(sid).ResetInFlight())
	}
	j.at().m.Get(sid).SetUpperHalf(j.upper)
}

// errCut: a link has broken.
var errCut = errors.New("cut off")

// pull does the same as in cluster, but may fail at any step.
func (j *journey) pull(t *rapid.T, all []stay, src stay) error {
	whole := !slices.Contains(j.away[:], true)
	cut := func(where string) bool { return t != nil && rapid.IntRange(0, 5).Draw(t, where) == 0 }
	if src.node == j.owner {
		if !whole {
			return nil
		}
		j.removeSource(src)
		return nil
	}
	if j.away[src.node] {
		return errCut
	}
	at := lastStay(all, src.node)
	from, r := j.nodes[src.node], j.at()
	next, err := r.m.ImportProgress(sid, j.mark(at))
	r.must(err)
	for began := next; ; {
		if cut("request lost") {
			return errCut
		}
		limit := 1000
		if t != nil {
			limit = rapid.IntRange(1, 5).Draw(t, "limit")
		}
		h, err := from.m.HandOverPart(j.t.Context(), sid, next, limit, alwaysTheirs)
		if errors.Is(err, ErrNoSession) {
			h, err = Part{Next: next}, nil
		}
		from.must(err)
		empty := len(h.Entries)+len(h.Inbound)+len(h.DedupKeys) == 0 && !h.More
		if empty && whole && !from.m.DeleteDrained(sid, alwaysTheirs) && from.m.HasQueue(sid) {
			j.t.Fatalf("node %d has something left: %+v", src.node, from.m.Get(sid).Info())
		}
		if cut("answer lost") {
			return errCut
		}
		if next > 0 {
			r.must(r.m.DeliverWithheld(sid, func(n message.NodeID, e message.Epoch) bool { return n == j.mark(at).Source && e == j.mark(at).Epoch }))
		}
		if empty {
			if whole {
				j.removeSource(src)
			}
			return nil
		}
		m := j.mark(at)
		h.Next = max(h.Next, 1)
		m.From, m.Next, m.SeveralSources, m.First, m.SendAsNew = next, h.Next, len(all) > 1, next == began, at.until <= j.forgot
		r.must(r.m.Import(j.t.Context(), sid, h, m))
		for _, e := range h.Entries {
			j.t.Logf("  %d gets %s from %d", j.owner, e.Message.Payload, src.node)
		}
		next = h.Next
	}
}

// removeSource removes a source whose queue is empty.
func (j *journey) removeSource(src stay) {
	j.t.Logf("  %d has nothing left", src.node)
	j.sources = slices.DeleteFunc(slices.Clone(j.sources), func(s stay) bool { return s == src })
	j.at().m.DeleteImportProgress(sid, j.mark(src))
}

// move is one round of the hand-over in cluster; without t nothing fails.
func (j *journey) move(t *rapid.T, previous int) {
	if len(j.sources) == 0 {
		return
	}
	missing := map[int]bool{}
	all := j.sources
	for _, src := range all {
		if err := j.pull(t, all, src); err != nil {
			missing[src.node] = true
		}
	}
	if previous >= 0 {
		j.identifiers(previous, missing)
	}
	if len(missing) == 0 {
		j.at().must(j.at().m.DeliverWithheld(sid, func(n message.NodeID, e message.Epoch) bool {
			return !slices.ContainsFunc(j.sources, func(s stay) bool { return n == 0 || j.mark(s).Source == n && j.mark(s).Epoch == e })
		}))
	}
	j.at().m.EndImport(sid)
}

func (j *journey) connect() {
	var err error
	j.a, err = j.at().m.Get(sid).Attach(newConsumer())
	j.at().must(err)
}

// receive lets the client take up to n packets, and answer all but the last.
func (j *journey) receive(n int, last bool) {
	for idle := 0; j.a != nil && n > 0 && idle < 3; {
		out := j.a.Pull(nil, 1)
		if len(out) == 0 {
			idle++
			j.at().must(j.a.q.flush(j.t.Context()))
			continue
		}
		idle = 0
		n--
		j.take(j.a, out[0], n > 0 || last)
	}
}

func (j *journey) take(a *Attachment, o Out, answer bool) {
	r := j.at()
	p := "PUBREL"
	if o.Message != nil {
		p = string(o.Message.Payload)
	}
	j.t.Logf("  the client gets %s with identifier %d, answers %v", p, o.PacketID, answer)
	switch {
	case o.Pubrel:
		delete(j.open, o.PacketID)
		if answer {
			r.must(a.Pubcomp(o.PacketID))
		}
	case o.QoS == 1:
		j.got[p]++
		if answer {
			r.must(a.Puback(o.PacketID))
		}
	default:
		if was, again := j.open[o.PacketID]; !again {
			if j.got[p]++; j.got[p] > 1 && !j.twice[p] {
				j.t.Fatalf("%s came twice", p)
			}
			j.open[o.PacketID] = p
		} else if was != p {
			j.t.Fatalf("%s has the identifier of %s", p, was)
		}
		if answer {
			r.must(a.Pubrec(o.PacketID, false))
		}
	}
}

// crash ends a node as a power failure does.
func (j *journey) crash(n int) {
	if n == j.owner {
		j.a = nil
	}
	j.t.Logf("%d crashes", n)
	r := j.nodes[n]
	flushed := make(chan error, 1) // otherwise the result would depend on timing
	b := r.store.NewBatch()
	b.PutMeta("flush", nil)
	r.store.Commit(b, func(err error) { flushed <- err })
	r.must(<-flushed)
	disk := r.fs.(*vfs.MemFS).CrashClone(vfs.CrashCloneCfg{})
	r.stop()
	r.fs, r.registry = disk, metrics.New()
	r.start()
	j.behind[n] = true
}

// arrive ends the test: every node is reachable again.
func (j *journey) arrive() {
	j.away = [3]bool{}
	for range 3 {
		j.move(nil, -1)
	}
	if len(j.sources) > 0 {
		j.t.Fatalf("sources are left: %v", j.sources)
	}
	j.register(j.owner)
	j.connect()
	j.receive(1<<20, true)
	for p, qos := range j.sent {
		if n := j.got[p]; n == 0 || qos == 2 && n > 1 && !j.twice[p] {
			j.t.Fatalf("%s of QoS %d came %d times", p, qos, n)
		}
	}
	if n := j.at().m.Get(sid).Waiting(); n > 0 {
		j.t.Fatalf("%d messages wait for ever", n)
	}
}

func TestJourney(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		j := newJourney(t)
		defer func() {
			for _, r := range j.nodes {
				r.stop()
			}
		}()
		node := rapid.IntRange(0, 2)
		t.Repeat(map[string]func(*rapid.T){
			"deliver": j.deliver,
			"repeat":  j.repeat,
			"register": func(t *rapid.T) {
				to := node.Draw(t, "to")
				if j.away[to] {
					return
				}
				previous := j.owner
				j.register(to)
				j.move(t, previous)
				if rapid.Bool().Draw(t, "connects") {
					j.connect()
				}
			},
			"move": func(t *rapid.T) { j.move(t, -1) },
			"receive": func(t *rapid.T) {
				j.receive(rapid.IntRange(1, 9).Draw(t, "packets"), rapid.Bool().Draw(t, "answers the last"))
			},
			"crash": func(t *rapid.T) { j.crash(node.Draw(t, "node")) },
			"away": func(t *rapid.T) {
				if n := node.Draw(t, "node"); n != j.owner {
					j.away[n] = !j.away[n]
				}
			},
		})
		j.arrive()
	})
}

package state

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"pgregory.net/rapid"

	"github.com/mqadmin/mqadmin/internal/cluster/meta/metapb"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
)

// maker creates commands of a few nodes with correct sequences.
type maker struct {
	seq   map[uint64]uint64
	stamp uint64
}

func (m *maker) from(node uint64, c *metapb.Command) *metapb.Command {
	m.seq[node]++
	m.stamp += 1 << 16
	c.Origin, c.Incarnation, c.Sequence, c.Stamp, c.Wall = node, 1, m.seq[node], m.stamp, int64(m.stamp>>16)
	return c
}

func newMaker() *maker { return &maker{seq: map[uint64]uint64{}, stamp: 1 << 32} }

func registerCmd(c string, clean, durable bool) *metapb.Command {
	return &metapb.Command{Op: &metapb.Command_Register{Register: &metapb.Register{Client: c, CleanStart: clean, Durable: durable, Expiry: 60}}}
}

func subscribeCmd(c string, e message.Epoch, filter string, qos uint32) *metapb.Command {
	return &metapb.Command{Op: &metapb.Command_Subscribe{Subscribe: &metapb.Subscribe{
		Client: c, Epoch: EpochToPB(e), Subscriptions: []*metapb.Subscription{{Filter: filter, Qos: qos}},
	}}}
}

func retainedCmd(topic, payload string) *metapb.Command {
	m := &message.Message{Topic: topic, Payload: []byte(payload), Retain: true}
	return &metapb.Command{Op: &metapb.Command_SetRetained{SetRetained: &metapb.SetRetained{Message: m.AppendBinary(nil)}}}
}

// twoMembers returns a state with members 1 and 2, and its next index.
func twoMembers(t interface{ Fatal(...any) }, m *maker) (*State, uint64) {
	s := New(nil)
	for i, c := range []*metapb.Command{
		m.from(1, &metapb.Command{Op: &metapb.Command_Bootstrap{Bootstrap: &metapb.Bootstrap{Cluster: 7, Member: &metapb.Member{Id: 1, Name: "a"}}}}),
		m.from(1, &metapb.Command{Op: &metapb.Command_PutMember{PutMember: &metapb.PutMember{Member: &metapb.Member{Id: 2, Name: "b"}}}}),
	} {
		if r, err := s.Apply(uint64(i+1), c); err != nil || r.Err != nil {
			t.Fatal(err, r.Err)
		}
	}
	s.TakeEvents()
	return s, 3
}

// dump returns a state as text, in a fixed order.
func dump(t interface{ Fatal(...any) }, s *State) string {
	var b bytes.Buffer
	b.WriteString(s.snapshotHeader().String())
	var record bytes.Buffer
	w := recordWriter{w: &record, sent: func(int) error {
		fmt.Fprintf(&b, "%x\n", record.Next(record.Len()))
		return nil
	}}
	if s.writeRecords(&w); w.err != nil {
		t.Fatal(w.err)
	}
	fmt.Fprintln(&b, s.SessionMemory(), s.usage.Values(), s.connections.Values()) // a snapshot counts them again
	for _, r := range s.routes.Scan {
		fmt.Fprintf(&b, "%+v\n", r)
	}
	s.SharedMembers(func(m *SharedMember) bool { fmt.Fprintf(&b, "%+v\n", *m); return true })
	return b.String()
}

func sid(client string) message.SessionID { return message.SessionID{ClientID: client} }

func readSnapshot(r io.Reader) (*State, error) {
	in, err := OpenSnapshot(r, nil)
	if err != nil {
		return nil, err
	}
	var loadErr error
	err = in.Decode(func(b []*metapb.SnapshotRecord) { loadErr = errors.Join(loadErr, in.Load(b)) })
	if err := errors.Join(loadErr, err); err != nil {
		return nil, err
	}
	return in.Finish(), nil
}

// reload writes and reads a snapshot of a state.
func reload(t interface{ Fatal(...any) }, s *State) *State {
	var b bytes.Buffer
	if err := s.WriteSnapshot(&b, func(int) error { return nil }); err != nil {
		t.Fatal(err)
	}
	out, err := readSnapshot(&b)
	if err != nil {
		t.Fatal(err)
	}
	return out
}

// TestStateAgainstModel applies random commands and compares the registry, the subscriptions, the
// routes and the retained messages with plain maps. It also compares a state that was restored from
// a snapshot half-way with one that was not.
func TestStateAgainstModel(t *testing.T) {
	type entry struct {
		owner   uint64
		durable bool
		epoch   message.Epoch
		subs    map[string]bool
	}
	rapid.Check(t, func(rt *rapid.T) {
		m := newMaker()
		s, index := twoMembers(rt, m)
		other := reload(rt, s)
		model := map[string]*entry{}
		retained := map[string]string{}
		keys := map[string]bool{}
		settings := map[string]string{}
		apply := func(c *metapb.Command) Result {
			r, err := s.Apply(index, c)
			if err != nil {
				rt.Fatal(err)
			}
			if o, _ := other.Apply(index, c); !errors.Is(o.Err, r.Err) {
				rt.Fatalf("after a snapshot %v, without %v", o.Err, r.Err)
			}
			index++
			return r
		}
		client := rapid.SampledFrom([]string{"x", "y", "z"})
		filter := rapid.SampledFrom([]string{"a", "a/#", "$share/g/a", "$share/g/b"})
		node := rapid.SampledFrom([]uint64{1, 2})
		rt.Repeat(map[string]func(*rapid.T){
			"register": func(rt *rapid.T) {
				c, n := client.Draw(rt, "client"), node.Draw(rt, "node")
				clean, durable := rapid.Bool().Draw(rt, "clean"), rapid.Bool().Draw(rt, "durable")
				r := apply(m.from(n, registerCmd(c, clean, durable)))
				old := model[c]
				e := &entry{owner: n, durable: durable, epoch: r.Registration.Epoch, subs: map[string]bool{}}
				if present := old != nil && old.durable && !clean; present != r.Registration.Present {
					rt.Fatalf("present %v, want %v", r.Registration.Present, present)
				} else if present {
					e.subs = old.subs
				}
				model[c] = e
			},
			"release": func(rt *rapid.T) {
				c, durable := client.Draw(rt, "client"), rapid.Bool().Draw(rt, "durable")
				if e := model[c]; e != nil {
					apply(m.from(e.owner, &metapb.Command{Op: &metapb.Command_Release{Release: &metapb.Release{
						Client: c, Epoch: EpochToPB(e.epoch), Durable: durable, Expiry: 9, At: 5,
					}}}))
					if e.durable = durable; !durable {
						delete(model, c)
					}
				}
			},
			"subscribe": func(rt *rapid.T) {
				c, f := client.Draw(rt, "client"), filter.Draw(rt, "filter")
				if e := model[c]; e != nil {
					r := apply(m.from(e.owner, subscribeCmd(c, e.epoch, f, 1)))
					if r.Existed[0] != e.subs[f] {
						rt.Fatalf("existed %v", r.Existed[0])
					}
					e.subs[f] = true
				}
			},
			"unsubscribe": func(rt *rapid.T) {
				c, f := client.Draw(rt, "client"), filter.Draw(rt, "filter")
				if e := model[c]; e != nil {
					apply(m.from(e.owner, &metapb.Command{Op: &metapb.Command_Unsubscribe{Unsubscribe: &metapb.Unsubscribe{
						Client: c, Epoch: EpochToPB(e.epoch), Filters: []string{f},
					}}}))
					delete(e.subs, f)
				}
			},
			"stale": func(rt *rapid.T) {
				c := client.Draw(rt, "client")
				r := apply(m.from(1, subscribeCmd(c, message.Epoch{Cluster: 7, Index: 1}, "never", 0)))
				if r.Err == nil {
					rt.Fatal("a stale epoch subscribed")
				}
			},
			"key": func(rt *rapid.T) {
				hash, scope := rapid.SliceOfN(rapid.Byte(), 32, 32).Draw(rt, "hash"), filter.Draw(rt, "scope")
				hash[0] &= 1 // few different keys, so that commands concern the same ones
				clear(hash[1:])
				id := string(hash) + scope
				if had := keys[id]; rapid.Bool().Draw(rt, "put") {
					r := apply(m.from(node.Draw(rt, "node"), &metapb.Command{Op: &metapb.Command_PutKey{PutKey: &metapb.PutKey{
						Key: &metapb.Key{Hash: hash, Scope: scope, Role: "viewer", Expires: 1, Created: 2, CreatedBy: "b"},
					}}}))
					if keys[id] = true; r.Existed[0] != had {
						rt.Fatalf("existed %v, want %v", r.Existed, had)
					}
				} else {
					r := apply(m.from(1, &metapb.Command{Op: &metapb.Command_DropKey{DropKey: &metapb.DropKey{Hash: hash, Scope: scope}}}))
					if delete(keys, id); r.Existed[0] != had {
						rt.Fatalf("existed %v, want %v", r.Existed, had)
					}
				}
				if v := &s.View; len(v.Keys()) != len(keys) {
					rt.Fatalf("%d keys, want %d", len(v.Keys()), len(keys))
				} else if k, ok := v.Key(hash, scope); ok != keys[id] || ok && (k.Role != "viewer" || k.CreatedBy != "b") {
					rt.Fatalf("%+v, %v", k, ok)
				}
			},
			"retain": func(rt *rapid.T) {
				topic, p := client.Draw(rt, "topic"), client.Draw(rt, "payload")
				apply(m.from(node.Draw(rt, "node"), retainedCmd(topic, p)))
				retained[topic] = p
			},
			"forget": func(rt *rapid.T) {
				topic := client.Draw(rt, "topic")
				apply(m.from(1, &metapb.Command{Op: &metapb.Command_DeleteRetained{DeleteRetained: &metapb.DeleteRetained{Topic: topic}}}))
				delete(retained, topic)
			},
			"setting": func(rt *rapid.T) {
				key, value, drop := client.Draw(rt, "key"), client.Draw(rt, "value"), client.Draw(rt, "drop")
				apply(m.from(node.Draw(rt, "node"), &metapb.Command{Op: &metapb.Command_ChangeSettings{ChangeSettings: &metapb.ChangeSettings{
					Set: []*metapb.Setting{{Key: key, Value: value}}, Drop: []string{drop},
				}}}))
				settings[key] = value
				delete(settings, drop)
				if diff := cmp.Diff(settings, s.Settings()); diff != "" {
					rt.Fatal(diff)
				}
			},
			"snapshot": func(rt *rapid.T) { other = reload(rt, other) },
			"": func(rt *rapid.T) {
				if s.sessions.Len() != len(model) || s.retained.Len() != len(retained) {
					rt.Fatalf("%d sessions, want %d", s.sessions.Len(), len(model))
				}
				routes, shared := map[string]int{}, 0
				for c, e := range model {
					got, ok := s.sessions.Get(sid(c).Key())
					if !ok || uint64(got.Owner) != e.owner || got.Epoch != e.epoch || got.Durable != e.durable {
						rt.Fatalf("session %s: %+v, want %+v", c, got, e)
					}
					var want []string
					for f := range e.subs {
						want = append(want, f)
						if strings.HasPrefix(f, "$share") {
							shared++
						} else {
							routes[fmt.Sprint(f, e.owner)]++
						}
					}
					var have []string
					for _, sub := range s.Subscriptions(sid(c)) {
						have = append(have, sub.Filter)
					}
					slices.Sort(want)
					if !slices.Equal(want, have) {
						rt.Fatalf("%s: subscriptions %v, want %v", c, have, want)
					}
				}
				got := map[string]int{}
				for _, r := range s.routes.Scan {
					for _, n := range r.nodes {
						got[fmt.Sprint(r.filter(), uint64(n.node))] = int(n.durable)
					}
				}
				for m := range s.SharedMembers {
					if m.Durable {
						shared--
					}
				}
				if d := cmp.Diff(routes, got); d != "" || shared != 0 {
					rt.Fatalf("routes: %s; %d more members of shared groups expected", d, shared)
				}
				if a, b := dump(rt, s), dump(rt, other); a != b {
					rt.Fatalf("a snapshot changed the state: %s", cmp.Diff(a, b))
				}
			},
		})
	})
}

func TestCopyIsNotChanged(t *testing.T) {
	m := newMaker()
	s, index := twoMembers(t, m)
	r, _ := s.Apply(index, m.from(1, registerCmd("c", false, true)))
	before := dump(t, s)
	c := s.Copy()
	for i, cmd := range []*metapb.Command{
		m.from(1, subscribeCmd("c", r.Registration.Epoch, "f", 1)),
		m.from(2, registerCmd("c", false, true)),
		m.from(1, retainedCmd("t", "p")),
	} {
		if _, err := s.Apply(index+1+uint64(i), cmd); err != nil {
			t.Fatal(err)
		}
	}
	if after := dump(t, c); before != after {
		t.Error(cmp.Diff(before, after))
	}
}

func TestAdmission(t *testing.T) {
	m := newMaker()
	s, index := twoMembers(t, m)
	send := func(inc uint32, seq uint64) error {
		c := registerCmd("c", false, true)
		c.Origin, c.Incarnation, c.Sequence, c.Stamp = 2, inc, seq, 1
		r, err := s.Apply(index, c)
		if err != nil {
			t.Fatal(err)
		}
		index++
		if r.Refused != (r.Err != nil) {
			t.Errorf("refused %v with %v", r.Refused, r.Err)
		}
		return r.Err
	}
	for i, c := range []struct {
		inc  uint32
		seq  uint64
		want error
	}{
		{1, 2, ErrGap}, {1, 1, nil}, {1, 1, errOldDuplicate}, {1, 3, ErrGap}, {1, 2, nil}, {2, 3, ErrGap}, {1, 3, nil}, {2, 1, nil}, {1, 4, ErrFenced}, {2, 2, nil},
	} {
		if err := send(c.inc, c.seq); !errors.Is(err, c.want) {
			t.Errorf("step %d: %v, want %v", i, err, c.want)
		}
	}
	down := m.from(1, &metapb.Command{Op: &metapb.Command_NodeDown{NodeDown: &metapb.NodeDown{Node: 2, Incarnation: 2}}})
	if r, _ := s.Apply(index, down); r.Err != nil {
		t.Fatal(r.Err)
	}
	index++
	if err := send(2, 3); !errors.Is(err, ErrFenced) {
		t.Errorf("a fenced incarnation: %v", err)
	}
	if err := send(3, 1); err != nil {
		t.Errorf("a new incarnation: %v", err)
	}
	stranger := m.from(9, registerCmd("c", false, true))
	if r, _ := s.Apply(index, stranger); !errors.Is(r.Err, ErrNoMember) {
		t.Errorf("a stranger: %v", r.Err)
	}
}

func TestUnknownCommandStops(t *testing.T) {
	raw := []byte{0xfa, 0x3f, 0x00} // field 1023, empty
	if _, err := DecodeEntry(EncodeEntry([][]byte{raw})); !errors.Is(err, ErrUnknownCommand) {
		t.Errorf("an unknown command: %v", err)
	}
	if _, err := DecodeEntry([]byte{99}); !errors.Is(err, ErrUnknownCommand) {
		t.Errorf("an unknown entry: %v", err)
	}
}

// overlayed marks a command as answered without quorum, at a stamp.
func overlayed(c *metapb.Command, stamp uint64) *metapb.Command {
	c.Overlay, c.Stamp = true, stamp
	return c
}

func TestMergeRules(t *testing.T) {
	const early, middle, late = 1 << 40, 2 << 40, 3 << 40
	m := newMaker()
	s, index := twoMembers(t, m)
	do := func(c *metapb.Command) Result {
		t.Helper()
		r, err := s.Apply(index, c)
		if err != nil {
			t.Fatal(err)
		}
		index++
		return r
	}
	at := func(stamp uint64, node uint64, c *metapb.Command) *metapb.Command {
		c = m.from(node, c)
		c.Stamp = stamp
		return c
	}
	won := do(at(middle, 1, registerCmd("c", false, true)))
	if r := do(overlayed(m.from(2, registerCmd("c", false, true)), early)); !errors.Is(r.Err, ErrSuperseded) {
		t.Errorf("an older overlay registration: %v", r.Err)
	}
	cur, _ := s.sessions.Get(sid("c").Key())
	if cur.Owner != 1 || cur.Epoch != won.Registration.Epoch || len(cur.Sources) != 1 || cur.Sources[0].Node != 2 {
		t.Errorf("the loser is no source: %+v", cur)
	}
	if r := do(overlayed(m.from(2, registerCmd("c", false, true)), late)); r.Err != nil || r.Registration.Previous != 1 {
		t.Errorf("a later overlay registration: %+v", r)
	}
	if r := do(overlayed(m.from(2, registerCmd("c", false, true)), late)); r.Err != nil {
		t.Errorf("the same once more: %v", r.Err)
	}
	r := do(at(early, 1, registerCmd("c", false, true)))
	if cur, _ = s.sessions.Get(sid("c").Key()); r.Err != nil || cur.Owner != 1 || cur.Stamp.Time <= late {
		t.Errorf("a committed registration did not take the entry: %+v", cur)
	}
	epoch := r.Registration.Epoch
	do(at(middle, 1, subscribeCmd("c", epoch, "f", 1)))
	do(overlayed(m.from(2, subscribeCmd("c", message.Epoch{}, "f", 0)), early))
	do(overlayed(m.from(2, subscribeCmd("c", message.Epoch{}, "g", 2)), early))
	subs := s.Subscriptions(sid("c"))
	if len(subs) != 2 || subs[0].QoS != 1 || subs[1].Filter != "g" {
		t.Errorf("merged subscriptions %+v", subs)
	}
	unsubscribe := &metapb.Unsubscribe{Client: "c", Epoch: EpochToPB(epoch), Filters: []string{"f"}}
	do(at(middle, 1, &metapb.Command{Op: &metapb.Command_Unsubscribe{Unsubscribe: unsubscribe}}))
	do(overlayed(m.from(2, subscribeCmd("c", message.Epoch{}, "f", 0)), early))
	if len(s.Subscriptions(sid("c"))) != 1 {
		t.Error("an older subscription undid an unsubscribe")
	}
	wiped := do(at(late+1<<20, 1, registerCmd("c", true, true)))
	do(overlayed(m.from(2, subscribeCmd("c", message.Epoch{}, "h", 0)), late))
	if wiped.Registration.Present || len(s.Subscriptions(sid("c"))) != 0 {
		t.Error("a clean start did not wipe older subscriptions")
	}
	do(at(middle, 1, retainedCmd("t", "new")))
	do(overlayed(m.from(2, retainedCmd("t", "old")), early))
	if got, _ := s.retained.Get(retainedAt("", "t")); payloadOf(t, got) != "new" {
		t.Errorf("retained %q", payloadOf(t, got))
	}
	do(at(early, 2, retainedCmd("t", "late")))
	if got, _ := s.retained.Get(retainedAt("", "t")); payloadOf(t, got) != "new" {
		t.Errorf("what was proposed first and committed last is retained: %q", payloadOf(t, got))
	}
	expired := func(at int64) *metapb.Command {
		return m.from(1, &metapb.Command{Op: &metapb.Command_DeleteRetained{DeleteRetained: &metapb.DeleteRetained{Topic: "x", ExpiredAt: at}}})
	}
	short := (&message.Message{Topic: "x", Payload: []byte("p"), Expires: 100}).AppendBinary(nil)
	do(m.from(1, &metapb.Command{Op: &metapb.Command_SetRetained{SetRetained: &metapb.SetRetained{Message: short}}}))
	if r := do(expired(99)); r.Existed[0] {
		t.Error("a retained message that has not expired was deleted as expired")
	}
	if r := do(expired(100)); !r.Existed[0] || do(expired(100)).Existed[0] {
		t.Error("an expired retained message was not deleted once")
	}
	next := m.from(2, retainedCmd("x", "next")) // proposed while the former message expires
	do(m.from(1, &metapb.Command{Op: &metapb.Command_SetRetained{SetRetained: &metapb.SetRetained{Message: short}}}))
	next.Stamp += 1<<16 + 1 // between the stamps of the two
	do(expired(100))
	do(next)
	if _, ok := s.retained.Get(retainedAt("", "x")); !ok {
		t.Error("the end of an expired message took the next one with it")
	}
	do(at(late, 1, &metapb.Command{Op: &metapb.Command_DeleteRetained{DeleteRetained: &metapb.DeleteRetained{Topic: "t"}}}))
	do(overlayed(m.from(2, retainedCmd("t", "old")), middle))
	if _, ok := s.retained.Get(retainedAt("", "t")); ok {
		t.Error("an older value undid a delete")
	}
	do(m.from(1, &metapb.Command{Op: &metapb.Command_TrimTombstones{TrimTombstones: &metapb.TrimTombstones{Index: index}}}))
	if s.tombstones.Len() != 0 {
		t.Errorf("%d tombstones are left", s.tombstones.Len())
	}
}

// TestEpochsAreDistinct: two nodes register a session in one log entry, whose index is the epoch.
// Only the first registration succeeds; otherwise the end of one connection would end the session
// of the other.
func TestEpochsAreDistinct(t *testing.T) {
	m := newMaker()
	s, index := twoMembers(t, m)
	apply := func(index uint64, c *metapb.Command) Result {
		r, err := s.Apply(index, c)
		if err != nil {
			t.Fatal(err)
		}
		return r
	}
	first := apply(index, m.from(1, registerCmd("c", true, false)))
	second := apply(index, m.from(2, registerCmd("c", false, true)))
	if first.Err != nil || !errors.Is(second.Err, ErrSameEntry) {
		t.Fatalf("%v, %v", first.Err, second.Err)
	}
	second = apply(index+1, m.from(2, registerCmd("c", false, true)))
	release := &metapb.Release{Client: "c", Epoch: EpochToPB(first.Registration.Epoch)}
	end := apply(index+2, m.from(1, &metapb.Command{Op: &metapb.Command_Release{Release: release}}))
	if cur, err := s.findSession("", "c", EpochToPB(second.Registration.Epoch)); err != nil || cur.Owner != 2 || !errors.Is(end.Err, ErrStaleEpoch) {
		t.Errorf("the session is %+v after the end of the first connection (%v)", cur, end.Err)
	}
}

// TestEpochsAreDistinctAfterDelete: the same holds if the session is deleted between the two
// registrations, by a caller who need not have its epoch. A session that was registered before that
// entry may be registered again in it.
func TestEpochsAreDistinctAfterDelete(t *testing.T) {
	m := newMaker()
	s, index := twoMembers(t, m)
	do := func(index uint64, c *metapb.Command) Result {
		r, err := s.Apply(index, c)
		if err != nil {
			t.Fatal(err)
		}
		return r
	}
	remove := &metapb.Command{Op: &metapb.Command_DeleteSession{DeleteSession: &metapb.DeleteSession{Client: "c"}}}
	first := do(index, m.from(1, registerCmd("c", true, false)))
	do(index, m.from(1, remove))
	if second := do(index, m.from(2, registerCmd("c", true, false))); !errors.Is(second.Err, ErrSameEntry) {
		t.Fatalf("epochs %v and %v, %v", first.Registration.Epoch, second.Registration.Epoch, second.Err)
	}
	do(index+1, m.from(2, registerCmd("c", true, false)))
	do(index+2, m.from(1, remove))
	if r := do(index+2, m.from(1, registerCmd("c", true, false))); r.Err != nil {
		t.Errorf("a session that was registered earlier: %v", r.Err)
	}
}

func payloadOf(t *testing.T, r *Retained) string {
	t.Helper()
	m, err := r.Message.Unpack()
	if err != nil {
		t.Fatal(err)
	}
	return string(m.Payload)
}

package state

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/google/go-cmp/cmp"
	"google.golang.org/protobuf/proto"

	"github.com/mqadmin/mqadmin/internal/cluster/account"
	"github.com/mqadmin/mqadmin/internal/cluster/meta/metapb"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
)

// drawOperation returns a random operation for a session or topic of s.
func drawOperation(r *rand.Rand, s *State) proto.Message {
	client, name, flag := fmt.Sprint("c", r.IntN(2)), fmt.Sprint("t", r.IntN(3)), r.IntN(4) > 0
	cur, ok := s.Session(message.SessionID{ClientID: client})
	switch n := r.IntN(16); {
	case n == 0:
		return expiringRetained(name, fmt.Sprint(r.Int()), r.Int64N(2))
	case n == 1:
		return &metapb.DeleteRetained{Topic: name, ExpiredAt: 2 * r.Int64N(2)}
	case n == 2:
		return &metapb.SetRoute{Filter: name, More: []string{"t0"}}
	case n == 3:
		return &metapb.ClearRoute{Filter: name}
	case n == 4:
		will, _ := s.Will(message.SessionID{ClientID: client})
		return &metapb.DropWill{Client: client, Token: will.GetToken()}
	case n < 9 || !ok:
		reg := &metapb.Register{Client: client, CleanStart: r.IntN(4) == 0, Durable: flag, Expiry: r.Uint32(), User: &metapb.User{Name: fmt.Sprint(r.IntN(6) / 5)}}
		if r.IntN(2) == 0 {
			reg.Will = &Will{Token: r.Uint64()}
		}
		return reg
	case n < 12:
		return &metapb.Release{Client: client, Epoch: EpochToPB(cur.Epoch), Durable: cur.Durable && flag, At: r.Int64()}
	case n == 12:
		return &metapb.DeleteSession{Client: client, Epoch: EpochToPB(cur.Epoch)}
	case !cur.Durable:
		return &metapb.JoinShared{Client: client, Epoch: EpochToPB(cur.Epoch), Subscription: &metapb.Subscription{Filter: "$share/g/" + name}}
	case flag:
		return subscribeCmd(client, cur.Epoch, name, r.Uint32N(3)).GetSubscribe()
	}
	return &metapb.Unsubscribe{Client: client, Epoch: EpochToPB(cur.Epoch), Filters: []string{name}}
}

func expiringRetained(topic, payload string, expires int64) *metapb.SetRetained {
	m := &message.Message{Topic: topic, Payload: []byte(payload), Retain: true, Expires: expires}
	return &metapb.SetRetained{Message: m.AppendBinary(nil)}
}

// describeMerged commits a journal to a copy of s, and returns everything that clients can observe afterwards.
func describeMerged(t *testing.T, s *State, journal []Journalled) (lines []string) {
	s = s.Copy()
	for _, j := range journal {
		o, _ := s.Origin(1)
		j.Command.Sequence = o.Sequence + 1
		if r, err := s.Apply(s.index+1, j.Command); err != nil || r.Refused {
			t.Fatal(err, r.Err)
		}
	}
	add := func(values ...any) { lines = append(lines, fmt.Sprintln(values...)) }
	for _, e := range s.sessions.Scan {
		add(e.ID, e.Owner, e.Durable, e.Expiry, e.OfflineSince, e.OverlayIndex, e.User, len(e.Sources), s.Subscriptions(e.ID))
	}
	for key, w := range s.wills.Scan {
		add(key, w.GetToken())
	}
	for key, r := range s.routes.Scan {
		add(key, r.nodes)
	}
	s.SharedMembers(func(m *SharedMember) bool { add(*m); return true })
	s.AllRetained(func(p *message.Packed) bool {
		m, _ := p.Unpack()
		add(m.Topic, m.Payload)
		return true
	})
	return lines
}

func TestSupersededCommandsHaveNoEffect(t *testing.T) {
	total, left := 0, 0
	for seed := range uint64(400) {
		r, m := rand.New(rand.NewPCG(seed, 0)), newMaker()
		committed, _ := twoMembers(t, m)
		committed.level = Level
		for range r.IntN(15) {
			committed.Apply(committed.index+1, m.from(1+r.Uint64N(2), NewCommand(drawOperation(r, committed))))
		}
		local := committed.Copy()
		local.SetLocal()
		var all, kept []Journalled
		for i := range 80 {
			c := m.from(1, NewCommand(drawOperation(r, local)))
			c.Overlay = true
			_, outcome := local.ApplyJournalled(c)
			all = append(all, Journalled{Command: c, Outcome: outcome, IsPinned: i < int(seed%4)})
			if kept = append(kept, all[i]); r.IntN(15) > 0 && i < 79 {
				continue
			}
			committed.MarkSuperseded(kept, seed%3 > 0)
			local.ForgetTombstones(ListNeedlessTombstones(kept))
			kept = slices.DeleteFunc(kept, func(j Journalled) bool { return j.IsSuperseded })
			if diff := cmp.Diff(describeMerged(t, committed, all), describeMerged(t, committed, kept)); diff != "" {
				t.Fatalf("seed %d, command %d (-all +kept):\n%s", seed, i, diff)
			}
		}
		if pinned := int(seed % 4); !slices.EqualFunc(kept[:pinned], all[:pinned], func(a, b Journalled) bool { return a.Command == b.Command }) {
			t.Fatalf("seed %d: a pinned command was deleted", seed)
		}
		total, left = total+len(all), left+len(kept)
	}
	if left > total/2 {
		t.Errorf("%d of %d commands are left", left, total)
	}
}

func TestOnlyTheLastNodeForgetsItsDeletions(t *testing.T) {
	for isLastNode, want := range map[bool]int{false: 3, true: 0} {
		m := newMaker()
		committed, _ := twoMembers(t, m)
		local := committed.Copy()
		local.SetLocal()
		var journal []Journalled
		for _, op := range []proto.Message{
			expiringRetained("cleared", "a", 0), expiringRetained("cleared", "b", 0), &metapb.DeleteRetained{Topic: "cleared"},
			expiringRetained("expired", "a", 1), &metapb.DeleteRetained{Topic: "expired", ExpiredAt: 2},
		} {
			c := m.from(1, NewCommand(op))
			_, outcome := local.ApplyJournalled(c)
			journal = append(journal, Journalled{Command: c, Outcome: outcome})
			committed.MarkSuperseded(journal, isLastNode)
			local.ForgetTombstones(ListNeedlessTombstones(journal))
			journal = slices.DeleteFunc(journal, func(j Journalled) bool { return j.IsSuperseded })
		}
		if n := local.CountTombstones(); len(journal) != want || n != min(want, 2) {
			t.Errorf("last node: %t; %d commands and %d tombstones are left", isLastNode, len(journal), n)
		}
	}
}

func TestLateRevocationsGrantNothing(t *testing.T) {
	m := newMaker()
	s, _ := twoMembers(t, m)
	s.level = Level
	target := &metapb.BanTarget{Kind: 1, Name: "c"}
	s.Apply(3, m.from(2, NewCommand(&metapb.PutBan{Ban: &metapb.Ban{Target: target, Created: 20}})))
	for _, op := range []proto.Message{
		&metapb.PutBan{Ban: &metapb.Ban{Target: target, Created: 10, Expires: 11}},
		&metapb.Provision{Rules: []*metapb.Rule{{Topic: "deleted", Access: uint32(account.Read)}}},
	} {
		s.Apply(4, overlayed(m.from(1, NewCommand(op)), 1))
	}
	if b := s.Bans()[0]; b.Expires != 0 || s.Accounts().RuleCount() != 0 {
		t.Errorf("ban %+v, %d rules", b, s.Accounts().RuleCount())
	}
}

package dispatch

import (
	"fmt"
	"strings"
	"testing"

	"github.com/mqadmin/mqadmin/internal/base/fields"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/mqtt/ticket"
)

// newPool has one member for each letter, with the same room. Capitals are on another node, and x is offline.
func newPool(members string, room int) *Pool {
	p := &Pool{Self: 1}
	var list []Member
	for id := range strings.SplitSeq(members, "") {
		list = append(list, Member{ClientID: id, Node: 1 + message.NodeID(fields.Flag(id < "a")), IsOnline: id != "x"})
	}
	for _, w := range p.Replace(list) {
		p.RecordCredit(w, 1, Credit{Room: room})
	}
	return p
}

func dispatchAll(p *Pool, r Request) (got string) {
	for w := p.Choose(r); w != nil; w = p.Choose(r) {
		got += w.ClientID
		p.RecordDispatch(w, ticket.ID{Run: 1, Time: ticket.Time(len(got))})
	}
	return got
}

func TestPolicies(t *testing.T) {
	for _, c := range []struct {
		Request
		members, want string
	}{
		{Request{Policy: Random}, "aBCx", "aBCaBC"},
		{Request{Policy: Random, Refusers: []uint64{Hash("a")}}, "ab", "bb"},
		{Request{Policy: PreferLocal}, "Cab", "abab"},
		{Request{Policy: PreferLocal, HasWaited: true}, "Cab", "ababCC"},
		{Request{Policy: PreferLocal}, "xBC", "BCBC"},
		{Request{Policy: PreferOnlineBeforeLocal}, "xB", "BB"},
		{Request{Policy: LocalOnly, HasWaited: true}, "aB", "aa"},
		{Request{Policy: LocalOnly, HasWaited: true}, "xB", ""},
		{Request{Policy: LocalOnly}, "B", "BB"},
	} {
		if got := dispatchAll(newPool(c.members, 2), c.Request); got != c.want {
			t.Errorf("%+v: got %q", c, got)
		}
	}
}

func TestTopicKeepsItsMember(t *testing.T) {
	chosen := map[string]bool{}
	for i := range 50 {
		topic := fmt.Sprint("device/", i)
		all, fewer := newPool("aBcx", 0).FindByTopic(Hash(topic), nil).ClientID, newPool("Ba", 1).FindByTopic(Hash(topic), nil).ClientID
		if chosen[all] = true; all != "c" && fewer != all {
			t.Errorf("%s goes to %q, and without c to %q", topic, all, fewer)
		}
	}
	if len(chosen) != 3 {
		t.Errorf("the topics go to %v", chosen)
	}
}

// The nodes of a cluster may have different versions, so no version may change the weights.
func TestWeightsStay(t *testing.T) {
	for topic, want := range map[string]uint64{"": 0xa3528894b6a76eb2, "device/1": 0xcc36129fe013edfc, "plant/7/temperature": 0x4c291af3af00cd16} {
		if got := Weight(Hash("client"), Hash(topic)); got != want {
			t.Errorf("%q: %#x, want %#x", topic, got, want)
		}
	}
}

func TestIdleMemberPrecedesABusyOne(t *testing.T) {
	p := newPool("abC", 0)
	p.RecordCredit(p.Find("a"), 1, Credit{Room: 2, Slow: 2, Trial: 1})
	p.RecordCredit(p.Find("b"), 1, Credit{Room: 2, Slow: 1})
	p.RecordCredit(p.Find("C"), 1, Credit{Room: 1})
	for _, step := range []struct {
		Request
		want string
	}{
		{Request{Policy: PreferLocal}, "b"},
		{Request{Policy: PreferLocal, HasWaited: true, Waiting: 3}, "Cab"},
		{Request{Policy: PreferLocal, Waiting: 4}, "a"},
	} {
		if got := dispatchAll(p, step.Request); got != step.want {
			t.Errorf("%+v: got %q", step, got)
		}
	}
}

func TestChangesKeepTheCensusAndTheLines(t *testing.T) {
	p := newPool("abC", 1)
	joined := p.Apply(Change{Member: Member{ClientID: "d", Node: 1, IsOnline: true, IsDurable: true}})
	p.RecordCredit(joined, 1, Credit{Room: 1})
	p.Apply(Change{Member: Member{ClientID: "a"}, HasLeft: true})
	p.Apply(Change{Member: Member{ClientID: "C", Node: 2}})
	if p.Apply(Change{Member: Member{ClientID: "b", Node: 1, IsOnline: true, QoS: 2}}) != nil {
		t.Error("new options make the credit of a member invalid")
	}
	want := Census{All: 3, Online: 2, Durable: 1, OnlineDurable: 1, Local: 2, OnlineLocal: 2}
	if got := dispatchAll(p, Request{Policy: Random}); got != "bd" || p.Census != want || p.HasRoom() {
		t.Errorf("jobs go to %q, and the census is %+v", got, p.Census)
	}
}

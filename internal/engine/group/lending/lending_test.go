package lending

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
	for _, id := range strings.Split(members, "") {
		list = append(list, Member{ClientID: id, Node: 1 + message.NodeID(fields.Flag(id < "a")), IsOnline: id != "x"})
	}
	for _, b := range p.Replace(list) {
		p.RecordGrant(b, 1, Grant{Room: room})
	}
	return p
}

func lendAll(p *Pool, r Request) (got string) {
	for b := p.Choose(r); b != nil; b = p.Choose(r) {
		got += b.ClientID
		p.RecordLoan(b, ticket.ID{Run: 1, Time: ticket.Time(len(got))})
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
		{Request{Policy: ByTopic}, "x", ""},
	} {
		if got := lendAll(newPool(c.members, 2), c.Request); got != c.want {
			t.Errorf("%+v: got %q", c, got)
		}
	}
}

func TestTopicWaitsForItsMember(t *testing.T) {
	chosen := map[string]bool{}
	for i := range 50 {
		r := Request{Policy: ByTopic, Topic: fmt.Sprint("device/", i), HasWaited: true}
		all, fewer := lendAll(newPool("aBcx", 1), r), lendAll(newPool("Ba", 1), r)
		if chosen[all] = true; len(all) != 1 || all != "c" && fewer != all {
			t.Errorf("%s goes to %q, and without c to %q", r.Topic, all, fewer)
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

// The group has a backlog, so the window is always full.
func TestWindowFollowsTheSpeedOfItsMember(t *testing.T) {
	for _, c := range []struct {
		perJob               ticket.Time
		threads, least, most int
	}{{10, 1, maxWindow, maxWindow}, {10_000, 1, 10, 16}, {1_000_000, 1, minWindow, 5}, {1_000_000, 30, 30, 120}} {
		var a Account
		limits, now := Limits{Jobs: 1000}, activeTime
		for lent, done := ticket.Time(0), ticket.Time(0); done < 2000; {
			for ; a.Len() < a.Window(limits); lent++ {
				a.Open(ticket.ID{Run: 1, Time: lent}, Loan{Since: now})
			}
			now += c.perJob
			for range min(c.threads, a.Len()) {
				a.Close(ticket.ID{Run: 1, Time: done}, true, now)
				done++
			}
		}
		if got := a.Window(limits); got < c.least || got > c.most {
			t.Errorf("%+v: the window is %d", c, got)
		}
	}
}

// A QoS 2 worker that works before its PUBREC completes a whole window at once.
func TestWindowDoesNotGrowWithItsOwnDelay(t *testing.T) {
	var a Account
	limits, now := Limits{Jobs: 1000}, activeTime
	for range 20 {
		for a.Len() < a.Window(limits) {
			a.Open(ticket.ID{Run: 1, Time: ticket.Time(a.Len())}, Loan{Since: now})
		}
		now += ticket.Time(a.Len()) * 50_000
		for id := range a.Loans() {
			a.Close(id, true, now)
		}
	}
	if got := a.Window(limits); got > 20 {
		t.Errorf("the window is %d", got)
	}
}

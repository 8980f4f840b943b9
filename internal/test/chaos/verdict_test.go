package chaos

import (
	"fmt"
	"testing"
)

// verdict is the difference between acknowledged and received messages.
type verdict struct {
	lost, twice, disordered int
	// forgotten counts QoS 2 messages that came again after session present = 0.
	forgotten int
	// wrong describes the first difference that breaks a promise, about names
	// the message, as the history has it.
	wrong, about string
}

// judge compares the messages of one publisher with those that the members of a subscription
// received: every acknowledged one, of QoS 2 once, and for a single subscriber in the publisher's
// order, by the first copies.
func judge(p *publisher, group ...*subscriber) (v verdict) {
	number := map[string]int{}
	for n := range p.sent() {
		number[string(p.payload(n))] = n
	}
	seen := make([]int, len(number))
	for _, s := range group {
		last := -1
		for _, m := range s.of(p.topic()) {
			n, ok := number[m]
			switch {
			case !ok:
				v.note(m, "%s got %q, which nobody sent", s.id, m)
				continue
			case seen[n] > 0 && p.qos == 2 && s.mayRepeat(m):
				v.forgotten++
			case seen[n] > 0 && p.qos == 2:
				v.twice++
				v.note(m, "%s got %q twice", s.id, m)
			case seen[n] == 0 && n < last && len(group) == 1:
				v.disordered++
				v.note(m, "%s got %q after %q", s.id, m, p.payload(last))
			}
			if seen[n]++; seen[n] == 1 {
				last = max(last, n)
			}
		}
	}
	for _, n := range p.kept() {
		if seen[n] == 0 {
			v.lost++
			v.note(string(p.payload(n)), "%q was acknowledged and did not arrive", p.payload(n))
		}
	}
	return v
}

func (v *verdict) note(about, format string, args ...any) {
	if v.wrong == "" {
		v.about, v.wrong = about, fmt.Sprintf(format, args...)
	}
}

func TestJudge(t *testing.T) {
	p := &publisher{id: "p", qos: 2, acked: []bool{true, true, true, false, true}}
	got := func(id string, numbers ...int) *subscriber {
		s := newSubscriber(id, 5, nil, nil)
		for _, n := range numbers {
			s.got[p.topic()] = append(s.got[p.topic()], string(p.payload(n)))
		}
		return s
	}
	for name, c := range map[string]struct {
		group []*subscriber
		want  verdict
	}{
		"right":        {[]*subscriber{got("a", 0, 1, 2, 4)}, verdict{}},
		"unacked too":  {[]*subscriber{got("a", 0, 1, 2, 3, 4)}, verdict{}},
		"lost":         {[]*subscriber{got("a", 0, 2, 4)}, verdict{lost: 1}},
		"twice":        {[]*subscriber{got("a", 0, 1, 2, 1, 4)}, verdict{twice: 1}},
		"out of order": {[]*subscriber{got("a", 1, 0, 2, 4)}, verdict{disordered: 1}},
		"shared":       {[]*subscriber{got("a", 1, 4), got("b", 0, 2)}, verdict{}},
		"shared twice": {[]*subscriber{got("a", 1, 4), got("b", 0, 2, 4)}, verdict{twice: 1}},
	} {
		v := judge(p, c.group...)
		if wrong := c.want != (verdict{}); (v.wrong != "") != wrong {
			t.Errorf("%s: %q", name, v.wrong)
		}
		v.wrong, v.about = "", ""
		if v != c.want {
			t.Errorf("%s: %+v", name, v)
		}
	}
}

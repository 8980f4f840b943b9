package ticket

import (
	"reflect"
	"slices"
	"testing"

	"github.com/mqadmin/mqadmin/internal/base/fields"
)

// Every sequence of three spans within six times is compared with a bitmap.
func TestSpansAreASet(t *testing.T) {
	var extend func(s Spans, bits, depth int)
	extend = func(s Spans, bits, depth int) {
		cut := Set{{Run: 1, Spans: s}}.Within(Span{2, 4})
		for at := range Time(8) {
			if want := bits>>at&1 == 1; s.Has(at) != want || cut.Has(ID{1, at}) != (want && at > 2 && at <= 4) || !isOrdered(s) {
				t.Fatalf("%v and its part %v differ from %b at %d", s, cut, bits, at)
			}
		}
		for until := Time(0); until <= 6 && depth < 3; until++ {
			for after := range until + 1 {
				next := slices.Clone(s)
				next.Add(Span{after, until})
				extend(next, bits|(2<<until-2<<after), depth+1)
			}
		}
	}
	extend(nil, 0, 0)
}

func isOrdered(s Spans) bool {
	for i, x := range s {
		if x.After >= x.Until || i > 0 && s[i-1].Until >= x.After {
			return false
		}
	}
	return true
}

func TestTicketsOfAQueueFormOneSpan(t *testing.T) {
	issuer := NewIssuer[string](1)
	var list []Ticket
	last := issuer.Observe(100)
	for _, now := range []Time{50, 200, 200, 150} { // the clock is slow, stands still, and is set back
		next := issuer.Issue("a", now)
		if next.Time <= last {
			t.Errorf("%v follows %d", next, last)
		}
		list, last = append(list, next), issuer.Issue("b", now).Time
	}
	var seen Set
	for _, i := range []int{3, 1, 0, 2} {
		if seen.Has(list[i].ID) {
			t.Errorf("%v has %v too early", seen, list[i])
		}
		seen.Add(list[i])
	}
	if len(seen) != 1 || len(seen[0].Spans) != 1 {
		t.Errorf("got %v", seen)
	}
}

func FuzzRead(f *testing.F) {
	f.Add(Set{{1, Spans{{1, 2}, {5, 9}}}, {2, nil}}.AppendBinary(Ticket{ID{1, 9}, 5}.AppendBinary(nil)))
	f.Fuzz(func(t *testing.T, b []byte) {
		r := &fields.Reader{Rest: b}
		ticket, set := Read(r), ReadSet(r)
		r = &fields.Reader{Rest: set.AppendBinary(ticket.AppendBinary(nil))}
		if Read(r) != ticket || !reflect.DeepEqual(ReadSet(r), set) || slices.ContainsFunc(set, func(r RunSpans) bool { return !isOrdered(r.Spans) }) {
			t.Errorf("%v and %v are malformed, or change when they are encoded", ticket, set)
		}
	})
}

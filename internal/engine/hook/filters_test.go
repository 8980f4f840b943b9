package hook

import (
	"strings"
	"testing"

	"github.com/mqadmin/mqadmin/internal/mqtt/message"
)

// TestNumberOfFiltersChanges checks that each requested filter keeps its place in SUBACK. A refused filter has a "!".
func TestNumberOfFiltersChanges(t *testing.T) {
	for _, c := range []struct {
		requested, returned, want string
		oneByOne                  bool
	}{
		{requested: "a", returned: "x y", want: "x y"},
		{requested: "a b", returned: "x y", want: "x y"},
		{requested: "a b", returned: "x y b", want: "x b y"},
		{requested: "a b c", returned: "c", want: "!a !b c"},
		{requested: "a b", returned: "x", want: "x !b"},
		{requested: "a b", returned: "x y", want: "x x y y", oneByOne: true},
	} {
		r := New(Options{})
		attach(t, r, "p", &fake{subs: func(s *Subscribe) (*SubscribeModifiers, Result) {
			if c.oneByOne && len(s.Subscriptions) > 1 {
				return nil, Pass()
			}
			m := &SubscribeModifiers{}
			for f := range strings.FieldsSeq(c.returned) {
				m.Topics = append(m.Topics, TopicModifier{Subscription: message.Subscription{Filter: f}})
			}
			return m, Allow()
		}})
		s := &Subscribe{}
		for f := range strings.FieldsSeq(c.requested) {
			s.Subscriptions = append(s.Subscriptions, message.Subscription{Filter: f, Identifier: 7})
		}
		res := r.Default().AuthOnSubscribe(t.Context(), s)
		got := Filters(s.Subscriptions)
		for i, sub := range s.Subscriptions {
			if s.Reasons != nil && s.Reasons[i].Failed() {
				got[i] = "!" + got[i]
			}
			if sub.Identifier != 7 {
				t.Errorf("%+v: %s has lost the subscription identifier", c, sub.Filter)
			}
		}
		if !res.Allowed() || strings.Join(got, " ") != c.want {
			t.Errorf("%+v: %v, %q", c, res, got)
		}
	}
}

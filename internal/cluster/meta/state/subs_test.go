package state

import (
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/mqadmin/mqadmin/internal/cluster/meta/metapb"
	"github.com/mqadmin/mqadmin/internal/test/suite"
)

// TestUnsubscribeIsLinear: a member of another version may propose all filters in one command.
func TestUnsubscribeIsLinear(t *testing.T) {
	took := func(n int) time.Duration {
		s := New(nil)
		s.local = true // accepts commands without an origin
		apply := func(c *metapb.Command) Result {
			r, err := s.Apply(1, c)
			if err = errors.Join(err, r.Err); err != nil {
				t.Fatal(err)
			}
			return r
		}
		e := EpochToPB(apply(&metapb.Command{Stamp: 1, Op: &metapb.Command_Register{Register: &metapb.Register{Client: "c", Durable: true}}}).Registration.Epoch)
		sub, all := &metapb.Subscribe{Client: "c", Epoch: e}, make([]string, n)
		for i := range all {
			all[i] = fmt.Sprintf("%05d/x", i)
			sub.Subscriptions = append(sub.Subscriptions, &metapb.Subscription{Filter: all[i]})
		}
		apply(&metapb.Command{Op: &metapb.Command_Subscribe{Subscribe: sub}})
		all = append(all, all[0]) // one filter twice
		var r Result
		d := suite.CPUTime(t, func() {
			r = apply(&metapb.Command{Op: &metapb.Command_Unsubscribe{Unsubscribe: &metapb.Unsubscribe{Client: "c", Epoch: e, Filters: all}}})
		})
		if !r.Existed[0] || r.Existed[n] || s.subs.count != 0 || s.routes.Len() != 0 {
			t.Fatalf("existed %v and again %v, %d subscriptions and %d routes left", r.Existed[0], r.Existed[n], s.subs.count, s.routes.Len())
		}
		return d
	}
	few, many := time.Hour, time.Hour // both do the same work, so that a busy machine delays both alike
	for range 3 {
		var sum time.Duration
		for range 100 {
			sum += took(400)
		}
		few, many = min(few, sum), min(many, took(40_000))
	}
	if many > 5*few {
		t.Errorf("100 times 400 filters take %v, 40,000 take %v", few, many)
	}
}

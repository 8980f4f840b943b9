package state

import (
	"errors"
	"testing"

	"github.com/mqadmin/mqadmin/internal/cluster/meta/metapb"
)

func TestOnlyAnEmptyNodeRetires(t *testing.T) {
	m := newMaker()
	s, index := twoMembers(t, m)
	do := func(node uint64, c *metapb.Command) Result {
		t.Helper()
		r, err := s.Apply(index, m.from(node, c))
		if index++; err != nil {
			t.Fatal(err)
		}
		return r
	}
	expect := func(situation string, jobs uint64, want error) {
		t.Helper()
		if err := do(1, NewCommand(&metapb.Retire{Jobs: jobs})).Err; !errors.Is(err, want) {
			t.Errorf("%s: got %v, want %v", situation, err, want)
		}
	}
	do(2, NewCommand(&metapb.NodeUp{Node: 2, Incarnation: 1}))
	do(1, registerCmd("clean", true, false))
	expect("with a clean session", 0, nil)
	expect("with a job", 1, ErrNotEmpty)

	do(1, registerCmd("durable", false, true))
	expect("with a durable session", 0, ErrNotEmpty)
	do(2, registerCmd("durable", false, true))
	expect("with a queue that its new owner has not fetched", 0, ErrNotEmpty)
	do(2, registerCmd("durable", true, true))
	expect("after a clean start on the other node", 0, nil)
}

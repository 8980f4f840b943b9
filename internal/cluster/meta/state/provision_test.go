package state

import (
	"errors"
	"slices"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/mqadmin/mqadmin/internal/cluster/account"
	"github.com/mqadmin/mqadmin/internal/cluster/meta/metapb"
)

func TestProvision(t *testing.T) {
	m := NewMachine(t)
	m.apply(1, NewCommand(&metapb.Provision{
		PutAccounts: []*metapb.Account{{Name: "ann", Hash: "a"}, {Name: "bob", Hash: "b"}},
		Rules:       []*metapb.Rule{{User: "ann", Topic: "a/#", Access: 3}, {Topic: "all", Access: 2}},
	}))
	before := m.state.Copy().Accounts()

	// A command whose condition fails changes none of the tables.
	r, err := m.state.Apply(m.index+1, m.maker.from(2, NewCommand(&metapb.Provision{
		IfAccount: &metapb.Account{Name: "ann"}, DropAccounts: []string{"bob"}, PutKeys: []*metapb.Key{{Hash: []byte("h")}},
	})))
	if m.index++; err != nil || !errors.Is(r.Err, ErrUserChanged) || m.View().Accounts() != before || len(m.View().Keys()) > 0 {
		t.Fatalf("%v, %v, keys %v", err, r.Err, m.View().Keys())
	}

	_, events := m.apply(2, NewCommand(&metapb.Provision{
		IfAccount: &metapb.Account{Name: "ann", Hash: "a"}, DropAccounts: []string{"bob", "nobody"},
		Rules: []*metapb.Rule{{User: "ann", Topic: "a/#", Access: 2}},
	}))
	want := account.Revoked{Users: []string{"bob"}, Reads: true}
	if diff := cmp.Diff(want, events[len(events)-1].(AccountsChanged).Revoked); diff != "" {
		t.Error(diff)
	}
	if before.Hash("bob") != "b" {
		t.Error("the command changed an earlier copy of the state")
	}

	m.Restart()
	after := m.View().Accounts()
	if diff := cmp.Diff([]account.User{{Name: "ann", Hash: "a"}}, slices.Collect(after.Users(""))); diff != "" {
		t.Error("users after a snapshot:", diff)
	}
	rules := []account.Rule{{Topic: "all", Access: account.Write}, {User: "ann", Topic: "a/#", Access: account.Write}}
	if diff := cmp.Diff(rules, slices.Collect(after.Rules(""))); diff != "" {
		t.Error("rules after a snapshot:", diff)
	}
	if diff := cmp.Diff(want, after.RevokedSince(before)); diff != "" {
		t.Error("a node that gets the snapshot:", diff)
	}
}

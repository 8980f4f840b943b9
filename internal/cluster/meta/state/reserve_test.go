package state

import (
	"errors"
	"testing"

	"github.com/mqadmin/mqadmin/internal/cluster/account"
	"github.com/mqadmin/mqadmin/internal/cluster/meta/metapb"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
)

func TestRegistrationKeepsSessionForItsUser(t *testing.T) {
	for _, isDurable := range []bool{false, true} {
		m := NewMachine(t)
		m.state.level = LevelSeals
		register := func(user string) Result {
			m.index++
			r, err := m.state.Apply(m.index, m.maker.from(1, NewCommand(&metapb.Register{
				Client: "c", CleanStart: true, Durable: isDurable, IfSameUser: true, User: &metapb.User{Name: user, Named: user != ""},
			})))
			if err != nil {
				t.Fatal(err)
			}
			return r
		}
		register("") // reserves nothing
		epoch := register("ann").Registration.Epoch
		m.apply(1, NewCommand(&metapb.NoteUser{Client: "c", Epoch: EpochToPB(epoch), User: &metapb.User{Name: "$unchecked"}}))
		m.Restart()
		for _, user := range []string{"eve", ""} {
			if err := register(user).Err; !errors.Is(err, ErrReserved) {
				t.Errorf("durable %v, user %q: %v", isDurable, user, err)
			}
		}
		if err := register("ann").Err; err != nil {
			t.Error(err)
		}
	}
}

func TestReservationEndsWithExpiry(t *testing.T) {
	s := Session{Durable: true, Expiry: 1, OfflineSince: 1000, Absence: AbsenceEnded, User: &message.User{Name: "ann", Named: true}}
	if before, after := s.BelongsToOther(message.User{}, 2000), s.BelongsToOther(message.User{}, 2001); !before || after {
		t.Errorf("before the expiry %v, after it %v", before, after)
	}
}

func TestLimitsNeedTheirLevelAndOutlastNetsplits(t *testing.T) {
	rule := func(a account.Access) *metapb.Provision {
		return &metapb.Provision{Rules: []*metapb.Rule{{User: "ann", Topic: "a", Access: uint32(a)}}}
	}
	pattern := func(text string) *metapb.Provision {
		return &metapb.Provision{IfAccount: &metapb.Account{Name: "ann", Hash: "h"}, PutAccounts: []*metapb.Account{{Name: "ann", Hash: "h", ClientId: &text}}}
	}
	m := NewMachine(t)
	m.state.level = LevelSeals
	m.apply(1, NewCommand(&metapb.Provision{PutAccounts: []*metapb.Account{{Name: "ann", Hash: "h"}}}))
	for _, p := range []*metapb.Provision{rule(account.Deny), pattern("ann-*")} {
		if !m.View().IsRevocation(p) {
			t.Errorf("%v must be a revocation", p)
		}
		m.apply(1, NewCommand(p))
	}
	for _, p := range []*metapb.Provision{rule(0), rule(account.Read), pattern(""), pattern("a*")} {
		if m.View().IsRevocation(p) {
			t.Errorf("%v counts as a revocation", p)
		}
		late := NewCommand(p)
		late.Overlay = true
		m.apply(2, late)
	}
	m.Restart()
	if a := m.View().Accounts(); !a.HasDenyRules() || a.ClientID("ann") != "ann-*" {
		t.Errorf("access %v, pattern %q", a.Access("ann", "a"), a.ClientID("ann"))
	}
}

// Whatever a node has accepted during a netsplit, its late arrival neither grants an operation nor ends a denial.
func TestLateRuleOnlyTakesAccessAway(t *testing.T) {
	all := []account.Access{
		0, account.Read, account.Write, account.ReadWrite, account.Deny, account.DenyRead, account.DenyWrite,
		account.Read | account.DenyWrite, account.Write | account.DenyRead,
	}
	put := func(a account.Access) *metapb.Command {
		return NewCommand(&metapb.Provision{Rules: []*metapb.Rule{{User: "ann", Topic: "a", Access: uint32(a)}}})
	}
	for _, stored := range all {
		for _, requested := range all {
			m := NewMachine(t)
			m.state.level = Level
			m.apply(1, put(stored))
			late := put(requested)
			late.Overlay = true
			m.apply(2, late)
			m.Restart()
			got := m.View().Accounts().Access("ann", "a")
			if got.Denied() != stored.Denied()|requested.Denied() || got.Allowed() != stored.Allowed()&requested.Allowed() {
				t.Errorf("%v after %v gave %v", requested, stored, got)
			}
		}
	}
}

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

func TestOnlyCheckedNameReservesUntilExpiry(t *testing.T) {
	login := func(name string, proof message.Proof) message.Login {
		return message.Login{User: message.User{Name: name, Named: true}, Proof: proof}
	}
	ann, bob := login("ann", message.Verified), login("bob", message.Verified)
	for name, c := range map[string]struct {
		owner, next message.Login
		isRefused   bool
	}{
		"the same user":                  {ann, ann, false},
		"another user":                   {ann, bob, true},
		"the name without its password":  {ann, login("ann", message.Unchecked), true},
		"no name":                        {ann, message.Login{Proof: message.Unchecked}, true},
		"a token against a user":         {ann, login("t1", message.ByToken), true},
		"an updated library":             {login("v1", message.Unchecked), login("v2", message.Unchecked), false},
		"an empty name":                  {login("", message.Verified), message.Login{Proof: message.Unchecked}, false},
		"the next token":                 {login("t1", message.ByToken), login("t2", message.ByToken), false},
		"the token without a check":      {login("t1", message.ByToken), login("t1", message.Unchecked), true},
		"a user against a token":         {login("t1", message.ByToken), bob, true},
		"an old session":                 {login("ann", message.ProofUnknown), login("ann", message.Unchecked), false},
		"an old session of another user": {login("ann", message.ProofUnknown), bob, true},
	} {
		m := NewMachine(t)
		m.state.level = Level
		newRegister := func(l message.Login) *metapb.Command {
			return NewCommand(&metapb.Register{Client: "c", Durable: true, Expiry: 1, IfSameUser: true, User: UserToPB(&l.User), Proof: uint32(l.Proof)})
		}
		m.apply(1, newRegister(c.owner))
		m.Restart()
		s, _ := m.View().Session(message.SessionID{ClientID: "c"})
		if got := m.state.isRefusedByReservation(newRegister(c.next), s); got != c.isRefused {
			t.Errorf("%s: refused: %v", name, got)
		}
		ended, late := *s, newRegister(c.next)
		ended.OfflineSince, ended.Absence = 1000, AbsenceOwnerDown
		if late.Wall = 2001; m.state.isRefusedByReservation(late, &ended) {
			t.Errorf("%s: refused after the expiry", name)
		}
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

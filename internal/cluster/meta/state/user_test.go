package state

import (
	"testing"

	"github.com/mqadmin/mqadmin/internal/cluster/meta/metapb"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
)

// TestSessionUser: a durable session keeps the user who was authorised for its subscriptions, over
// snapshots and moves, once every member stores the user.
func TestSessionUser(t *testing.T) {
	for _, level := range []uint32{LevelFirst, levelUser} {
		m := newMaker()
		s, index := twoMembers(t, m)
		s.level = level
		register := func(node uint64, user string, clean bool) Registration {
			t.Helper()
			c := registerCmd("c", clean, true)
			c.GetRegister().User = UserToPB(&message.User{Name: user, Named: user != ""})
			r, err := s.Apply(index, m.from(node, c))
			if err != nil || r.Err != nil {
				t.Fatal(err, r.Err)
			}
			index++
			s = reload(t, s)
			return *r.Registration
		}
		note := func(e message.Epoch, user string, narrowed bool) {
			t.Helper()
			n := &metapb.NoteUser{Client: "c", Epoch: EpochToPB(e), Narrowed: narrowed}
			if user != "" {
				n.User = &metapb.User{Name: user, Named: true}
			}
			c := &metapb.Command{Op: &metapb.Command_NoteUser{NoteUser: n}}
			if level < levelUser {
				return
			}
			if r, err := s.Apply(index, m.from(1, c)); err != nil || r.Err != nil {
				t.Fatal(err, r.Err)
			}
			index++
			s = reload(t, s)
		}
		knows := level >= levelUser
		expect := func(when string, r Registration, other, narrowed bool) {
			t.Helper()
			if isOther := r.Present && r.User == nil; isOther != (other || !knows && r.Present) || r.SubscriptionsRemoved != (narrowed && knows) {
				t.Errorf("level %d, %s: %+v", level, when, r)
			}
		}
		expect("the first registration", register(1, "alice", false), false, false)
		expect("alice on another node", register(2, "alice", false), false, false)
		expect("mallory", register(1, "mallory", false), true, false)
		r := register(1, "mallory", false)
		expect("mallory, not authorized yet", r, true, false)
		note(r.Epoch, "", true)
		note(r.Epoch, "mallory", false)
		expect("mallory again", register(2, "mallory", false), false, true)
		expect("nobody", register(2, "", false), true, true)
		expect("a clean start", register(2, "", true), false, false)
		expect("nobody again", register(1, "", false), false, false)
	}
}

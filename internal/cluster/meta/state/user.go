package state

import (
	"github.com/mqadmin/mqadmin/internal/cluster/meta/metapb"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
)

// inheritUser keeps the user of a resumed session if the client has the same one. Otherwise the
// user is unknown, until the subscriptions are authorised again (RecordUser).
func (s *State) inheritUser(n, old *Session, r *metapb.Register) {
	n.SubscriptionsRemoved = old.SubscriptionsRemoved
	if u := userFromPB(r.GetUser()); u != nil && old.User != nil && *u == *old.User {
		n.User = old.User
	}
}

// firstUser returns the user of a new session, or nil while a member has a version that would not
// store it.
func (s *State) firstUser(r *metapb.Register) *message.User {
	if s.level < levelUser || !r.GetDurable() {
		return nil
	}
	return userFromPB(r.GetUser())
}

// recordUser records the user who was authorised for the subscriptions of a session.
func (s *State) recordUser(r *metapb.NoteUser) Result {
	cur, err := s.findSession(r.GetMountpoint(), r.GetClient(), r.GetEpoch())
	if err != nil {
		return Result{Err: err}
	}
	n := *cur
	if u := userFromPB(r.GetUser()); u != nil {
		n.User = u
		s.setLogin(&n, cur.Login(), cur.Proof)
	}
	if u := userFromPB(r.GetLogin()); u != nil && s.level >= LevelV10 {
		proof := message.ProofUnknown // the name suffices, unless the session has needed more
		if cur.Proof == message.Verified {
			proof = cur.Proof
		}
		s.setLogin(&n, u, proof)
	}
	n.SubscriptionsRemoved = n.SubscriptionsRemoved || r.GetNarrowed()
	s.putSession(cur, &n)
	return Result{}
}

// UserToPB returns the encoding of a user, nil for an unknown one.
func UserToPB(u *message.User) *metapb.User {
	if u == nil {
		return nil
	}
	return &metapb.User{Name: u.Name, Named: u.Named}
}

func userFromPB(p *metapb.User) *message.User {
	if p == nil {
		return nil
	}
	return &message.User{Name: p.GetName(), Named: p.GetNamed()}
}

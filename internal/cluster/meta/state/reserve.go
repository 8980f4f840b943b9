package state

import (
	"errors"

	"github.com/mqadmin/mqadmin/internal/cluster/meta/metapb"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
)

// ErrReserved is the result of a registration that must not take the session of another user.
var ErrReserved = errors.New("the session belongs to another user")

// Login returns the user of the last client of the session, or nil if it is unknown.
func (s *Session) Login() *message.User {
	if s.LastLogin == nil && isClientUser(s.User) {
		return s.User
	}
	return s.LastLogin
}

// isClientUser is false for the placeholders of imported and unchecked sessions, which no client can send.
func isClientUser(u *message.User) bool { return u != nil && (u.Named || u.Name == "") }

// IsReservedAgainst reports whether the session belongs to another user, so that this login must not take it over.
func (s *Session) IsReservedAgainst(other message.Login) bool {
	login := s.Login()
	return login != nil && message.Login{User: *login, Proof: s.Proof}.ReservesAgainst(other)
}

// isPastExpiry reports whether the session has been offline for longer than its expiry. now is in Unix milliseconds.
func (s *Session) isPastExpiry(now int64) bool {
	canExpire := s.Durable && !s.IsConnected() && s.Expiry != message.NeverExpires
	return canExpire && now-s.OfflineSince > int64(s.Expiry)*1000
}

// isRefusedByReservation reports whether a registration must leave old, which may be nil, to its user.
func (s *State) isRefusedByReservation(c *metapb.Command, old *Session) bool {
	r := c.GetRegister()
	if s.level < LevelSeals || !r.GetIfSameUser() || r.GetUser() == nil || old == nil {
		return false
	}
	if s.isOverlayMerge(c) && !old.Durable { // the origin has seen that session end with the failure of its node
		return false
	}
	user, isExpired := *userFromPB(r.GetUser()), old.isPastExpiry(c.GetWall())
	if s.level >= LevelV10 {
		return old.IsReservedAgainst(message.Login{User: user, Proof: message.Proof(r.GetProof())}) && !isExpired
	}
	login := old.Login()
	hasOtherName := login != nil && login.Named && *login != user
	return hasOtherName && (!isExpired || old.Absence == AbsenceOwnerDown)
}

// chooseLogin returns the login after a registration. One that a node makes without a client keeps that of old.
func chooseLogin(r *metapb.Register, old *Session) (*message.User, message.Proof) {
	switch u := userFromPB(r.GetUser()); {
	case isClientUser(u) && r.GetIfEpoch() == nil:
		return u, message.Proof(r.GetProof())
	case old != nil:
		return old.Login(), old.Proof
	}
	return nil, message.ProofUnknown
}

// setLogin makes u the result of n.Login. It has to follow each change of n.User.
func (s *State) setLogin(n *Session, u *message.User, proof message.Proof) {
	isSameUser := u != nil && n.User != nil && *u == *n.User
	if s.level < LevelSeals || isSameUser {
		u = nil
	}
	if s.level < LevelV10 {
		proof = message.ProofUnknown
	}
	n.LastLogin, n.Proof = u, proof
}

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

// HasOtherUser reports whether the last client had a user name other than that of u.
func (s *Session) HasOtherUser(u message.User) bool {
	login := s.Login()
	return login != nil && login.Named && *login != u
}

// BelongsToOther reports whether the session has another user, and has not expired. now is in Unix milliseconds.
func (s *Session) BelongsToOther(u message.User, now int64) bool {
	isExpired := s.Durable && !s.IsConnected() && s.Absence != AbsenceOwnerDown && s.Expiry != message.NeverExpires &&
		now-s.OfflineSince > int64(s.Expiry)*1000
	return s.HasOtherUser(u) && !isExpired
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
	return old.BelongsToOther(*userFromPB(r.GetUser()), c.GetWall())
}

// chooseLogin returns the login after a registration. One that a node makes without a client keeps that of old.
func chooseLogin(r *metapb.Register, old *Session) *message.User {
	switch u := userFromPB(r.GetUser()); {
	case isClientUser(u) && r.GetIfEpoch() == nil:
		return u
	case old != nil:
		return old.Login()
	}
	return nil
}

// setLogin makes u the result of n.Login. It has to follow each change of n.User.
func (s *State) setLogin(n *Session, u *message.User) {
	isSameUser := u != nil && n.User != nil && *u == *n.User
	if s.level < LevelSeals || isSameUser {
		u = nil
	}
	n.LastLogin = u
}

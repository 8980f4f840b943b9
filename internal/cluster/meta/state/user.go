package state

import (
	"errors"
	"strings"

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

// IsPastExpiry reports whether the session has been offline for longer than its expiry. now is in Unix milliseconds.
func (s *Session) IsPastExpiry(now int64) bool {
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
	user, isExpired := *userFromPB(r.GetUser()), old.IsPastExpiry(c.GetWall())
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

// The state counts the sessions of each user, and estimates the memory of durable sessions. The numbers change the effect of no
// command, so members of different versions need not agree on them.

// Usage counts the sessions of a user.
type Usage struct {
	// Connections are those of the Sessions that are online.
	Connections, Sessions int32
}

// SelectRaised keeps the counts that rise when a client of user connects to a session, and sets the others to 0. former is nil
// if the session does not exist.
func (u Usage) SelectRaised(former *Session, user string) Usage {
	switch {
	case former == nil || former.CountedUser() != user:
		return u
	case former.IsConnected():
		return Usage{}
	}
	return Usage{Connections: u.Connections}
}

// CountedUser returns the name of the user whose Usage includes the session, or "" if there is none.
func (s *Session) CountedUser() string {
	login := s.Login()
	if login == nil || s.ID.Has(message.BuiltIn) {
		return ""
	}
	return login.Name
}

// Usage returns what the clients of a user have in the whole cluster.
func (v *View) Usage(user string) Usage {
	u, _ := v.usage.Get(user)
	return u
}

// countSession adds a session to the totals, or removes it if sign is -1. e may be nil.
func (s *State) countSession(e *Session, sign int32) {
	if e == nil {
		return
	}
	s.sessionMemory += int64(sign) * estimateSession(e)
	user := e.CountedUser()
	if user == "" {
		return
	}
	u := s.Usage(user)
	u.Sessions += sign
	if e.IsConnected() {
		u.Connections += sign
		s.countConnection(user, e.Owner, sign)
	}
	if u.Sessions == 0 {
		s.usage.Delete(user)
	} else {
		s.usage.Set(user, u)
	}
}

// CountConnections returns the part of Usage.Connections that is on one node.
func (v *View) CountConnections(user string, node message.NodeID) int32 {
	n, _ := v.connections.Get(connectionsKey(user, node))
	return n
}

func connectionsKey(user string, node message.NodeID) string { return node.String() + user }

func (s *State) countConnection(user string, node message.NodeID, sign int32) {
	key := connectionsKey(user, node)
	if n, _ := s.connections.Get(key); n+sign == 0 {
		s.connections.Delete(key)
	} else {
		s.connections.Set(key, n+sign)
	}
}

// SessionMemory returns the estimated memory of all durable sessions and their subscriptions, without messages. It assumes that
// one node owns all of them, as it does when the other of two has failed.
func (v *View) SessionMemory() int64 { return v.sessionMemory + v.subs.memory }

// MemoryOf returns the part of SessionMemory that belongs to one session.
func (v *View) MemoryOf(s *Session) int64 {
	bytes := estimateSession(s)
	for e := range v.subsOf(s.ID) {
		bytes += EstimateSubscription(e.sub.Filter)
	}
	return bytes
}

func estimateSession(s *Session) int64 {
	const perSession, copies = 1536, 3
	if !s.Durable {
		return 0
	}
	return int64(perSession + copies*(len(s.ID.Mountpoint)+len(s.ID.ClientID)+len(s.CountedUser())))
}

// EstimateSubscription returns the bytes that a subscription of a durable session keeps in the metadata and the router.
func EstimateSubscription(filter string) int64 {
	const perSubscription, perLevel, copies = 256, 96, 2
	return int64(perSubscription + perLevel*strings.Count(filter, "/") + copies*len(filter))
}

package meta

import (
	"context"
	"errors"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/mqadmin/mqadmin/internal/cluster/meta/metapb"
	"github.com/mqadmin/mqadmin/internal/cluster/meta/state"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
)

// RegisterRequest describes a session that a client opens on this node.
type RegisterRequest struct {
	ID         message.SessionID
	CleanStart bool
	// Durable sessions outlive their connection by Expiry seconds.
	Durable bool
	Expiry  uint32
	// EpochOnDisk: the epoch will be on disk outside of the metadata, so it must not be given out
	// again after a crash.
	EpochOnDisk bool
	// IsAnnounced: subscribers learn of the connection, so the next process must know of it to announce its end.
	IsAnnounced bool
	// User is the user of the client, which a durable session keeps. Nil stands for an unknown
	// user.
	User  *message.User
	Proof message.Proof
	// Will has the token and the data of the connection's will, or is nil.
	Will *state.Will
	// IfEpoch, unless zero, makes the registration fail with ErrSuperseded if the session has another epoch. It has no
	// effect below state.LevelWills.
	IfEpoch message.Epoch
	// IfSameUser makes it fail with ErrReserved if the session belongs to another user. It has no effect below state.LevelSeals.
	IfSameUser bool
}

// mustSurviveCrash reports whether the registration has to be on disk before it is answered.
func (r *RegisterRequest) mustSurviveCrash() bool { return r.Durable || r.EpochOnDisk || r.IsAnnounced }

// Register makes this node the owner of a session and gives it a new epoch. If ctx ends before the
// result is known, the store ends the registration again.
func (s *Store) Register(ctx context.Context, r RegisterRequest, o Options) (state.Registration, error) {
	if old, ok := s.Session(r.ID); ok && (r.CleanStart || !old.Durable) { // the registration deletes all subscriptions
		s.removeExcessSubs(ctx, r.ID, message.Epoch{}, o)
	}
	for {
		res, err := s.proposeForSession(ctx, r.ID, r.mustSurviveCrash(), &metapb.Register{
			Mountpoint: r.ID.Mountpoint, Client: r.ID.ClientID, CleanStart: r.CleanStart, Durable: r.Durable, Expiry: r.Expiry,
			User: state.UserToPB(r.User), Will: r.Will, IfEpoch: state.EpochToPB(r.IfEpoch), IfSameUser: r.IfSameUser,
			Proof: uint32(r.Proof),
		}, o)
		if err == nil {
			return *res.Registration, nil
		}
		if !errors.Is(err, state.ErrSameEntry) { // the next entry gives another epoch
			return state.Registration{}, err
		}
	}
}

// EndRegistrationRequest describes the end of a session's connection.
type EndRegistrationRequest struct {
	ID    message.SessionID
	Epoch message.Epoch
	// Durable and Expiry are those at the end of the connection; a DISCONNECT may have changed
	// them.
	Durable bool
	Expiry  uint32
	At      time.Time
}

// EndRegistration records the end of a connection: a clean session is deleted, a durable one is offline.
// If the session has a later epoch, it changes nothing and returns ErrStaleEpoch.
func (s *Store) EndRegistration(ctx context.Context, r EndRegistrationRequest) (index uint64, err error) {
	if !r.Durable {
		s.removeExcessSubs(ctx, r.ID, r.Epoch, Options{WithoutQuorum: true})
	}
	err = s.retryAfterMerge(ctx, r.ID, r.Epoch, func(e message.Epoch) error {
		res, err := s.proposeForSession(ctx, r.ID, r.Durable, &metapb.Release{
			Mountpoint: r.ID.Mountpoint, Client: r.ID.ClientID, Epoch: state.EpochToPB(e), Durable: r.Durable, Expiry: r.Expiry,
			At: r.At.UnixMilli(),
		}, Options{WithoutQuorum: true})
		index = res.Index
		return err
	})
	return index, err
}

// DeleteSession removes a session with its subscriptions if e is its epoch or zero.
func (s *Store) DeleteSession(ctx context.Context, id message.SessionID, e message.Epoch) (index uint64, err error) {
	s.removeExcessSubs(ctx, id, e, Options{WithoutQuorum: true})
	return s.proposeChange(ctx, &metapb.DeleteSession{
		Mountpoint: id.Mountpoint, Client: id.ClientID, Epoch: state.EpochToPB(e),
	}, Options{WithoutQuorum: true})
}

// DeleteSessions is DeleteSession for the ids and epochs of several sessions, and returns an error or nil for each.
// It proposes all deletions before it waits for one, so that they share entries of the log.
func (s *Store) DeleteSessions(ctx context.Context, list []*state.Session) []error {
	o := Options{WithoutQuorum: true}
	for _, cur := range list {
		s.removeExcessSubs(ctx, cur.ID, cur.Epoch, o)
	}
	started, errs := make([]startedOp, len(list)), make([]error, len(list))
	for i, cur := range list {
		started[i], errs[i] = s.startOp(ctx, newOp(&metapb.DeleteSession{
			Mountpoint: cur.ID.Mountpoint, Client: cur.ID.ClientID, Epoch: state.EpochToPB(cur.Epoch),
		}, o))
	}
	for i, p := range started {
		if errs[i] == nil {
			_, errs[i] = s.awaitOp(ctx, p)
		}
	}
	return errs
}

// Subscribe adds or replaces subscriptions of a durable session, in parts. existed reports for each
// one whether it replaced another. After an error, existed covers the parts that were applied, and
// index is that of the last of them.
func (s *Store) Subscribe(
	ctx context.Context, id message.SessionID, e message.Epoch, subs []message.Subscription, o Options,
) (existed []bool, index uint64, err error) {
	return proposeParts(ctx, s, id, e, o, subs, filterOf, func(e *metapb.Epoch, part []message.Subscription) proto.Message {
		c := &metapb.Subscribe{Mountpoint: id.Mountpoint, Client: id.ClientID, Epoch: e}
		for _, sub := range part {
			c.Subscriptions = append(c.Subscriptions, state.SubToPB(sub))
		}
		return c
	})
}

// Unsubscribe removes subscriptions of a durable session, in parts. Its results are like those of
// Subscribe.
func (s *Store) Unsubscribe(ctx context.Context, id message.SessionID, e message.Epoch, filters []string, o Options) (existed []bool, index uint64, err error) {
	return proposeParts(ctx, s, id, e, o, filters, func(f string) string { return f }, func(e *metapb.Epoch, part []string) proto.Message {
		return &metapb.Unsubscribe{Mountpoint: id.Mountpoint, Client: id.ClientID, Epoch: e, Filters: part}
	})
}

// proposeParts proposes an operation for each part of a list that belongs to a session.
func proposeParts[T any](
	ctx context.Context, s *Store, id message.SessionID, e message.Epoch, o Options,
	list []T, filter func(T) string, operation func(*metapb.Epoch, []T) proto.Message,
) (existed []bool, index uint64, err error) {
	for len(list) > 0 && err == nil {
		part := list[:countPart(list, filter)]
		list = list[len(part):]
		err = s.retryAfterMerge(ctx, id, e, func(e message.Epoch) error {
			res, err := s.propose(ctx, operation(state.EpochToPB(e), part), o)
			if err == nil {
				existed, index = append(existed, padAnswers(res.Existed, len(part), true)...), res.Index
			}
			return err
		})
	}
	return existed, index, err
}

// padAnswers fills b up to n answers with v.
//
// A node that lags may receive its own command as part of a snapshot. It then knows that the command was applied, but not with which
// result, so Result.Existed is empty. The comments call that a command that arrived within a snapshot.
func padAnswers(b []bool, n int, v bool) []bool {
	for len(b) < n {
		b = append(b, v)
	}
	return b
}

// SetRoutes announces that clean sessions of this node subscribe to the filters. There must be at
// least one filter.
func (s *Store) SetRoutes(ctx context.Context, mountpoint string, filters []string, o Options) (index uint64, err error) {
	return s.proposeVolatile(ctx, &metapb.SetRoute{Mountpoint: mountpoint, Filter: filters[0], More: filters[1:]}, o)
}

// ClearRoutes deletes filters announced with SetRoutes.
func (s *Store) ClearRoutes(ctx context.Context, mountpoint string, filters []string, o Options) (index uint64, err error) {
	return s.proposeVolatile(ctx, &metapb.ClearRoute{Mountpoint: mountpoint, Filter: filters[0], More: filters[1:]}, o)
}

// JoinShared adds a clean session of this node to a shared group. sub.Filter starts with "$share/".
func (s *Store) JoinShared(ctx context.Context, id message.SessionID, e message.Epoch, sub message.Subscription, o Options) (index uint64, err error) {
	err = s.retryAfterMerge(ctx, id, e, func(e message.Epoch) (err error) {
		index, err = s.proposeVolatile(ctx, &metapb.JoinShared{
			Mountpoint: id.Mountpoint, Client: id.ClientID, Epoch: state.EpochToPB(e), Subscription: state.SubToPB(sub),
		}, o)
		return err
	})
	return index, err
}

// LeaveShared removes a clean session of this node from a shared group.
func (s *Store) LeaveShared(ctx context.Context, id message.SessionID, filter string, o Options) (index uint64, err error) {
	return s.proposeVolatile(ctx, &metapb.LeaveShared{Mountpoint: id.Mountpoint, Client: id.ClientID, Filter: filter}, o)
}

// SetRetained makes m the retained message of its topic.
func (s *Store) SetRetained(ctx context.Context, m *message.Message, o Options) (index uint64, err error) {
	return s.proposeRetained(ctx, &metapb.SetRetained{Message: m.AppendBinary(make([]byte, 0, m.Size())), Writer: o.Writer.encode()}, o)
}

// DeleteRetained removes the retained message of a topic.
func (s *Store) DeleteRetained(ctx context.Context, mountpoint, topic string, o Options) (index uint64, err error) {
	return s.proposeRetained(ctx, &metapb.DeleteRetained{Mountpoint: mountpoint, Topic: topic, Writer: o.Writer.encode()}, o)
}

// proposeRetained is proposeChange for a retained message. It returns no error if a later connection of the same client has already
// written the topic, because the outcome is as if the two writes had arrived in order.
func (s *Store) proposeRetained(ctx context.Context, operation proto.Message, o Options) (index uint64, err error) {
	index, err = s.proposeChange(ctx, operation, o)
	if errors.Is(err, state.ErrSuperseded) {
		return index, nil
	}
	return index, err
}

func (w Writer) encode() *metapb.Writer {
	if w.Stamp == 0 {
		return nil
	}
	return &metapb.Writer{Client: w.ClientID, Connection: w.Stamp}
}

// DeleteExpiredRetained removes the retained message of a topic if it has expired at that time, and
// reports whether it has.
func (s *Store) DeleteExpiredRetained(ctx context.Context, mountpoint, topic string, at time.Time) (deleted bool, err error) {
	return s.proposeForOne(ctx, &metapb.DeleteRetained{Mountpoint: mountpoint, Topic: topic, ExpiredAt: at.UnixMilli()}, true)
}

// RemoveSource removes a source that has no more messages of a session.
func (s *Store) RemoveSource(ctx context.Context, id message.SessionID, src state.Source) (index uint64, err error) {
	return s.proposeChange(ctx, &metapb.StrikeSource{Mountpoint: id.Mountpoint, Client: id.ClientID, Source: state.SourceToPB(src)}, Options{})
}

// SetHalf records which half of the packet identifiers the owner uses. forgotten: the client is
// told to forget the messages in flight from the sources of the session.
func (s *Store) SetHalf(ctx context.Context, id message.SessionID, e message.Epoch, upper, forgotten bool) (index uint64, err error) {
	return s.proposeChange(ctx, &metapb.SetHalf{
		Mountpoint: id.Mountpoint, Client: id.ClientID, Epoch: state.EpochToPB(e), Upper: upper, Forgotten: forgotten,
	}, Options{WithoutQuorum: true})
}

// ConfirmReset records that the client of a registration has received the CONNACK that SetHalf announced.
func (s *Store) ConfirmReset(ctx context.Context, id message.SessionID, e message.Epoch) error {
	_, err := s.propose(ctx, &metapb.SetHalf{
		Mountpoint: id.Mountpoint, Client: id.ClientID, Epoch: state.EpochToPB(e), Confirmed: true,
	}, Options{WithoutQuorum: true})
	return err
}

// HandOver gives a reserved session to another user, by making u its login. It fails if e is no longer the epoch of the session, and
// needs state.LevelV10.
func (s *Store) HandOver(ctx context.Context, id message.SessionID, e message.Epoch, u message.User) error {
	_, err := s.propose(ctx, &metapb.NoteUser{
		Mountpoint: id.Mountpoint, Client: id.ClientID, Epoch: state.EpochToPB(e), Login: state.UserToPB(&u),
	}, Options{WithoutQuorum: true})
	return err
}

// RecordUser records the user who was authorised for the subscriptions of a session, unless u is nil,
// and whether some were removed.
func (s *Store) RecordUser(ctx context.Context, id message.SessionID, e message.Epoch, u *message.User, subscriptionsRemoved bool) error {
	return s.retryAfterMerge(ctx, id, e, func(e message.Epoch) error {
		_, err := s.propose(ctx, &metapb.NoteUser{
			Mountpoint: id.Mountpoint, Client: id.ClientID, Epoch: state.EpochToPB(e), User: state.UserToPB(u), Narrowed: subscriptionsRemoved,
		}, Options{WithoutQuorum: true})
		return err
	})
}

// NodeUp announces an incarnation of a node and deletes clean sessions and routes of earlier ones.
// For this node itself, the incarnation is that of the store, whatever the argument is.
func (s *Store) NodeUp(ctx context.Context, node message.NodeID, incarnation uint32) (index uint64, err error) {
	return s.proposeVolatile(ctx, &metapb.NodeUp{Node: uint64(node), Incarnation: incarnation}, Options{WithoutQuorum: true})
}

// NodeDown fences an incarnation of a node, and deletes its clean sessions and routes. Its durable
// sessions are offline from then on.
func (s *Store) NodeDown(ctx context.Context, node message.NodeID, incarnation uint32) (index uint64, err error) {
	return s.proposeChange(ctx, &metapb.NodeDown{Node: uint64(node), Incarnation: incarnation}, Options{})
}

// ExpireSession is DeleteSession for a session whose expiry has passed. Without a quorum, it changes only the view of this node; see
// state.ExpiryStamp.
func (s *Store) ExpireSession(ctx context.Context, id message.SessionID, e message.Epoch) error {
	if !s.IsIsolated() {
		s.removeExcessSubs(ctx, id, e, Options{})
	}
	o := newOp(&metapb.DeleteSession{Mountpoint: id.Mountpoint, Client: id.ClientID, Epoch: state.EpochToPB(e)}, Options{WithoutQuorum: true})
	o.isSessionExpiry, o.ignoresLimit = true, true
	_, err := s.proposeOp(ctx, o)
	return err
}

// ExpireRetained is DeleteExpiredRetained, but needs no quorum.
func (s *Store) ExpireRetained(ctx context.Context, mountpoint, topic string, at time.Time) error {
	o := newOp(&metapb.DeleteRetained{Mountpoint: mountpoint, Topic: topic, ExpiredAt: at.UnixMilli()}, Options{WithoutQuorum: true})
	o.ignoresLimit = true
	_, err := s.proposeOp(ctx, o)
	return err
}

// Will returns the will of a session's last connection, if it has not been published or discarded.
func (s *Store) Will(id message.SessionID) (*state.Will, bool) {
	s.mu.RLock()
	defer s.mu.RUnlock()
	return s.activeState().Will(id)
}

// OrphanedWills returns the wills whose node cannot publish them.
func (s *Store) OrphanedWills() []*state.Will {
	s.mu.RLock()
	defer s.mu.RUnlock()
	return s.activeState().OrphanedWills()
}

// DropWill deletes the will with the given token, which was published or discarded.
func (s *Store) DropWill(ctx context.Context, id message.SessionID, token uint64) error {
	_, err := s.propose(ctx, &metapb.DropWill{Mountpoint: id.Mountpoint, Client: id.ClientID, Token: token}, Options{WithoutQuorum: true})
	return err
}

package meta

import (
	"context"
	"time"

	"github.com/mqadmin/mqadmin/internal/cluster/meta/metapb"
	"github.com/mqadmin/mqadmin/internal/cluster/meta/state"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
)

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

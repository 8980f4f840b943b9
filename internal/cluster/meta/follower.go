package meta

import (
	"context"
	"errors"
	"fmt"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/mqadmin/mqadmin/internal/base/cadence"
	"github.com/mqadmin/mqadmin/internal/cluster/meta/metapb"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
)

var errOtherCluster = errors.New("leader belongs to another cluster")

// runFollower is the exchange with another node as the leader.
func (s *Store) runFollower(ctx context.Context, leader message.NodeID) error {
	conn, err := s.cfg.Dial(ctx, leader)
	if err != nil {
		return err
	}
	stream, err := metapb.NewMetaClient(conn).Forward(ctx)
	if err != nil {
		return err
	}
	if err := stream.Send(&metapb.FromMember{Hello: s.newHello()}); err != nil {
		return fmt.Errorf("could not connect to the metadata leader: %w", err)
	}
	first, err := s.receiveUpdate(stream)
	if err != nil {
		return err
	}
	if err := s.confirmLeader(ctx, first.GetWelcome().GetCommit()); err != nil {
		return err
	}
	streamEnded := make(chan error, 1)
	s.wg.Go(func() { streamEnded <- s.receiveUpdates(stream) })
	return s.sendBatches(stream, streamEnded)
}

// sendBatches sends batches and reports to the leader until the stream ends.
func (s *Store) sendBatches(stream metapb.Meta_ForwardClient, streamEnded <-chan error) error {
	next := cadence.After(s.ctx, reportEvery)
	for {
		_, changed := s.indexes.urgent.get()
		if err := stream.Send(s.newReport()); err != nil {
			return err
		}
	batches:
		for {
			for b := s.proposer.takeBatch(maxInFlight); len(b.commands) > 0; b = s.proposer.takeBatch(maxInFlight) {
				if err := stream.Send(&metapb.FromMember{Commands: b.commands}); err != nil {
					return err
				}
			}
			select {
			case err := <-streamEnded:
				return err
			case <-s.proposer.batchReady:
			case <-changed:
				break batches
			case <-next:
				next = cadence.After(s.ctx, reportEvery)
				break batches
			}
		}
	}
}

// receiveUpdates handles the messages of the leader. It ends with the stream.
func (s *Store) receiveUpdates(stream metapb.Meta_ForwardClient) error {
	for {
		m, err := s.receiveUpdate(stream)
		if err != nil {
			return err
		}
		if s.Stage().IsCopying() {
			continue
		}
		if e := m.GetEcho(); e != 0 {
			wasLeased := s.HasLease()
			s.lease.until.Store(e + int64(memberLease))
			if !wasLeased {
				s.indexes.visible.wake()
			}
		}
		if m.GetSettled() {
			s.indexes.retained.raise(m.GetVisible())
		}
		s.indexes.visible.raise(m.GetVisible()) // last, because it wakes waiters that read the values above
		if m.GetResigned() {
			s.lease.returned.raise(1)
		}
	}
}

// receiveUpdate returns the next message of the leader, which ends the stream when this node is no
// longer a member.
func (s *Store) receiveUpdate(stream metapb.Meta_ForwardClient) (*metapb.FromLeader, error) {
	m, err := stream.Recv()
	if status.Code(err) == codes.PermissionDenied && !s.Stage().IsCopying() {
		s.reportRemoved()
	}
	return m, err
}

// newHello returns the first message to a leader.
func (s *Store) newHello() *metapb.Hello {
	h := &metapb.Hello{
		Node: uint64(s.self()), Incarnation: s.proposer.status().incarnation, Address: s.cfg.Address, Version: s.cfg.Version, Silence: s.formerLeaderSilence(),
	}
	if !s.Stage().IsCopying() {
		cluster, _, _ := s.Membership()
		h.Cluster = uint64(cluster)
	}
	return h
}

// newReport returns the applied index for the leader. A node that reads the committed state
// requests a lease with Sent, the time of the report.
func (s *Store) newReport() *metapb.FromMember {
	r := &metapb.FromMember{Applied: s.indexes.raftApplied.load(), Overlay: s.proposer.status().late, Released: s.released.Load()}
	r.Resigned = s.lease.resigned.Load()
	if !s.readStatus().Provisional && !r.Resigned {
		r.Applied, r.Sent = s.indexes.applied.load(), s.monotonic()
		r.Settled = s.isRetainedStored() // must be read after applied
	}
	return r
}

package meta

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"

	"golang.org/x/sync/errgroup"
	"google.golang.org/protobuf/proto"

	"github.com/mqadmin/mqadmin/internal/cluster/membership/stage"
	"github.com/mqadmin/mqadmin/internal/cluster/meta/metapb"
	"github.com/mqadmin/mqadmin/internal/cluster/meta/state"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
)

// mergeAtOnce is how many commands of a merge are proposed at the same time.
const mergeAtOnce = 64

// PendingMerge returns the state that the last join has left to merge into the cluster, also after
// a restart. It is nil if there is none.
func (s *Store) PendingMerge() *state.View {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.preJoinState == nil {
		return nil
	}
	return &s.preJoinState.Copy().View
}

// MergeResult is the result of Merge.
type MergeResult struct {
	Retained int
	// Superseded are sessions that were connected here and are also in the cluster. The registration of
	// the cluster stays.
	Superseded []message.SessionID
	// Registered are the sessions that this node owns in the cluster, with their new epochs.
	Registered map[message.SessionID]message.Epoch
}

// Merge proposes the sessions, subscriptions and retained messages of PendingMerge that the cluster
// lacks, and then deletes the old state.
func (s *Store) Merge(ctx context.Context) (MergeResult, error) {
	out := MergeResult{Registered: map[message.SessionID]message.Epoch{}}
	v := s.PendingMerge()
	if v == nil {
		return out, nil
	}
	g, gctx := errgroup.WithContext(ctx)
	g.SetLimit(mergeAtOnce)
	var mu sync.Mutex // guards the sessions in out
	now := s.View()
	v.Sessions(message.SessionID{}, func(e *state.Session) bool {
		if now.IsImportNeeded(v, e, s.self()) {
			g.Go(func() error {
				will, _ := v.Will(e.ID)
				epoch, err := s.importSession(gctx, e, v.Subscriptions(e.ID), will)
				mu.Lock()
				defer mu.Unlock()
				switch {
				case err == nil:
					out.Registered[e.ID] = epoch
				case errors.Is(err, state.ErrSuperseded):
					err = nil
					if e.IsConnected() {
						out.Superseded = append(out.Superseded, e.ID)
					}
				}
				return err
			})
		}
		return gctx.Err() == nil
	})
	partedAt := now.FindParting(v).GetStamp() // 0 for another cluster
	v.RetainedSince(partedAt, func(packed *message.Packed) bool {
		out.Retained++
		g.Go(func() error {
			m, err := packed.Unpack()
			if err != nil {
				return err
			}
			_, err = s.propose(gctx, &metapb.ImportRetained{Message: m.AppendBinary(nil)}, Options{})
			if errors.Is(err, ErrTooLarge) { // a former version accepted it
				s.log.Error("could not merge a retained message into the cluster's metadata", "topic", m.Topic, "error", err)
				return nil
			}
			return err
		})
		return gctx.Err() == nil
	})
	if err := g.Wait(); err != nil {
		return out, fmt.Errorf("merging the previous metadata: %w", err)
	}
	if err := s.cfg.Disk.FS().RemoveAll(s.path(preJoinDir)); err != nil {
		return out, fmt.Errorf("deleting the previous metadata: %w", err)
	}
	s.mu.Lock()
	s.preJoinState = nil
	s.mu.Unlock()
	s.advanceStage(stage.FinishMerge)
	s.changes.Wake() // Status.Merging has changed, even if the node was given up and keeps its stage
	return out, s.removeFile(joinFile)
}

// ImportStored adds a session of a former cluster that Merge did not have, because its record could not be read in time.
// The cluster has the session already, so this node becomes one of its sources.
func (s *Store) ImportStored(ctx context.Context, r *message.SessionRecord) error {
	e := &state.Session{
		ID: r.ID, Epoch: r.Epoch, Durable: true, Expiry: r.Expiry, OfflineSince: max(r.OfflineSince, 1),
		UpperHalf: r.UpperHalf, ResetPending: r.ResetPending,
	}
	if _, err := s.importSession(ctx, e, r.Subscriptions, nil); !errors.Is(err, state.ErrSuperseded) {
		return err
	}
	return nil
}

// importSession imports one session into the cluster, with as many subscriptions as one command can
// have, and then subscribes to the missing rest. It returns the epoch in the cluster.
func (s *Store) importSession(ctx context.Context, e *state.Session, subs []message.Subscription, will *state.Will) (message.Epoch, error) {
	imp := &metapb.ImportSession{Session: state.SessionToPB(e), Will: will}
	n := countPart(subs, filterOf)
	for _, sub := range subs[:n] {
		imp.Subscriptions = append(imp.Subscriptions, state.SubToPB(sub))
	}
	before := s.Subscriptions(e.ID)
	r, err := s.propose(ctx, imp, Options{})
	if r.Registration == nil {
		return message.Epoch{}, err
	}
	epoch := r.Registration.Epoch
	hasFailed := err != nil && !errors.Is(err, state.ErrSuperseded)
	if n == len(subs) || hasFailed || epoch.IsZero() {
		return epoch, err
	}
	has := map[string]bool{} // now or before: the client may be changing its subscriptions
	for _, sub := range append(before, s.Subscriptions(e.ID)...) {
		has[sub.Filter] = true
	}
	missing := slices.DeleteFunc(slices.Clone(subs[n:]), func(sub message.Subscription) bool { return has[sub.Filter] })
	for now := epoch; ; {
		_, _, serr := s.Subscribe(ctx, e.ID, now, missing, Options{})
		cur, ok := s.Session(e.ID)
		switch {
		case serr == nil:
			return epoch, err
		case !errors.Is(serr, state.ErrStaleEpoch) && !errors.Is(serr, state.ErrNoSession):
			return epoch, serr
		case !ok || !cur.Present: // the client has ended the session since
			return epoch, err
		}
		now = cur.Epoch
	}
}

// retryAfterMerge makes a call for the epoch of a session, and repeats it with the new epoch if a
// merge has replaced the old one. When this node joins another cluster, its sessions get new epochs
// while their clients stay connected, and the requests of these clients must not fail.
func (s *Store) retryAfterMerge(ctx context.Context, id message.SessionID, e message.Epoch, call func(message.Epoch) error) error {
	err := call(e)
	isEpochUnknown := errors.Is(err, state.ErrNoSession) || errors.Is(err, state.ErrStaleEpoch)
	if !isEpochUnknown || e.Cluster == 0 || e.Cluster == s.Cluster() {
		return err
	}
	wait, cancel := context.WithTimeout(ctx, s.cfg.JoinTimeout)
	defer cancel()
	if !s.changes.Await(wait, func() bool { return !s.readStatus().Merging || s.ctx.Err() != nil }) {
		return err
	}
	now, ok := s.Session(id)
	if !ok || now.Owner != s.self() {
		return err // the cluster already had a session with this id
	}
	return call(now.Epoch)
}

// PlanImport returns the part of a joining node's objects that the cluster would accept now.
func (s *Store) PlanImport(offer *state.View) (*metapb.Provision, error) {
	v := s.committed()
	p := v.PlanImport(offer)
	if proto.Size(p) == 0 {
		return p, nil
	}
	p.IfObjects = new(v.CountObjects())
	return p, nil
}

// ImportObjects stores the objects of a joining node that the cluster accepts, in one step. It returns them, and an index at which
// the cluster has them. A repeated call changes nothing.
func (s *Store) ImportObjects(ctx context.Context, offer *state.View) (added *metapb.Provision, index uint64, err error) {
	for {
		added, err = s.PlanImport(offer)
		if err != nil || proto.Size(added) == 0 {
			return added, s.committed().Index(), err
		}
		res, err := s.propose(ctx, added, Options{})
		isUnknown := err == nil && len(res.Existed) == 0 // the command arrived within a snapshot
		if !isUnknown && !errors.Is(err, state.ErrObjectsChanged) {
			return added, res.Index, err
		}
	}
}

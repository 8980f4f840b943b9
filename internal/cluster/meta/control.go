package meta

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/hashicorp/raft"
	"google.golang.org/genproto/googleapis/rpc/errdetails"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/mqadmin/mqadmin/internal/base/cadence"
	"github.com/mqadmin/mqadmin/internal/cluster/meta/metapb"
	"github.com/mqadmin/mqadmin/internal/cluster/meta/state"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
)

// Times of membership changes.
const (
	maxHops      = 3
	controlLimit = 10 * time.Second
)

// JoinInfo identifies the cluster that a node was added to.
type JoinInfo struct {
	Cluster message.ClusterID
	// Commit is the index that the joining node must apply before CommitJoin.
	Commit uint64
}

func joinInfo(r *metapb.ControlResponse) JoinInfo {
	return JoinInfo{message.ClusterID(r.GetCluster()), r.GetCommit()}
}

// AddMember adds a node to this cluster. Every member can be called; it forwards the call to the
// leader. The node starts as a non-voter and is promoted when it has caught up. Adding a member
// again corrects its address, name and version.
func (s *Store) AddMember(ctx context.Context, m state.Member) (JoinInfo, error) {
	r, err := s.sendControl(ctx, &metapb.ControlRequest{Action: &metapb.ControlRequest_Add{Add: state.MemberToPB(&m)}})
	return joinInfo(r), err
}

// Retire checks that this node can be removed without a loss, and fails with state.ErrNotEmpty if it still owns anything. jobs is the
// number of jobs in its store. The call has to precede RemoveMember, because Raft cannot undo the removal of a server. It checks
// nothing until the cluster is finalized.
func (s *Store) Retire(ctx context.Context, jobs int64) error {
	if !s.IsFinalized() {
		return nil
	}
	_, err := s.propose(ctx, &metapb.Retire{Jobs: uint64(jobs)}, Options{})
	return err
}

// RemoveMember removes a node. Every member can be called; it forwards the call to the leader. A
// leader that is to be removed transfers the leadership first.
func (s *Store) RemoveMember(ctx context.Context, id message.NodeID) error {
	_, err := s.sendControl(ctx, &metapb.ControlRequest{Action: &metapb.ControlRequest_Remove{Remove: uint64(id)}})
	if id == s.self() && s.isRemoved.Load() { // the node may have begun to stop before the answer arrived
		return nil
	}
	return err
}

// sendControl makes a membership change on the leader, directly or by a call. It retries while the
// leadership changes.
func (s *Store) sendControl(ctx context.Context, r *metapb.ControlRequest) (*metapb.ControlResponse, error) {
	ctx, cancel := context.WithTimeout(ctx, controlLimit)
	defer cancel()
	pausing, wake := context.WithCancel(ctx) // a node that removes itself stops while it waits here
	defer wake()
	defer context.AfterFunc(s.ctx, wake)()
	for {
		resp, err := s.trySendControl(ctx, r)
		if err == nil || r.GetProbe() != nil || !isRetryable(err) {
			return resp, err
		}
		if hasSlept := cadence.Sleep(pausing, exchangeRetry); s.ctx.Err() != nil {
			return nil, ErrClosed
		} else if !hasSlept || s.IsIsolated() {
			return nil, fmt.Errorf("%w: %w", ErrNoQuorum, err)
		}
	}
}

// isRetryable reports whether the change was refused because there was no leader, or was never
// begun.
func isRetryable(err error) bool {
	return errors.Is(err, ErrNoQuorum) || errors.Is(err, raft.ErrNotLeader) || errors.Is(err, raft.ErrLeadershipLost) ||
		errors.Is(err, raft.ErrLeadershipTransferInProgress) ||
		errors.Is(err, raft.ErrEnqueueTimeout) || status.Code(err) == codes.Unavailable
}

// trySendControl is one attempt of sendControl.
func (s *Store) trySendControl(ctx context.Context, r *metapb.ControlRequest) (*metapb.ControlResponse, error) {
	if l := s.leading.Load(); l != nil {
		return l.handleControl(ctx, r)
	}
	if s.Stage().IsCopying() {
		return nil, ErrJoining
	}
	leader := message.NodeID(0)
	if n := s.currentRaftNode(); n != nil {
		leader = n.leader()
	}
	if leader == 0 || leader == s.self() || r.GetHops() >= maxHops {
		return nil, ErrNoQuorum
	}
	conn, err := s.cfg.Dial(ctx, leader)
	if err != nil {
		return nil, fmt.Errorf("%w: %w", ErrNoQuorum, err)
	}
	resp, err := metapb.NewMetaClient(conn).Control(ctx, &metapb.ControlRequest{Hops: r.GetHops() + 1, Action: r.GetAction()})
	return resp, decodeError(err)
}

// handleControl makes a membership change on this node, the leader.
func (l *leadership) handleControl(ctx context.Context, r *metapb.ControlRequest) (*metapb.ControlResponse, error) {
	switch a := r.GetAction().(type) {
	case *metapb.ControlRequest_Add:
		return l.addMember(ctx, state.MemberFromPB(a.Add))
	case *metapb.ControlRequest_Remove:
		return l.removeMember(ctx, message.NodeID(a.Remove))
	case *metapb.ControlRequest_Probe:
		return l.answerProbe(ctx, a.Probe)
	case *metapb.ControlRequest_AwaitVoters:
		return l.awaitVoters(ctx, a.AwaitVoters)
	}
	return nil, fmt.Errorf("membership change: %w", state.ErrUnknownCommand)
}

func (l *leadership) controlResponse(st *state.View, member bool) *metapb.ControlResponse {
	cluster, generation := st.Cluster()
	return &metapb.ControlResponse{
		Cluster: uint64(cluster), Generation: generation.Number, GenerationId: generation.Random,
		Leader: uint64(l.store.self()), Commit: st.Index(), Member: member,
	}
}

// addMember adds a node to Raft as a non-voter and then to the members. Commands of the node are
// refused until both are done.
func (l *leadership) addMember(ctx context.Context, m *state.Member) (*metapb.ControlResponse, error) {
	s := l.store
	if m.ID == 0 || m.Address == "" {
		return nil, errors.New("a cluster member must have a node id and an address")
	}
	st := s.committed()
	if m.Level < st.Level() {
		return nil, fmt.Errorf("%s, version %s: %w", m.Name, m.Version, state.ErrOldMember)
	}
	for _, o := range st.Members() {
		switch {
		case o.ID == m.ID:
		case o.Name == m.Name && m.Name != "":
			return nil, fmt.Errorf("%s: %w", m.Name, ErrNameTaken)
		case o.Address == m.Address:
			return nil, fmt.Errorf("%s: %w", m.Address, ErrAddressTaken)
		}
	}
	if err := l.reconfiguring.Acquire(ctx, 1); err != nil {
		return nil, err
	}
	defer l.reconfiguring.Release(1)
	l.mu.Lock()
	if pr := l.progress[m.ID]; pr != nil { // the silence since an earlier, failed join must not end this one
		pr.reportedAt = time.Now()
	}
	l.mu.Unlock()
	if sv, known := l.raftNode.server(m.ID); !known || sv.Address != raft.ServerAddress(m.Address) {
		if err := l.raftNode.setServer(raft.ServerID(m.ID.String()), raft.ServerAddress(m.Address), known && sv.Suffrage == raft.Voter); err != nil {
			return nil, fmt.Errorf("adding member %s: %w", m.ID, err)
		}
	}
	if _, err := s.propose(ctx, &metapb.PutMember{Member: state.MemberToPB(m)}, Options{}); err != nil {
		return nil, err
	}
	return l.controlResponse(s.committed(), true), nil
}

// removeMember removes a node from Raft and then from the members. The leader cannot remove itself
// without a time without a leader, so it transfers the leadership, and the next leader removes it.
func (l *leadership) removeMember(ctx context.Context, id message.NodeID) (*metapb.ControlResponse, error) {
	s := l.store
	_, member := s.committed().Member(id)
	_, server := l.raftNode.server(id)
	switch {
	case !member && !server:
		return nil, state.ErrNoMember
	case id == s.self() && len(l.raftNode.servers()) == 1:
		return nil, ErrLastMember
	case id == s.self():
		if err := s.TransferLeadership(ctx); err != nil {
			return nil, fmt.Errorf("removing the leader: %w", err)
		}
		return nil, ErrNoQuorum // sendControl retries with the next leader
	}
	if err := l.reconfiguring.Acquire(ctx, 1); err != nil {
		return nil, err
	}
	defer l.reconfiguring.Release(1)
	if err := l.dropMember(ctx, id); err != nil {
		return nil, err
	}
	return l.controlResponse(s.committed(), false), nil
}

// finishRemovals drops the members that a former leader has removed only from Raft.
func (l *leadership) finishRemovals() {
	if !l.reconfiguring.TryAcquire(1) {
		return
	}
	defer l.reconfiguring.Release(1)
	for _, m := range l.store.committed().Members() {
		if _, isServer := l.raftNode.server(m.ID); isServer {
			continue
		}
		if err := l.dropMember(l.ctx, m.ID); err != nil {
			l.store.log.Warn("could not finish the removal of a member; retrying", "member", m.Name, "error", err)
		}
	}
}

// dropMember removes another node. The caller holds reconfiguring.
func (l *leadership) dropMember(ctx context.Context, id message.NodeID) error {
	if sv, ok := l.raftNode.server(id); ok {
		if err := l.raftNode.awaitFuture(l.raftNode.raft.RemoveServer(sv.ID, 0, barrierLimit)); err != nil {
			return fmt.Errorf("removing member %s: %w", id, err)
		}
	}
	// A node that removes itself ends the call as soon as Raft has removed it. The
	// second half must happen nevertheless.
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), controlLimit)
	defer cancel()
	if _, err := l.store.propose(ctx, &metapb.DropMember{Id: uint64(id)}, Options{}); err != nil && !errors.Is(err, state.ErrNoMember) {
		return err
	}
	return nil
}

// controlDomain is the domain of the google.rpc.ErrorInfo that carries the code of an error.
const controlDomain = "meta.mqadmin"

// controlErrors are the errors of Control that the calling member recognizes. A code must not change after a release.
var controlErrors = []struct {
	err  error
	code string
}{
	{ErrNoQuorum, "NO_QUORUM"},
	{state.ErrNoMember, "NO_MEMBER"},
	{ErrNameTaken, "NAME_TAKEN"},
	{ErrAddressTaken, "ADDRESS_TAKEN"},
	{ErrLastMember, "LAST_MEMBER"},
	{ErrClosed, "CLOSED"},
	{state.ErrOldMember, "OLD_MEMBER"},
}

func encodeError(err error) error {
	for _, e := range controlErrors {
		if errors.Is(err, e.err) {
			st, _ := status.New(codes.Aborted, e.err.Error()).WithDetails(&errdetails.ErrorInfo{Domain: controlDomain, Reason: e.code}) // fails only for OK
			return st.Err()
		}
	}
	return status.Error(codes.Unavailable, err.Error())
}

func decodeError(err error) error {
	st, code := status.Convert(err), ""
	for _, detail := range st.Details() {
		if info, ok := detail.(*errdetails.ErrorInfo); ok && info.GetDomain() == controlDomain {
			code = info.GetReason()
		}
	}
	for _, e := range controlErrors {
		if code == e.code {
			return e.err
		}
	}
	return err
}

// probeLimit is how long one member may take to answer.
const probeLimit = 800 * time.Millisecond

// probeMembers asks the other members whether they have a leader and whether this node is still a
// member. Raft does not inform a removed node, and a leader cannot reach a node whose address has
// changed.
func (s *Store) probeMembers() {
	if !s.loop.probing.CompareAndSwap(false, true) {
		return
	}
	members, hello := s.Members(), s.newHello()
	s.wg.Go(func() {
		defer s.loop.probing.Store(false)
		for _, m := range members {
			if m.ID != s.self() && s.ctx.Err() == nil {
				s.probeMember(m.ID, hello)
			}
		}
	})
}

// probeMember asks one member.
func (s *Store) probeMember(id message.NodeID, hello *metapb.Hello) {
	ctx, cancel := context.WithTimeout(s.ctx, probeLimit)
	defer cancel()
	conn, err := s.cfg.Dial(ctx, id)
	if err != nil {
		return
	}
	r, err := metapb.NewMetaClient(conn).Control(ctx, &metapb.ControlRequest{Action: &metapb.ControlRequest_Probe{Probe: hello}})
	_, own := s.View().Cluster()
	theirs := message.Generation{Number: r.GetGeneration(), Random: r.GetGenerationId()}
	if err != nil || r.GetCluster() != hello.GetCluster() || theirs != own {
		return
	}
	if message.NodeID(r.GetLeader()) == id { // a restart would not help if only the way to the leader is cut
		s.stall.otherLeaderAt.Store(s.monotonic())
	}
	// An answer that is older than this node's own state proves nothing: the node may have joined
	// since, or a deposed leader may have missed the join.
	if !r.GetMember() && r.GetCommit() >= s.committed().Index() {
		s.reportRemoved()
	}
}

// answerProbe reports to a node without a leader whether it is a member, and corrects its address.
func (l *leadership) answerProbe(ctx context.Context, h *metapb.Hello) (*metapb.ControlResponse, error) {
	id := message.NodeID(h.GetNode())
	st := l.store.committed() // first, so that the answer never appears newer than it is
	_, server := l.raftNode.server(id)
	if m, ok := st.Member(id); ok && server && h.GetAddress() != "" && m.Address != h.GetAddress() {
		n := *m
		n.Address = h.GetAddress()
		return l.addMember(ctx, &n)
	}
	return l.controlResponse(st, server), nil
}

package cluster

import (
	"context"
	"fmt"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/types/known/durationpb"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/base/cadence"
	"github.com/mqadmin/mqadmin/internal/cluster/apierror"
	"github.com/mqadmin/mqadmin/internal/cluster/clusterpb"
	"github.com/mqadmin/mqadmin/internal/cluster/local"
	"github.com/mqadmin/mqadmin/internal/cluster/meta"
	"github.com/mqadmin/mqadmin/internal/cluster/meta/state"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
)

// service answers the calls of other nodes.
type service struct {
	clusterpb.UnsafeClusterServiceServer
	c *Cluster
}

// RegisterGRPC adds the cluster's calls to the server of the cluster port.
func (c *Cluster) RegisterGRPC(r grpc.ServiceRegistrar) {
	s := &service{c: c}
	clusterpb.RegisterClusterServiceServer(r, s)
	clusterpb.RegisterRestartServiceServer(r, restartService{service: s})
	clusterpb.RegisterReplacementServiceServer(r, replacementService{c: c})
	clusterpb.RegisterTransferServiceServer(r, transferService{c: c})
}

func (s *service) Describe(context.Context, *clusterpb.DescribeRequest) (*clusterpb.DescribeResponse, error) {
	id, gen := s.c.cfg.Meta.View().Cluster()
	return &clusterpb.DescribeResponse{
		Cluster: uint64(id), Generation: gen.Number, GenerationId: gen.Random, Members: s.c.describeMembers(),
		Self: s.c.selfMember(), Quorum: s.c.cfg.Meta.Status().Quorum, Seeking: s.c.seeking.Load(),
	}, nil
}

// describeMembers describes all members to another node.
func (c *Cluster) describeMembers() (list []*clusterpb.Member) {
	for _, m := range c.cfg.Meta.Members() {
		list = append(list, &clusterpb.Member{
			Id: uint64(m.ID), Name: m.Name, Address: m.Address, Version: m.Version, Running: m.ID == c.cfg.Self || c.cfg.Port.IsUp(m.ID),
		})
	}
	return list
}

// dialBackTimeout limits the connection back to a joining node.
const dialBackTimeout = 5 * time.Second

func (s *service) Admit(ctx context.Context, req *clusterpb.AdmitRequest) (*clusterpb.AdmitResponse, error) {
	remote, m := local.Caller(ctx), req.GetMember()
	if message.NodeID(m.GetId()) != remote.Node {
		return nil, status.Error(codes.PermissionDenied, "a join request must come from the node that wants to join")
	}
	if req.GetValidateOnly() {
		return &clusterpb.AdmitResponse{}, local.ToStatus(s.c.checkAdmission(ctx, m))
	}
	waiting, stop := context.WithTimeout(ctx, admitWait)
	defer stop()
	var info meta.JoinInfo
	if err := s.c.changeMembers(waiting, func() (err error) {
		info, err = s.c.cfg.Meta.AddMember(ctx, state.Member{
			ID: remote.Node, Name: m.GetName(), Address: m.GetAddress(), Version: m.GetVersion(), Incarnation: remote.Incarnation,
			Level: m.GetLevel(),
		})
		return err
	}); err != nil {
		return nil, local.ToStatus(err)
	}
	st := s.c.cfg.Meta.Status()
	return &clusterpb.AdmitResponse{
		Cluster: uint64(info.Cluster), Generation: st.Generation.Number, GenerationId: st.Generation.Random,
		Leader: uint64(st.Leader), Commit: info.Commit,
	}, nil
}

// admitWait is how long a join waits for the next leader.
const admitWait = 5 * time.Second

// linkWait is the part of admitWait in which a join also waits for links to other members.
const linkWait = 2 * time.Second

// checkAdmission makes every check of an admission and changes nothing.
func (c *Cluster) checkAdmission(ctx context.Context, m *clusterpb.Member) error {
	waiting, stop := context.WithTimeout(ctx, admitWait)
	defer stop()
	// A member that is joining itself connects its links again, and awaitLeader would take that for a lost majority.
	linking, cancel := context.WithTimeout(waiting, linkWait)
	defer cancel()
	cadence.Await(linking, electionPoll, func() bool { return c.cfg.Meta.Status().Quorum })
	if !c.awaitLeader(waiting) {
		if old := c.findSameName(m.GetName(), message.NodeID(m.GetId())); old != nil && !c.node.IsRunning(old.ID) {
			return newDiskError(old.Name) // the missing majority may be waiting for this very node
		}
		return local.ErrNoLeader
	}
	if err := c.checkSessionsRead(); err != nil {
		return err
	}
	if level := c.cfg.Meta.View().Level(); m.GetLevel() < level {
		return apierror.New(pb.ErrorReason_ERROR_REASON_VERSION_MISMATCH, fmt.Sprintf("node %s runs version %s, which is too old for "+
			"this cluster's metadata; upgrade that node first", m.GetName(), m.GetVersion()))
	}
	if old, ok := c.cfg.Meta.Member(message.NodeID(m.GetId())); ok && old.Name != m.GetName() && !old.Joining {
		return apierror.New(pb.ErrorReason_ERROR_REASON_NAME_TAKEN, fmt.Sprintf(
			"node %s has the same id as the member %s, so its data directory is a copy; "+
				"delete the content of data_dir on the joining node and start that node again", m.GetName(), old.Name))
	}
	if old := c.findSameName(m.GetName(), message.NodeID(m.GetId())); old != nil {
		if old.Up && (old.ID == c.cfg.Self || c.cfg.Port.IsUp(old.ID)) {
			return apierror.New(pb.ErrorReason_ERROR_REASON_NAME_TAKEN, fmt.Sprintf("a member named %s is running; set another nodename on the "+
				"joining node and restart that node", old.Name))
		}
		return newDiskError(old.Name)
	}
	conn, err := c.dialMember(ctx, m)
	if err == nil {
		conn.Close()
	}
	return err
}

func (s *service) Forget(ctx context.Context, _ *clusterpb.ForgetRequest) (*clusterpb.ForgetResponse, error) {
	return &clusterpb.ForgetResponse{}, local.ToStatus(s.c.removeFormerSelf(ctx, local.Caller(ctx)))
}

func (s *service) Withdraw(ctx context.Context, _ *clusterpb.WithdrawRequest) (*clusterpb.WithdrawResponse, error) {
	return &clusterpb.WithdrawResponse{}, local.ToStatus(s.c.cfg.Meta.RemoveMember(ctx, local.Caller(ctx).Node))
}

func (s *service) Resume(ctx context.Context, _ *clusterpb.ResumeRequest) (*clusterpb.ResumeResponse, error) {
	if _, err := s.c.node.CheckCaller(ctx); err != nil {
		return nil, err
	}
	return &clusterpb.ResumeResponse{}, local.ToStatus(s.c.cancelLeave(ctx, &state.Member{ID: s.c.cfg.Self}))
}

func (s *service) Leave(req *clusterpb.LeaveRequest, stream grpc.ServerStreamingServer[clusterpb.LeaveResponse]) error {
	if _, err := s.c.node.CheckCaller(stream.Context()); err != nil {
		return err
	}
	// The leave continues if the caller disconnects; the log reports its end.
	return local.ToStatus(s.c.leaveSelf(context.WithoutCancel(stream.Context()), &pb.LeaveClusterRequest{
		KillSessions:    req.GetKillSessions(),
		SummaryInterval: durationpb.New(time.Duration(req.GetIntervalMs()) * time.Millisecond),
		Timeout:         durationpb.New(time.Duration(req.GetTimeoutMs()) * time.Millisecond),
	}, sendProgress(stream)))
}

// canApply waits until this node has applied the registration with an epoch's index. It returns false as soon as this
// node detects a netsplit instead, so that the client of the caller does not wait in vain.
func (c *Cluster) canApply(ctx context.Context, index uint64) bool {
	for index < state.OverlayIndex(0) && c.cfg.Meta.Applied() < index {
		if ctx.Err() != nil || c.ctx.Err() != nil || !c.cfg.Meta.Status().NetsplitSince.IsZero() {
			return false
		}
		step, cancel := context.WithTimeout(ctx, electionPoll)
		_ = c.cfg.Meta.WaitApplied(step, index) // the conditions of the loop cover its errors
		cancel()
	}
	return true
}

// sendProgress returns a function that sends the progress of a leave to another node.
func sendProgress(stream grpc.ServerStream) func(*pb.LeaveProgress) {
	return func(p *pb.LeaveProgress) { _ = stream.SendMsg(p) } // a LeaveResponse has the same fields
}

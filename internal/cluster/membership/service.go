package membership

import (
	"context"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/durationpb"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/cluster/apierror"
	"github.com/mqadmin/mqadmin/internal/cluster/clusterpb"
	"github.com/mqadmin/mqadmin/internal/cluster/local"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
)

// This file answers the calls of other nodes. Every caller has proven the cookie, which is enough to ask about the cluster and
// to join it. A call that changes anything for another node also requires that the caller is a member.

type clusterService struct {
	clusterpb.UnsafeClusterServiceServer // a new method must not compile until written
	m                                    *Membership
	node                                 *local.Node
}

// Describe describes this node and its cluster.
func (s clusterService) Describe(context.Context, *clusterpb.DescribeRequest) (*clusterpb.DescribeResponse, error) {
	return describeOwnCluster(s.node, s.m.Status), nil
}

// Admit makes the caller a member, or checks whether it could become one.
func (s clusterService) Admit(ctx context.Context, req *clusterpb.AdmitRequest) (*clusterpb.AdmitResponse, error) {
	remote, m := local.Caller(ctx), req.GetMember()
	if message.NodeID(m.GetId()) != remote.Node {
		return nil, status.Error(codes.PermissionDenied, "a join request must come from the node that wants to join")
	}
	if req.GetValidateOnly() {
		return &clusterpb.AdmitResponse{}, local.ToStatus(s.m.admission.checkAdmission(ctx, m))
	}
	resp, err := s.m.admission.admit(ctx, req, remote.Incarnation)
	return resp, local.ToStatus(err)
}

// Import stores the objects of the caller, or tells it what its join would do to them.
func (s clusterService) Import(ctx context.Context, req *clusterpb.ImportRequest) (*clusterpb.ImportResponse, error) {
	caller := local.Caller(ctx)
	if !req.GetValidateOnly() {
		if err := s.node.Meta.Sync(ctx); err != nil { // this node may not have applied the admission yet
			return nil, local.ToStatus(err)
		}
		if !s.node.Meta.IsMember(caller.Node) {
			return nil, status.Error(codes.PermissionDenied, "only a node that was admitted can import objects")
		}
	}
	resp, err := s.m.admission.importObjects(ctx, caller, req)
	return resp, local.ToStatus(err)
}

// Invite joins the cluster of the caller, or checks whether this node could.
func (s clusterService) Invite(ctx context.Context, req *clusterpb.InviteRequest) (*clusterpb.InviteResponse, error) {
	resp, err := s.m.Joiner.acceptInvitation(ctx, local.Caller(ctx), req.GetValidateOnly())
	return resp, local.ToStatus(err)
}

// Withdraw removes the caller, whose join has failed. The name is part of the protocol, and unrelated to reach.Withdrawn.
func (s clusterService) Withdraw(ctx context.Context, _ *clusterpb.WithdrawRequest) (*clusterpb.WithdrawResponse, error) {
	return &clusterpb.WithdrawResponse{}, local.ToStatus(s.node.Meta.RemoveMember(ctx, local.Caller(ctx).Node))
}

// Forget removes the member that the caller was before it lost its disk.
func (s clusterService) Forget(ctx context.Context, _ *clusterpb.ForgetRequest) (*clusterpb.ForgetResponse, error) {
	return &clusterpb.ForgetResponse{}, local.ToStatus(s.m.Remover.removeFormerSelf(ctx, local.Caller(ctx)))
}

// Leave takes this node out of service.
func (s clusterService) Leave(req *clusterpb.LeaveRequest, stream grpc.ServerStreamingServer[clusterpb.LeaveResponse]) error {
	if _, err := s.node.CheckCaller(stream.Context()); err != nil {
		return err
	}
	// The leave continues if the caller disconnects; the log reports its end.
	return local.ToStatus(s.m.departure.leave(context.WithoutCancel(stream.Context()), &pb.LeaveClusterRequest{
		KillSessions:    req.GetKillSessions(),
		SummaryInterval: durationpb.New(time.Duration(req.GetIntervalMs()) * time.Millisecond),
		Timeout:         durationpb.New(time.Duration(req.GetTimeoutMs()) * time.Millisecond),
	}, sendProgress(stream)))
}

// Resume cancels the leave of this node.
func (s clusterService) Resume(ctx context.Context, _ *clusterpb.ResumeRequest) (*clusterpb.ResumeResponse, error) {
	if _, err := s.node.CheckCaller(ctx); err != nil {
		return nil, err
	}
	return &clusterpb.ResumeResponse{}, local.ToStatus(s.m.Status.Uncordon())
}

// Adopt takes over an offline session for a node that leaves or was removed.
func (s clusterService) Adopt(ctx context.Context, req *clusterpb.AdoptRequest) (*clusterpb.AdoptResponse, error) {
	if _, err := s.node.CheckCaller(ctx); err != nil {
		return nil, err
	}
	if err := s.node.Meta.WaitApplied(ctx, req.GetApplied()); err != nil { // the session could still count as connected here
		return nil, local.ToStatus(err)
	}
	id := message.SessionID{Mountpoint: req.GetSession().GetMountpoint(), ClientID: req.GetSession().GetClientId()}
	n, err := s.m.cfg.Mover.Adopt(ctx, id)
	return &clusterpb.AdoptResponse{Messages: uint64(n)}, local.ToStatus(err)
}

// Recover runs a recovery on this node for a member with older metadata.
func (s clusterService) Recover(req *clusterpb.RecoverRequest, stream grpc.ServerStreamingServer[clusterpb.LeaveResponse]) error {
	if _, err := s.node.CheckCaller(stream.Context()); err != nil {
		return err
	}
	if err := s.m.Status.beginChange(); err != nil {
		return local.ToStatus(err)
	}
	defer s.m.Status.endChange()
	return local.ToStatus(s.m.Recovery.recoverHere(stream.Context(), req, sendProgress(stream)))
}

// Recognize returns the standing of the caller, which may be of another generation.
func (s clusterService) Recognize(ctx context.Context, req *clusterpb.RecognizeRequest) (*clusterpb.RecognizeResponse, error) {
	resp, err := s.m.separation.recognize(local.Caller(ctx), req)
	return resp, local.ToStatus(err)
}

type replacementService struct {
	clusterpb.UnsafeReplacementServiceServer // a new method must not compile until written
	replacer                                 *Replacer
	copies                                   Copies
	node                                     *local.Node
}

// Replace replaces the member with the caller's name by the caller.
func (s replacementService) Replace(req *clusterpb.ReplaceRequest, stream grpc.ServerStreamingServer[clusterpb.ReplaceResponse]) error {
	remote := local.Caller(stream.Context())
	send := func(event *pb.ReplaceNodeResponse) error {
		encoded, err := proto.Marshal(event)
		if err != nil {
			return err
		}
		return stream.Send(&clusterpb.ReplaceResponse{Event: encoded})
	}
	rep := replacement{name: remote.Name, address: remote.Address, former: findSameName(s.node, remote.Name, remote.Node), dryRun: req.GetDryRun()}
	rep.report = func(step string) { _ = send(&pb.ReplaceNodeResponse{Event: &pb.ReplaceNodeResponse_Step{Step: step}}) }
	if rep.former != nil && s.node.IsRunning(rep.former.ID) {
		return local.ToStatus(apierror.New(pb.ErrorReason_ERROR_REASON_NAME_TAKEN, "another node named "+remote.Name+" is running in the cluster"))
	}
	result, err := s.replacer.replaceMember(stream.Context(), rep)
	if err != nil {
		return local.ToStatus(err)
	}
	return send(&pb.ReplaceNodeResponse{Event: &pb.ReplaceNodeResponse_Result{Result: result}})
}

// Rejoin joins the cluster of the caller, or checks whether this node could.
func (s replacementService) Rejoin(ctx context.Context, req *clusterpb.RejoinRequest) (*clusterpb.RejoinResponse, error) {
	if req.GetValidateOnly() {
		return &clusterpb.RejoinResponse{}, local.ToStatus(s.replacer.checkRejoin(local.Caller(ctx)))
	}
	return &clusterpb.RejoinResponse{}, local.ToStatus(s.replacer.rejoin(ctx, local.Caller(ctx)))
}

// CountCopy counts the messages in a replica that this node stores.
func (s replacementService) CountCopy(ctx context.Context, req *clusterpb.CountCopyRequest) (*clusterpb.CountCopyResponse, error) {
	if _, err := s.node.CheckCaller(ctx); err != nil {
		return nil, err
	}
	return s.copies.CountCopy(message.NodeID(req.GetNode()))
}

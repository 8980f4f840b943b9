package cookie

import (
	"context"
	"crypto/hmac"
	"errors"
	"fmt"
	"slices"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/cluster/apierror"
	"github.com/mqadmin/mqadmin/internal/cluster/clusterpb"
	"github.com/mqadmin/mqadmin/internal/cluster/peer"
)

// takeStep takes one step on this node. A caller can only move the node to the cookie in its own configuration.
func (r *Rotator) takeStep(ctx context.Context, req *clusterpb.TakeStepRequest) (*clusterpb.TakeStepResponse, error) {
	next, err := r.cfg.Read()
	if err != nil {
		return nil, err
	}
	if !hmac.Equal(req.GetFingerprint(), deriveFingerprint(next.Secret)) {
		return nil, apierror.New(pb.ErrorReason_ERROR_REASON_COOKIE_MISMATCH,
			fmt.Sprintf("its distributed_cookie (%s) differs from that of the node that runs the command", next.Source))
	}
	port := r.cfg.Port
	before := &clusterpb.TakeStepResponse{IsUsed: port.Secret().Equal(next.Secret), IsFinished: port.AcceptsOnly(next.Secret)}
	switch req.GetStep() {
	case clusterpb.RotationStep_ROTATION_STEP_CHECK:
	case clusterpb.RotationStep_ROTATION_STEP_ACCEPT:
		port.AcceptSecret(next.Secret)
	case clusterpb.RotationStep_ROTATION_STEP_USE:
		port.UseSecret(next.Secret)
		next.Adopt()
	case clusterpb.RotationStep_ROTATION_STEP_RETIRE:
		if !before.GetIsUsed() {
			return nil, errors.New("the node does not use the new cookie yet")
		}
		if !before.GetIsFinished() {
			err = r.retireOthers(ctx, next.Secret)
		}
	}
	return before, err
}

// retireOthers ends all access with earlier cookies. It asks the members for their connections with the new cookie, so somebody
// who knows only an earlier one cannot keep a connection by posing as a member.
func (r *Rotator) retireOthers(ctx context.Context, used peer.Secret) error {
	var confirmed []peer.SessionID
	for _, m := range r.cfg.ListOthers() {
		err := r.callMember(ctx, m, used, func(client clusterpb.RotationServiceClient) error {
			resp, err := client.ListSessions(ctx, &clusterpb.ListSessionsRequest{})
			for _, id := range resp.GetIds() {
				if len(id) == len(peer.SessionID{}) {
					confirmed = append(confirmed, peer.SessionID(id))
				}
			}
			return err
		})
		if err != nil {
			return err
		}
	}
	r.cfg.Port.RetireSecrets(confirmed)
	r.cfg.Logger.Info("this node uses the new cookie, and no longer accepts the previous one")
	return nil
}

// RegisterGRPC adds the calls of other members to the server of the cluster port.
func (r *Rotator) RegisterGRPC(server grpc.ServiceRegistrar) {
	clusterpb.RegisterRotationServiceServer(server, service{r: r})
}

type service struct {
	clusterpb.UnsafeRotationServiceServer // a new method must not compile until written
	r                                     *Rotator
}

func (s service) checkCaller(ctx context.Context) error {
	caller, _ := peer.CallerFrom(ctx)
	if !slices.ContainsFunc(s.r.cfg.ListOthers(), func(m peer.Member) bool { return m.ID == caller.Node }) {
		return status.Errorf(codes.PermissionDenied, "%s is not a member of this cluster", caller.Name)
	}
	return nil
}

func (s service) TakeStep(ctx context.Context, req *clusterpb.TakeStepRequest) (*clusterpb.TakeStepResponse, error) {
	if err := s.checkCaller(ctx); err != nil {
		return nil, err
	}
	resp, err := s.r.takeStep(ctx, req)
	if e, ok := errors.AsType[*apierror.Error](err); ok {
		return nil, e.ToStatus(codes.FailedPrecondition, err.Error())
	}
	return resp, err
}

func (s service) ListSessions(ctx context.Context, _ *clusterpb.ListSessionsRequest) (*clusterpb.ListSessionsResponse, error) {
	if err := s.checkCaller(ctx); err != nil {
		return nil, err
	}
	resp := &clusterpb.ListSessionsResponse{}
	for _, id := range s.r.cfg.Port.ListSessions() {
		resp.Ids = append(resp.Ids, id[:])
	}
	return resp, nil
}

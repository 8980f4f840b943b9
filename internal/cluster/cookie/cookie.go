// Package cookie changes the cookie of a running cluster. The configuration stays its only source: the operator writes the new
// cookie into the files of all nodes, and the nodes then take the steps of peer.Port together. The cookie is never sent.
//
// Each step reads the file again and may be repeated, so a rotation has no state of its own, and is finished by running it again.
package cookie

import (
	"context"
	"crypto/hmac"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"time"

	"golang.org/x/sync/errgroup"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/cluster/apierror"
	"github.com/mqadmin/mqadmin/internal/cluster/clusterpb"
	"github.com/mqadmin/mqadmin/internal/cluster/peer"
)

// Configured is the cookie with which a node would start now.
type Configured struct {
	Secret peer.Secret
	// Source tells the operator where the cookie is set.
	Source string
	// Adopt records that the node uses this cookie.
	Adopt func()
}

// Config holds the dependencies of a Rotator.
type Config struct {
	Port *peer.Port
	// ListOthers returns the other members.
	ListOthers func() []peer.Member
	// Read reads the configuration again.
	Read   func() (Configured, error)
	Logger *slog.Logger
}

// Rotator changes the cookie of all members, and takes the steps that other members ask for.
type Rotator struct{ cfg Config }

// New returns a Rotator.
func New(cfg Config) *Rotator { return &Rotator{cfg} }

// stepTimeout limits one step of all members.
const stepTimeout = 15 * time.Second

// Rotate makes all members use the cookie in their configuration, and refuse all others. It returns the number of members for
// which that is a change, and the source of this node's cookie.
func (r *Rotator) Rotate(ctx context.Context, dryRun bool) (changed int, source string, err error) {
	next, err := r.cfg.Read()
	if err != nil {
		return 0, "", err
	}
	states, err := r.stepAll(ctx, clusterpb.RotationStep_ROTATION_STEP_CHECK, next.Secret)
	if err != nil {
		return 0, "", err
	}
	if isNew := !slices.ContainsFunc(states, (*clusterpb.TakeStepResponse).GetIsUsed); isNew && next.Secret.IsShort() {
		return 0, "", apierror.New(pb.ErrorReason_ERROR_REASON_INVALID_FILE,
			fmt.Sprintf("the new distributed_cookie (%s) is too short; use at least 16 random characters", next.Source))
	}
	changed = len(slices.DeleteFunc(states, (*clusterpb.TakeStepResponse).GetIsFinished))
	if changed == 0 || dryRun {
		return changed, next.Source, nil
	}
	ctx = context.WithoutCancel(ctx) // a caller that disconnects must not leave both cookies valid
	for _, step := range []clusterpb.RotationStep{
		clusterpb.RotationStep_ROTATION_STEP_ACCEPT, clusterpb.RotationStep_ROTATION_STEP_USE, clusterpb.RotationStep_ROTATION_STEP_RETIRE,
	} {
		if _, err := r.stepAll(ctx, step, next.Secret); err != nil {
			return 0, "", fmt.Errorf("the change is not finished, and the previous cookie may still be valid; repeat the command: %w", err)
		}
	}
	return changed, next.Source, nil
}

// stepAll takes a step on all members, and returns their states before it.
func (r *Rotator) stepAll(ctx context.Context, step clusterpb.RotationStep, next peer.Secret) ([]*clusterpb.TakeStepResponse, error) {
	ctx, cancel := context.WithTimeout(ctx, stepTimeout)
	defer cancel()
	req, others := &clusterpb.TakeStepRequest{Step: step, Fingerprint: deriveFingerprint(next)}, r.cfg.ListOthers()
	states := make([]*clusterpb.TakeStepResponse, len(others)+1)
	var group errgroup.Group
	for i, m := range others {
		group.Go(func() error {
			return r.callMember(ctx, m, next, func(client clusterpb.RotationServiceClient) (err error) {
				states[i], err = client.TakeStep(ctx, req)
				return err
			})
		})
	}
	if err := group.Wait(); err != nil {
		return nil, err
	}
	own, err := r.takeStep(ctx, req)
	states[len(others)] = own
	return states, err
}

func deriveFingerprint(s peer.Secret) []byte {
	fingerprint := s.Derive("rotation")
	return fingerprint[:]
}

// callMember makes a call on a connection of its own, because the link may be down: a member that has restarted too early
// knows only the next cookie.
func (r *Rotator) callMember(ctx context.Context, m peer.Member, next peer.Secret, call func(clusterpb.RotationServiceClient) error) error {
	address, _ := r.cfg.Port.Address(m.ID)
	used := r.cfg.Port.Secret()
	conn, remote, err := r.cfg.Port.DialAddressWith(ctx, address, used)
	if errors.Is(err, peer.ErrCookie) && !next.Equal(used) {
		conn, remote, err = r.cfg.Port.DialAddressWith(ctx, address, next)
	}
	switch {
	case errors.Is(err, peer.ErrCookie):
		return apierror.New(pb.ErrorReason_ERROR_REASON_COOKIE_MISMATCH, m.Name+" uses a cookie that this node does not know, so run the command there")
	case err != nil:
		return newDownError(m, err.Error())
	}
	defer conn.Close()
	if remote.Node != m.ID {
		return newDownError(m, "a node with another data directory answers at its address")
	}
	return explainCallError(m, call(clusterpb.NewRotationServiceClient(conn)))
}

func newDownError(m peer.Member, cause string) error {
	return apierror.New(pb.ErrorReason_ERROR_REASON_NODE_DOWN,
		fmt.Sprintf("%s cannot be reached (%s); start, replace or remove it before you change the cookie", m.Name, cause), "node", m.Name)
}

func explainCallError(m peer.Member, err error) error {
	st := status.Convert(err)
	switch e := apierror.FromStatus(st); {
	case err == nil:
		return nil
	case e != nil:
		return fmt.Errorf("%s: %w", m.Name, e)
	}
	return newDownError(m, st.Message())
}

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

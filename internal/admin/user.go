package admin

import (
	"context"
	"encoding/base64"
	"errors"
	"fmt"

	"google.golang.org/grpc"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/cluster/account"
	"github.com/mqadmin/mqadmin/internal/cluster/apierror"
	"github.com/mqadmin/mqadmin/internal/cluster/meta/state"
	"github.com/mqadmin/mqadmin/internal/engine/hook"
	"github.com/mqadmin/mqadmin/internal/engine/session"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/mqtt/topic"
)

// AccessChecker examines the rules of the cluster and the ACL file.
type AccessChecker interface {
	// ListRuleMistakes describes the rules that probably do not have the intended effect.
	ListRuleMistakes() []string
	// CheckAccess finds the rule that lets a client publish to a topic or, without write, subscribe to it.
	CheckAccess(c *hook.Client, write bool, topic string) *pb.CheckAccessResponse
	// ListRefusedSubscriptions describes the subscriptions of this node's clients that the rules refuse.
	ListRefusedSubscriptions() []*pb.RefusedSubscription
	// CheckImportedFilters does the same for a session whose user is not known yet.
	CheckImportedFilters(id message.SessionID, subs []message.Subscription) []*pb.RefusedSubscription
}

// The default and the largest number of users or rules in one response.
const (
	defaultAccountPage = 1000
	maxAccountPage     = 10_000
)

type userService struct {
	pb.UnsafeUserServiceServer // a new method must not compile until written
	s                          *Server
}

func (v userService) AddUser(ctx context.Context, req *pb.AddUserRequest) (*pb.AddUserResponse, error) {
	return v.s.cfg.Provision.AddUser(ctx, req)
}

func (v userService) SetPassword(ctx context.Context, req *pb.SetPasswordRequest) (*pb.SetPasswordResponse, error) {
	resp, err := v.s.cfg.Provision.SetPassword(ctx, req)
	return &pb.SetPasswordResponse{Report: v.s.warnInReport(resp.GetReport()), Password: resp.GetPassword()}, err
}

func (v userService) SetUser(ctx context.Context, req *pb.SetUserRequest) (*pb.SetUserResponse, error) {
	report, err := v.s.cfg.Provision.SetUser(ctx, req)
	return &pb.SetUserResponse{Report: v.s.warnInReport(report)}, err
}

func (v userService) DeleteUser(ctx context.Context, req *pb.DeleteUserRequest) (*pb.DeleteUserResponse, error) {
	report, err := v.s.cfg.Provision.DeleteUser(ctx, req)
	return &pb.DeleteUserResponse{Report: v.s.warnInReport(report)}, err
}

func (v userService) AddRule(ctx context.Context, req *pb.AddRuleRequest) (*pb.AddRuleResponse, error) {
	report, err := v.s.cfg.Provision.AddRule(ctx, req)
	return &pb.AddRuleResponse{Report: v.s.warnInReport(report)}, err
}

func (v userService) DeleteRule(ctx context.Context, req *pb.DeleteRuleRequest) (*pb.DeleteRuleResponse, error) {
	report, err := v.s.cfg.Provision.DeleteRule(ctx, req)
	return &pb.DeleteRuleResponse{Report: v.s.warnInReport(report)}, err
}

func (v userService) ImportUsers(stream grpc.ClientStreamingServer[pb.ImportUsersRequest, pb.ImportUsersResponse]) error {
	req := &pb.ImportUsersRequest{}
	memory := v.s.newUploadMemory(estimateImport)
	defer memory.Release()
	if err := v.s.receiveUpload(stream, req, memory); err != nil {
		return err
	}
	report, err := v.s.cfg.Provision.ImportUsers(stream.Context(), req)
	if err != nil {
		return err
	}
	return stream.SendAndClose(&pb.ImportUsersResponse{Report: report})
}

func (v userService) ShowUsers(_ context.Context, req *pb.ShowUsersRequest) (*pb.ShowUsersResponse, error) {
	from, limit, err := parseAccountPage(req.GetPageToken(), req.GetLimit())
	if err != nil {
		return nil, err
	}
	t, resp := v.s.cfg.Provision.Accounts(), &pb.ShowUsersResponse{}
	for u := range t.Users(max(from, req.GetName())) {
		if req.GetName() != "" && u.Name != req.GetName() {
			break
		}
		if len(resp.Users) == limit {
			resp.NextPageToken = base64.RawURLEncoding.EncodeToString([]byte(u.Name))
			break
		}
		resp.Users = append(resp.Users, &pb.MqttUser{
			Name: u.Name, ClientId: string(u.ClientID), Rules: uint32(len(t.RulesOf(u.Name))), Owner: v.s.findOwner(state.UserEntry(u.Name)),
			MaxConnections: u.Quotas[account.Connections].String(),
			MaxSessions:    u.Quotas[account.Sessions].String(),
			MaxMessageRate: u.Quotas[account.MessageRate].String(),
		})
	}
	return resp, nil
}

func (v userService) ShowRules(_ context.Context, req *pb.ShowRulesRequest) (*pb.ShowRulesResponse, error) {
	from, limit, err := parseAccountPage(req.GetPageToken(), req.GetLimit())
	if err != nil {
		return nil, err
	}
	resp := &pb.ShowRulesResponse{}
	for r := range v.s.cfg.Provision.Accounts().Rules(max(from, account.Rule{User: req.GetUser()}.Key())) {
		if req.GetUser() != "" && r.User != req.GetUser() {
			break
		}
		if len(resp.Rules) == limit {
			resp.NextPageToken = base64.RawURLEncoding.EncodeToString([]byte(r.Key()))
			break
		}
		rule := RuleToProto(r)
		rule.Owner = v.s.findOwner(state.RuleEntry(r))
		resp.Rules = append(resp.Rules, rule)
	}
	return resp, nil
}

// RuleToProto converts an ACL rule for the API.
func RuleToProto(r account.Rule) *pb.AclRule {
	return &pb.AclRule{User: r.User, AllClients: r.User == "", Topic: r.Topic, Access: r.Access.String()}
}

// parseAccountPage returns the key of the first entry of a page, and the size of the page.
func parseAccountPage(token string, limit uint32) (from string, size int, err error) {
	key, err := base64.RawURLEncoding.DecodeString(token)
	switch {
	case err != nil:
		return "", 0, apierror.New(pb.ErrorReason_ERROR_REASON_INVALID_ARGUMENT, "invalid page token", "argument", "page_token")
	case limit > maxAccountPage:
		return "", 0, apierror.New(pb.ErrorReason_ERROR_REASON_INVALID_ARGUMENT,
			fmt.Sprintf("the limit must be at most %d; use page_token to get the remaining rows", maxAccountPage), "argument", "limit")
	case limit == 0:
		limit = defaultAccountPage
	}
	return string(key), int(limit), nil
}

func (v userService) CheckAccess(_ context.Context, req *pb.CheckAccessRequest) (*pb.CheckAccessResponse, error) {
	access, _ := account.ParseAccess(req.GetAccess())
	if access != account.Read && access != account.Write {
		return nil, apierror.New(pb.ErrorReason_ERROR_REASON_INVALID_ARGUMENT, "access must be read (subscribe) or write (publish)", "argument", "access")
	}
	validate, noun, name := topic.ValidateFilter, "topic filter", topic.ExpandQueue(req.GetTopic())
	if access == account.Write {
		validate, noun, name = topic.ValidateName, "topic to publish to", req.GetTopic()
	}
	if err := validate(name, v.s.cfg.MaxTopicDepth()); err != nil {
		return nil, apierror.New(pb.ErrorReason_ERROR_REASON_INVALID_ARGUMENT, fmt.Sprintf("invalid %s: %v", noun, err), "argument", "topic")
	}
	if access == account.Write {
		var exception error
		if name, exception = v.s.cfg.ResolveTopic(name); exception != nil {
			return &pb.CheckAccessResponse{Allowed: errors.Is(exception, session.ErrNeedsNoRule), Explanation: exception.Error()}, nil
		}
	}
	client := &hook.Client{
		ID:       message.SessionID{Mountpoint: req.GetMountpoint(), ClientID: req.GetClientId()},
		Username: req.GetUser(), HasUsername: req.GetUser() != "",
	}
	if client.ID.ClientID == "" {
		client.ID.ClientID = "\x00" // no topic has this level, whereas %c would match an empty level
	}
	return v.s.cfg.Access.CheckAccess(client, access == account.Write, name), nil
}

func (s *Server) findOwner(e state.Entry) string {
	if s.cfg.Provision == nil {
		return ""
	}
	return s.cfg.Provision.FindOwner(e)
}

type manifestService struct {
	pb.UnsafeManifestServiceServer // a new method must not compile until written
	s                              *Server
}

func (v manifestService) ExportManifest(ctx context.Context, req *pb.ExportManifestRequest) (*pb.ExportManifestResponse, error) {
	resp, err := v.s.cfg.Provision.ExportManifest(ctx, req)
	if err == nil && !v.s.cfg.Cluster.Show().GetHasQuorum() {
		resp.Warnings = append(resp.Warnings, "the other node is unreachable; the export lacks any ban or revocation that was made there in the meantime")
	}
	return resp, err
}

func (v manifestService) ApplyManifest(stream grpc.ClientStreamingServer[pb.ApplyManifestRequest, pb.ApplyManifestResponse]) error {
	req := &pb.ApplyManifestRequest{}
	memory := v.s.newUploadMemory(estimateManifest)
	defer memory.Release()
	if err := v.s.receiveUpload(stream, req, memory); err != nil {
		return err
	}
	resp, err := v.s.cfg.Provision.ApplyManifest(stream.Context(), req, callerName(stream.Context()))
	if err != nil {
		return err
	}
	if r := resp.GetReport(); !r.GetDryRun() && r.GetGroups().GetUpdated()+r.GetSinks().GetUpdated() > 0 {
		groupService{s: v.s}.forwardBacklogs(stream.Context())
	}
	resp.Report = v.s.warnInReport(resp.GetReport())
	return stream.SendAndClose(resp)
}

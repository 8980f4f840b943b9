package console

import (
	"context"

	"google.golang.org/grpc"
	"google.golang.org/protobuf/types/known/timestamppb"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
)

// This file has the calls of the pages for users, keys, bridges, settings and the test client.

func (a *api) rule() *pb.AclRule { return &pb.AclRule{User: a.id, Topic: a.id, Access: "read"} }

func (a *api) ShowUsers(context.Context, *pb.ShowUsersRequest) (*pb.ShowUsersResponse, error) {
	return &pb.ShowUsersResponse{Users: []*pb.MqttUser{{Name: a.id, Rules: 1}}, NextPageToken: a.id}, nil
}

func (a *api) ShowRules(context.Context, *pb.ShowRulesRequest) (*pb.ShowRulesResponse, error) {
	return &pb.ShowRulesResponse{Rules: []*pb.AclRule{a.rule()}, NextPageToken: a.id}, nil
}

func (a *api) CheckAccess(context.Context, *pb.CheckAccessRequest) (*pb.CheckAccessResponse, error) {
	return &pb.CheckAccessResponse{Allowed: true, Rule: a.rule(), File: a.id, Line: 3}, nil
}

func (a *api) AddUser(_ context.Context, r *pb.AddUserRequest) (*pb.AddUserResponse, error) {
	a.changed = r
	return &pb.AddUserResponse{Report: &pb.ChangeReport{Changed: true}}, nil
}

func (a *api) SetPassword(_ context.Context, r *pb.SetPasswordRequest) (*pb.SetPasswordResponse, error) {
	a.changed = r
	return &pb.SetPasswordResponse{Report: &pb.ChangeReport{}}, nil
}

func (a *api) SetUser(_ context.Context, r *pb.SetUserRequest) (*pb.SetUserResponse, error) {
	a.changed = r
	return &pb.SetUserResponse{Report: &pb.ChangeReport{}}, nil
}

func (a *api) DeleteUser(_ context.Context, r *pb.DeleteUserRequest) (*pb.DeleteUserResponse, error) {
	a.changed = r
	return &pb.DeleteUserResponse{Report: &pb.ChangeReport{Changed: true, Warnings: []string{"the plugin is turned off"}}}, nil
}

func (a *api) AddRule(_ context.Context, r *pb.AddRuleRequest) (*pb.AddRuleResponse, error) {
	a.changed = r
	return &pb.AddRuleResponse{Report: &pb.ChangeReport{Changed: true}}, nil
}

func (a *api) DeleteRule(_ context.Context, r *pb.DeleteRuleRequest) (*pb.DeleteRuleResponse, error) {
	a.changed = r
	return &pb.DeleteRuleResponse{Report: &pb.ChangeReport{Changed: true}}, nil
}

func (a *api) ShowApiKeys(context.Context, *pb.ShowApiKeysRequest) (*pb.ShowApiKeysResponse, error) { //nolint:revive,staticcheck // a generated name
	return &pb.ShowApiKeysResponse{Keys: []*pb.ApiKey{{Id: "ab", Name: a.id, Scope: "mgmt", CreatedBy: a.id, CreatedAt: timestamppb.Now()}}}, nil
}

func (a *api) CreateApiKey(_ context.Context, r *pb.CreateApiKeyRequest) (*pb.CreateApiKeyResponse, error) { //nolint:revive,staticcheck // a generated name
	a.changed = r
	return &pb.CreateApiKeyResponse{Secret: "the-secret", Key: &pb.ApiKey{Id: "cd"}}, nil
}

func (a *api) DeleteApiKey(_ context.Context, r *pb.DeleteApiKeyRequest) (*pb.DeleteApiKeyResponse, error) { //nolint:revive,staticcheck // a generated name
	a.changed = r
	return &pb.DeleteApiKeyResponse{}, nil
}

func (a *api) ShowBridges(context.Context, *pb.ShowBridgesRequest) (*pb.ShowBridgesResponse, error) {
	return &pb.ShowBridgesResponse{Bridges: []*pb.Bridge{{
		Name: a.id, Endpoint: a.id, State: "waiting", Since: timestamppb.Now(), Error: a.id, ErrorTime: timestamppb.Now(), MaxWaiting: 9,
		Losses: []*pb.BridgeLoss{{Reason: "too_large", Messages: 1}}, MissingSubscriptions: []*pb.BridgeSubscription{{Filter: a.id, Error: a.id}},
	}}}, nil
}

func (a *api) StartBridge(_ context.Context, r *pb.StartBridgeRequest) (*pb.StartBridgeResponse, error) {
	a.changed = r
	return &pb.StartBridgeResponse{}, nil
}

func (a *api) StopBridge(_ context.Context, r *pb.StopBridgeRequest) (*pb.StopBridgeResponse, error) {
	a.changed = r
	return &pb.StopBridgeResponse{}, nil
}

func (a *api) DescribeSettings(context.Context, *pb.DescribeSettingsRequest) (*pb.DescribeSettingsResponse, error) {
	return &pb.DescribeSettingsResponse{Settings: []*pb.SettingDescription{{Text: a.id}}}, nil
}

func (a *api) SetSettings(_ context.Context, r *pb.SetSettingsRequest) (*pb.SetSettingsResponse, error) {
	a.changed = r
	return &pb.SetSettingsResponse{Nodes: []*pb.NodeSettingsChanged{{Node: "n2", Unreachable: r.GetAll()}}}, nil
}

func (a *api) ResetSettings(_ context.Context, r *pb.ResetSettingsRequest) (*pb.ResetSettingsResponse, error) {
	a.changed = r
	return &pb.ResetSettingsResponse{}, nil
}

func (a *api) ShowActivity(context.Context, *pb.ShowActivityRequest) (*pb.ShowActivityResponse, error) {
	return &pb.ShowActivityResponse{Topics: []*pb.TopicActivity{{Topic: a.id, Mountpoint: a.id, Received: 3}}}, nil
}

func (a *api) PublishMessage(_ context.Context, r *pb.PublishMessageRequest) (*pb.PublishMessageResponse, error) {
	a.changed = r
	return &pb.PublishMessageResponse{}, nil
}

func (a *api) WatchMessages(r *pb.WatchMessagesRequest, s grpc.ServerStreamingServer[pb.WatchMessagesResponse]) error {
	a.changed = r
	return s.Send(&pb.WatchMessagesResponse{Messages: []*pb.ReceivedMessage{{Topic: a.id, Payload: []byte(a.id)}}})
}

package cli

import (
	"context"
	"strings"
	"testing"

	"google.golang.org/grpc"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/timestamppb"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
)

func TestNarrowTerminalKeepsTheIdentifyingColumns(t *testing.T) {
	session := &pb.SessionRow{
		ClientId: new("0b5e7c1a-3f52-4a8e-9d10-7c2f6e4b8a91"), IsOnline: new(true), Mountpoint: new("m"),
		PeerHost: new("192.168.100.200"), User: new("production-device-user"),
	}
	entry := &pb.AuditEntry{
		Caller: "API key 7d865e959b2466f9 (deploy)", Method: "ManifestService/ApplyManifest", Code: "PermissionDenied", Time: timestamppb.Now(),
	}
	group := &pb.Group{Name: "billing-europe", Topic: "jobs/invoices/#", DeadLetters: 4711, Verdict: []*pb.GroupFinding{{Kind: "no_members"}}}
	letter := &pb.GroupJob{Id: "065f1c2a3b4d5eu9f8e7d6c5b4a3921-00000001", Group: "billing", Reason: "unconfirmed", Topic: "jobs/invoice"}
	user := &pb.MqttUser{Name: "production-device", ClientId: "device-*", MaxConnections: "10", MaxSessions: "20", MaxMessageRate: "4711"}
	for _, c := range []struct {
		line     string
		response proto.Message
		want     []string
	}{
		{
			"session show", &pb.ShowSessionsResponse{Rows: []*pb.SessionRow{session, session}, Summary: &pb.ShowSessionsSummary{}},
			[]string{"192.168.100.200", "production-device-user"},
		},
		{"group show", &pb.ShowGroupsResponse{Groups: []*pb.Group{group, group}}, []string{"billing-europe", "4711", "no members online"}},
		{"dead-letter show", &pb.SearchDeadLettersResponse{DeadLetters: []*pb.GroupJob{letter, letter}}, []string{letter.GetId(), "unconfirmed"}},
		{"user show", &pb.ShowUsersResponse{Users: []*pb.MqttUser{user, user}}, []string{"production-device", "4711"}},
		{"audit show", &pb.ShowAuditResponse{Entries: []*pb.AuditEntry{entry, entry}}, []string{"(deploy)", "PermissionDenied"}},
	} {
		var out strings.Builder
		Run(t.Context(), strings.Fields("mqadmin "+c.line), System{
			Out: &out, Err: &out, OutTTY: true, Size: func() (int, int) { return terminalWidth, 24 }, Getenv: func(string) string { return "" },
			Dial: func(context.Context) (grpc.ClientConnInterface, error) {
				return answeringNode{&failingNode{response: c.response, calls: 2}}, nil // its failures are over
			},
		})
		for _, want := range c.want {
			if !strings.Contains(out.String(), want) {
				t.Errorf("%s lacks %q:\n%s", c.line, want, &out)
			}
		}
	}
}

// answeringNode also gives its response to unary calls.
type answeringNode struct{ *failingNode }

func (n answeringNode) Invoke(_ context.Context, _ string, _, reply any, _ ...grpc.CallOption) error {
	proto.Merge(reply.(proto.Message), n.response)
	return nil
}

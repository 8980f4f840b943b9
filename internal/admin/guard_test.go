package admin

import (
	"context"
	"slices"
	"strings"
	"testing"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/encoding/protowire"

	"github.com/mqadmin/mqadmin/api/client"
	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
)

// olderNode serves only the services' own names, and records those calls.
type olderNode struct{ served []string }

func (n *olderNode) Invoke(_ context.Context, method string, _, _ any, _ ...grpc.CallOption) error {
	if !strings.HasPrefix(method, ownPrefix) {
		return status.Error(codes.Unimplemented, "unknown service")
	}
	n.served = append(n.served, method)
	return nil
}

func (n *olderNode) NewStream(ctx context.Context, _ *grpc.StreamDesc, method string, _ ...grpc.CallOption) (grpc.ClientStream, error) {
	if err := n.Invoke(ctx, method, nil, nil); err != nil {
		return nil, err
	}
	return nil, status.Error(codes.Aborted, "the call has been served")
}

// TestADryRunNeverReachesAnOlderNode uses an unguarded connection, as a client in another language would.
func TestADryRunNeverReachesAnOlderNode(t *testing.T) {
	older := &olderNode{}
	conn := start(t, &fake{owner: func(message.SessionID) string { return "n2" }}, func(c *Config) { c.Peers = fakePeers{"n2": older} }, as(adminID))
	ctx := client.OnNode(t.Context(), "n2")
	_, forwarded := pb.NewMetricsServiceClient(conn).ResetMetrics(ctx, &pb.ResetMetricsRequest{DryRun: true})
	_, toOwner := pb.NewSessionServiceClient(conn).UnsubscribeSession(t.Context(), &pb.UnsubscribeSessionRequest{ClientId: "c", Topic: "t", DryRun: true})
	stream, streamed := pb.NewClusterServiceClient(conn).LeaveCluster(ctx, &pb.LeaveClusterRequest{Node: "n2", DryRun: true})
	if streamed == nil {
		_, streamed = stream.Recv()
	}
	isRefused := func(err error) bool { return isOutdated(err) && strings.Contains(err.Error(), "too old") }
	if errs := []error{forwarded, toOwner, streamed}; older.served != nil || slices.ContainsFunc(errs, func(err error) bool { return !isRefused(err) }) {
		t.Errorf("the older node served %v; errors: %v", older.served, errs)
	}
}

func TestTheSecondNameRequiresTheRole(t *testing.T) {
	conn := client.GuardDryRuns(start(t, &fake{}, nil, as(Identity{Name: "v", Role: pb.Role_ROLE_VIEWER})))
	_, unaryErr := pb.NewMetricsServiceClient(conn).ResetMetrics(t.Context(), &pb.ResetMetricsRequest{DryRun: true})
	stream, err := pb.NewClusterServiceClient(conn).LeaveCluster(t.Context(), &pb.LeaveClusterRequest{Node: "n1", DryRun: true})
	if err == nil {
		_, err = stream.Recv()
	}
	if reasonOf(unaryErr) != "ROLE_TOO_LOW" || reasonOf(err) != "ROLE_TOO_LOW" {
		t.Errorf("errors: %v, %v", unaryErr, err)
	}
}

func TestUnknownFieldsAreRefused(t *testing.T) {
	conn := start(t, &fake{}, nil, as(adminID))
	later := protowire.AppendVarint(protowire.AppendTag(nil, 999, protowire.VarintType), 1)
	reset, filter := &pb.ResetMetricsRequest{}, &pb.Filter{Field: "node"}
	reset.ProtoReflect().SetUnknown(later)
	filter.ProtoReflect().SetUnknown(later)
	_, unaryErr := pb.NewMetricsServiceClient(conn).ResetMetrics(t.Context(), reset)
	stream, streamErr := pb.NewSessionServiceClient(conn).ShowSessions(t.Context(), &pb.ShowSessionsRequest{Filters: []*pb.Filter{filter}})
	if streamErr == nil {
		_, streamErr = stream.Recv()
	}
	for want, err := range map[string]error{"field 999 of ResetMetricsRequest": unaryErr, "field 999 of Filter": streamErr} {
		if !isOutdated(err) || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want a refusal of %s", err, want)
		}
	}
}

// The programs of release 0.8 use all these names.
func TestReleasedNamesAreServed(t *testing.T) {
	conn := start(t, &fake{}, nil, as(adminID))
	for _, prefix := range []string{"dryrun.", "r2.", "r3.", "r4.", "r5."} {
		method := "/" + prefix + pb.MetricsService_ResetMetrics_FullMethodName[1:]
		if err := conn.Invoke(t.Context(), method, &pb.ResetMetricsRequest{DryRun: true}, &pb.ResetMetricsResponse{}); err != nil {
			t.Errorf("%s: %v", method, err)
		}
	}
}

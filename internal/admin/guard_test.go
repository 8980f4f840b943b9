package admin

import (
	"strings"
	"testing"

	"google.golang.org/protobuf/encoding/protowire"

	"github.com/mqadmin/mqadmin/api/client"
	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
)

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

// The programs of release 0.9 use both names.
func TestReleasedNamesAreServed(t *testing.T) {
	conn := start(t, &fake{}, nil, as(adminID))
	for _, prefix := range []string{"r5.", "r6."} {
		method := "/" + prefix + pb.MetricsService_ResetMetrics_FullMethodName[1:]
		if err := conn.Invoke(t.Context(), method, &pb.ResetMetricsRequest{DryRun: true}, &pb.ResetMetricsResponse{}); err != nil {
			t.Errorf("%s: %v", method, err)
		}
	}
}

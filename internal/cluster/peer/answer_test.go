package peer

import (
	"context"
	"testing"

	"google.golang.org/grpc"
	"google.golang.org/grpc/health/grpc_health_v1"
	"google.golang.org/protobuf/encoding/protowire"
)

// talkative answers health checks with an unknown field of 6 MB.
type talkative struct {
	grpc_health_v1.UnimplementedHealthServer
}

func (talkative) Check(context.Context, *grpc_health_v1.HealthCheckRequest) (*grpc_health_v1.HealthCheckResponse, error) {
	resp := &grpc_health_v1.HealthCheckResponse{}
	resp.ProtoReflect().SetUnknown(protowire.AppendBytes(protowire.AppendTag(nil, 99, protowire.BytesType), make([]byte, 6_000_000)))
	return resp, nil
}

func TestLongAnswersOfMembersArrive(t *testing.T) {
	f := newFabric()
	one, two := startPort(t, f, 1, nil), startPort(t, f, 2, nil)
	s := grpc.NewServer(ServerOptions()...)
	grpc_health_v1.RegisterHealthServer(s, talkative{})
	go s.Serve(two.GRPC()) //nolint:errcheck // ends with Stop
	t.Cleanup(s.Stop)
	for _, p := range []*Port{one, two} {
		p.SetMembers([]Member{member(1), member(2)})
	}
	c, err := one.Conn(t.Context(), 2)
	if err != nil {
		t.Fatal(err)
	}
	resp, err := grpc_health_v1.NewHealthClient(c).Check(t.Context(), &grpc_health_v1.HealthCheckRequest{}, grpc.WaitForReady(true))
	if err != nil || len(resp.ProtoReflect().GetUnknown()) < 6_000_000 {
		t.Errorf("%d bytes, %v", len(resp.ProtoReflect().GetUnknown()), err)
	}
}

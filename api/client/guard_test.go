package client

import (
	"context"
	"net"
	"os"
	"path/filepath"
	"sync/atomic"
	"testing"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/status"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
)

// olderBroker counts its calls, and ignores dry_run.
type olderBroker struct {
	pb.UnimplementedBanServiceServer
	pb.UnimplementedClusterServiceServer
	calls atomic.Int32
}

func (b *olderBroker) AddBan(context.Context, *pb.AddBanRequest) (*pb.AddBanResponse, error) {
	b.calls.Add(1)
	return &pb.AddBanResponse{}, nil
}

func (b *olderBroker) LeaveCluster(_ *pb.LeaveClusterRequest, stream grpc.ServerStreamingServer[pb.LeaveClusterResponse]) error {
	b.calls.Add(1)
	return stream.Send(&pb.LeaveClusterResponse{})
}

func (b *olderBroker) ShowBans(context.Context, *pb.ShowBansRequest) (*pb.ShowBansResponse, error) {
	return &pb.ShowBansResponse{}, nil
}

func startOlderBroker(t *testing.T) (b *olderBroker, socket string) {
	t.Helper()
	dir, err := os.MkdirTemp("", "mq") // t.TempDir may be too long for a socket
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { os.RemoveAll(dir) })
	b, socket = &olderBroker{}, filepath.Join(dir, "s")
	l, err := new(net.ListenConfig).Listen(t.Context(), "unix", socket)
	if err != nil {
		t.Fatal(err)
	}
	g := grpc.NewServer()
	pb.RegisterBanServiceServer(g, b)
	pb.RegisterClusterServiceServer(g, b)
	for _, desc := range []grpc.ServiceDesc{pb.BanService_ServiceDesc, pb.ClusterService_ServiceDesc} { // as release 0.8 does
		desc.ServiceName = Revision5Prefix + desc.ServiceName
		g.RegisterService(&desc, b)
	}
	go func() { _ = g.Serve(l) }() // ends with Stop
	t.Cleanup(g.Stop)
	return b, socket
}

func TestAnOlderBrokerRefusesAChange(t *testing.T) {
	b, socket := startOlderBroker(t)
	dialed, err := Dial(t.Context(), Config{Socket: socket})
	if err != nil {
		t.Fatal(err)
	}
	defer dialed.Close()
	plain, err := grpc.NewClient("unix:"+socket, grpc.WithTransportCredentials(insecure.NewCredentials()))
	if err != nil {
		t.Fatal(err)
	}
	defer plain.Close()
	for name, conn := range map[string]grpc.ClientConnInterface{"Dial": dialed, "GuardDryRuns": GuardDryRuns(plain)} {
		_, unaryErr := pb.NewBanServiceClient(conn).AddBan(t.Context(), &pb.AddBanRequest{DryRun: true})
		stream, err := pb.NewClusterServiceClient(conn).LeaveCluster(t.Context(), &pb.LeaveClusterRequest{DryRun: true})
		if err == nil {
			_, err = stream.Recv()
		}
		if calls := b.calls.Load(); status.Code(unaryErr) != codes.Unimplemented || status.Code(err) != codes.Unimplemented || calls != 0 {
			t.Errorf("%s: the broker served %d calls; errors: %v, %v", name, calls, unaryErr, err)
		}
		if _, err := pb.NewBanServiceClient(conn).ShowBans(t.Context(), &pb.ShowBansRequest{}); err != nil {
			t.Errorf("%s: a call that only reads must keep its name: %v", name, err)
		}
	}
}

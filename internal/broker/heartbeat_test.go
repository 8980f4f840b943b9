package broker

import (
	"context"
	"net"
	"strings"
	"testing"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/base/callheader"
	"github.com/mqadmin/mqadmin/internal/cluster/apikey"
	"github.com/mqadmin/mqadmin/internal/test/kit/certtest"
)

func TestCallEndsWhenItsHeartbeatsStop(t *testing.T) {
	t.Run("worker", func(t *testing.T) {
		checkHeartbeats(t, pb.WorkServiceClient.TakeJobs, &pb.TakeJobsRequest{Name: "billing"})
	})
	t.Run("producer", func(t *testing.T) {
		checkHeartbeats(t, pb.WorkServiceClient.ProduceJobs, &pb.ProduceJobsRequest{ProducerSecret: []byte("a secret of some length")})
	})
}

// dialVirtualAdmin starts a broker in virtual time, and returns a connection to its admin listener with an operator's key.
func dialVirtualAdmin(t *testing.T) (conn *grpc.ClientConn, key string) {
	const address = "127.0.0.1:8889"
	ca := certtest.NewCA()
	certFile, keyFile := ca.Issue("broker").Files(t)
	b := serveBroker(t, "admin.listener = "+address, "admin.certfile = "+certFile, "admin.keyfile = "+keyFile)
	key, _, err := b.keys.Create(t.Context(), apikey.Request{Role: "operator"})
	failIf(t, err)
	creds, err := credentials.NewClientTLSFromFile(ca.File(t), "localhost")
	failIf(t, err)
	conn, err = grpc.NewClient("passthrough:///"+address, grpc.WithTransportCredentials(creds),
		grpc.WithContextDialer(func(context.Context, string) (net.Conn, error) { return dial(t, "tcp", address) }))
	failIf(t, err)
	t.Cleanup(func() { conn.Close() })
	return conn, key
}

func checkHeartbeats[Request, Response any](
	t *testing.T, call func(pb.WorkServiceClient, context.Context, ...grpc.CallOption) (grpc.BidiStreamingClient[Request, Response], error), first *Request,
) {
	const interval = 15 * time.Second
	inVirtualTime(t, func(t *testing.T) {
		conn, key := dialVirtualAdmin(t)
		ctx, cancel := context.WithTimeout(metadata.AppendToOutgoingContext(t.Context(), "authorization", "Bearer "+key), time.Hour)
		defer cancel()
		_, err := pb.NewGroupServiceClient(conn).AddGroup(ctx, &pb.AddGroupRequest{Name: "billing", Topic: "billing"})
		failIf(t, err)
		// exchange opens a call, and sends a request after each pause.
		exchange := func(ctx context.Context, pause time.Duration) grpc.BidiStreamingClient[Request, Response] {
			stream, err := call(pb.NewWorkServiceClient(conn), ctx)
			failIf(t, err)
			for _, req := range []*Request{first, new(Request), new(Request), new(Request)} {
				if req != first {
					time.Sleep(pause)
				}
				failIf(t, stream.Send(req))
				_, err := stream.Recv()
				failIf(t, err)
			}
			return stream
		}

		stream := exchange(metadata.AppendToOutgoingContext(ctx, callheader.Heartbeat, interval.String()), 3*interval)
		silentSince := time.Now()
		for err == nil {
			_, err = stream.Recv()
		}
		silence := time.Since(silentSince).Round(interval)
		if status.Code(err) != codes.Unavailable || !strings.Contains(err.Error(), "no heartbeat") || silence != 4*interval {
			t.Fatalf("after a silence of %v, the call has ended with %v", silence, err)
		}
		exchange(ctx, 10*interval) // the programs of earlier releases announce no heartbeats
	})
}

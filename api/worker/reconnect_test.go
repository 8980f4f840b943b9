package worker_test

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"google.golang.org/grpc"

	"github.com/mqadmin/mqadmin/api/client"
	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/api/worker"
	"github.com/mqadmin/mqadmin/internal/test/kit/brokertest"
	"github.com/mqadmin/mqadmin/internal/test/kit/certtest"
	"github.com/mqadmin/mqadmin/internal/test/kit/machine"
)

// gatedConn opens a stream only when the test receives the function that breaks it.
type gatedConn struct {
	*grpc.ClientConn
	streams chan context.CancelFunc
}

func (c gatedConn) NewStream(ctx context.Context, desc *grpc.StreamDesc, method string, opts ...grpc.CallOption) (grpc.ClientStream, error) {
	ctx, cancel := context.WithCancel(ctx)
	select {
	case c.streams <- cancel:
	case <-ctx.Done():
	}
	return c.ClientConn.NewStream(ctx, desc, method, opts...)
}

func TestBrokenConnectionRepeatsNoWork(t *testing.T) {
	t.Parallel()
	for _, endsOffline := range []bool{false, true} {
		t.Run(fmt.Sprint("ends offline=", endsOffline), func(t *testing.T) {
			t.Parallel()
			g, conn := newGroup(nil), gatedConn{admin, make(chan context.CancelFunc)}
			g.publish("job")
			handle, calls := newRemoteHandler(t)
			g.start(t, worker.Config{Conn: conn, Concurrency: 2}, handle)
			breakStream := receive(t, conn.streams)
			c := receive(t, calls)
			breakStream()
			g.awaitFigures(t, figures{Waiting: 1})
			if endsOffline {
				c.result <- c.ctx.Err()
			}
			receive(t, conn.streams)
			if !endsOffline {
				g.awaitFigures(t, figures{Members: 1, InFlight: 1})
				c.result <- c.ctx.Err()
			}
			g.awaitFigures(t, figures{Members: 1, Completed: 1})
			if len(calls) > 0 {
				t.Error("the job has run again")
			}
		})
	}
}

func TestReleaseEndsTheHandlers(t *testing.T) {
	t.Parallel()
	g := newGroup(nil)
	g.publish("job")
	handle, calls := newRemoteHandler(t)
	g.start(t, worker.Config{}, handle)
	hung := receive(t, calls)
	groups := pb.NewGroupServiceClient(admin)
	details, err := groups.InspectGroup(t.Context(), &pb.InspectGroupRequest{Name: g.name})
	must(err)
	_, err = groups.ReleaseJobs(t.Context(), &pb.ReleaseJobsRequest{Name: g.name, ClientId: details.GetMembers()[0].GetClientId()})
	must(err)
	receive(t, hung.ctx.Done())
	g.awaitFigures(t, figures{Waiting: 1})

	hung.result <- nil // does not count
	again := receive(t, calls)
	again.result <- nil
	g.awaitFigures(t, figures{Members: 1, Completed: 1})
	if cause := context.Cause(hung.ctx); again.ID != hung.ID || !strings.Contains(cause.Error(), "taken it back") {
		t.Errorf("%s ended with %v, and was followed by %s", hung.ID, cause, again.ID)
	}
}

// tlsNode is a broker of its own with an admin listener.
type tlsNode struct {
	*brokertest.Running
	address string
	conn    *grpc.ClientConn
}

func startTLSNode(t *testing.T, ca *certtest.CA) tlsNode {
	dir, err := os.MkdirTemp("", "mq")
	must(err)
	t.Cleanup(func() { os.RemoveAll(dir) })
	var n tlsNode
	n.address, err = machine.FreeAddress()
	must(err)
	certFile, keyFile := ca.Issue("broker").Files(t)
	n.Running = brokertest.Start(t, configureNode(dir, "admin.listener = "+n.address, "admin.certfile = "+certFile, "admin.keyfile = "+keyFile))
	n.conn, err = client.Dial(t.Context(), client.Config{Socket: filepath.Join(dir, "s")})
	must(err)
	t.Cleanup(func() { n.conn.Close() })
	return n
}

// The nodes are no cluster, so the payload of a job shows where the worker is.
func TestWorkerChangesNodes(t *testing.T) {
	t.Parallel()
	const key = "a-key-of-sufficient-length"
	ca := certtest.NewCA()
	first, second := startTLSNode(t, ca), startTLSNode(t, ca)
	var g group
	for _, n := range []tlsNode{first, second} {
		g = declareGroup(n.conn, "billing", nil)
		g.publish(n.address)
		req := &pb.CreateApiKeyRequest{Secret: key, KeyRole: "worker", Groups: []string{g.name}}
		_, err := pb.NewApiKeyServiceClient(n.conn).CreateApiKey(t.Context(), req)
		must(err)
	}
	maintenance := pb.NewMaintenanceServiceClient(first.conn)
	_, err := maintenance.CordonNode(t.Context(), &pb.CordonNodeRequest{})
	must(err)

	handle, calls := newRemoteHandler(t)
	both := client.Config{Address: first.address + "," + second.address, CACert: ca.File(t), ServerName: "localhost", Token: key}
	g.start(t, worker.Config{Broker: both}, handle)
	expectJobFrom := func(n tlsNode) {
		t.Helper()
		c := receive(t, calls)
		if c.result <- nil; string(c.Payload) != n.address {
			t.Fatalf("the worker is at %s, want %s", c.Payload, n.address)
		}
	}
	expectJobFrom(second)

	_, err = maintenance.UncordonNode(t.Context(), &pb.UncordonNodeRequest{})
	must(err)
	must(second.Stop())
	expectJobFrom(first)
}

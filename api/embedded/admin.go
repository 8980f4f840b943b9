package embedded

import (
	"context"
	"net"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/admin"
	"github.com/mqadmin/mqadmin/internal/broker"
)

// Admin returns a connection to the admin API of package mqadminv1, with the role of an administrator. Its calls cover the
// whole cluster. The connection needs no socket, and does not have to be closed.
func (s *Server) Admin() (grpc.ClientConnInterface, error) {
	if _, err := s.awaitRun(context.Background()); err != nil {
		return nil, err
	}
	return adminConn{s}, nil
}

// adminConn passes each call to the current run.
type adminConn struct{ s *Server }

func (c adminConn) connect(ctx context.Context) (grpc.ClientConnInterface, error) {
	r, err := c.s.awaitRun(ctx)
	switch {
	case ctx.Err() != nil:
		return nil, status.FromContextError(ctx.Err()).Err()
	case err != nil:
		return nil, closedError{err}
	}
	return r.admin, nil
}

// closedError tells a worker or a producer that another attempt is useless.
type closedError struct{ error }

func (e closedError) GRPCStatus() *status.Status { return status.New(codes.Unavailable, e.Error()) }
func (e closedError) Unwrap() []error            { return []error{e.error, net.ErrClosed} }

func connectAdmin(b *broker.Broker) grpc.ClientConnInterface {
	return b.ConnectAdmin(admin.Identity{Name: "the embedding program", Role: pb.Role_ROLE_ADMIN})
}

func (c adminConn) Invoke(ctx context.Context, method string, request, reply any, options ...grpc.CallOption) error {
	conn, err := c.connect(ctx)
	if err != nil {
		return err
	}
	return c.hideAfterAbort(conn.Invoke(ctx, method, request, reply, options...))
}

func (c adminConn) NewStream(ctx context.Context, desc *grpc.StreamDesc, method string, options ...grpc.CallOption) (grpc.ClientStream, error) {
	conn, err := c.connect(ctx)
	if err != nil {
		return nil, err
	}
	stream, err := conn.NewStream(ctx, desc, method, options...)
	if err != nil {
		return nil, err
	}
	return adminStream{stream, c}, nil
}

// hideAfterAbort replaces a result that a crashed process could not have sent.
func (c adminConn) hideAfterAbort(result error) error {
	if c.s.node.isAborted.Load() {
		return status.Error(codes.Unavailable, ErrClosed.Error())
	}
	return result
}

type adminStream struct {
	grpc.ClientStream
	conn adminConn
}

func (s adminStream) RecvMsg(m any) error { return s.conn.hideAfterAbort(s.ClientStream.RecvMsg(m)) }

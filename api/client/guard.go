package client

import (
	"context"
	"errors"

	"google.golang.org/grpc"
	"google.golang.org/grpc/metadata"
)

// GuardDryRuns returns a connection on which a broker refuses a request with the status Unimplemented if it is too old to know all its
// fields. Without it, a broker before release 0.9 would ignore a field such as dry_run or a selector, and make the change. The
// connections of Dial are already guarded.
func GuardDryRuns(conn grpc.ClientConnInterface) grpc.ClientConnInterface { return guardedConn{conn} }

type guardedConn struct{ conn grpc.ClientConnInterface }

// Invoke implements grpc.ClientConnInterface.
func (c guardedConn) Invoke(ctx context.Context, method string, req, resp any, opts ...grpc.CallOption) error {
	return c.conn.Invoke(ctx, chooseMethod(method, req), req, resp, opts...)
}

// NewStream implements grpc.ClientConnInterface.
func (c guardedConn) NewStream(ctx context.Context, desc *grpc.StreamDesc, method string, opts ...grpc.CallOption) (grpc.ClientStream, error) {
	return openGuarded(ctx, desc, method, func(method string) (grpc.ClientStream, error) { return c.conn.NewStream(ctx, desc, method, opts...) })
}

// guardUnary is the interceptor that does the same as guardedConn.Invoke.
func guardUnary(ctx context.Context, method string, req, resp any, conn *grpc.ClientConn, invoke grpc.UnaryInvoker, opts ...grpc.CallOption) error {
	return invoke(ctx, chooseMethod(method, req), req, resp, conn, opts...)
}

// guardStream is the interceptor that does the same as guardedConn.NewStream.
func guardStream(
	ctx context.Context, desc *grpc.StreamDesc, conn *grpc.ClientConn, method string, open grpc.Streamer, opts ...grpc.CallOption,
) (grpc.ClientStream, error) {
	return openGuarded(ctx, desc, method, func(method string) (grpc.ClientStream, error) { return open(ctx, desc, conn, method, opts...) })
}

// openGuarded opens a stream. A call with one request is opened when that request is sent, because the request decides the name
// of the method. An upload keeps its own name.
func openGuarded(ctx context.Context, desc *grpc.StreamDesc, method string, open func(string) (grpc.ClientStream, error)) (grpc.ClientStream, error) {
	if desc.ClientStreams {
		return open(method)
	}
	return &lateStream{ClientStream: failedStream{ctx, errNoRequest}, method: method, open: open}, nil
}

var errNoRequest = errors.New("the request of this call has not been sent yet")

// lateStream is a stream that its only request opens.
type lateStream struct {
	grpc.ClientStream
	method string
	open   func(method string) (grpc.ClientStream, error)
}

// SendMsg implements grpc.ClientStream. If the stream cannot be opened, RecvMsg returns the error too.
func (s *lateStream) SendMsg(req any) error {
	stream, err := s.open(chooseMethod(s.method, req))
	if err != nil {
		stream = failedStream{s.Context(), err}
	}
	s.ClientStream = stream
	return stream.SendMsg(req)
}

// failedStream is a stream whose methods return an error.
type failedStream struct {
	ctx context.Context //nolint:containedctx // streams keep their context
	err error
}

func (s failedStream) Header() (metadata.MD, error) { return nil, s.err }
func (s failedStream) Trailer() metadata.MD         { return nil }
func (s failedStream) CloseSend() error             { return s.err }
func (s failedStream) Context() context.Context     { return s.ctx }
func (s failedStream) SendMsg(any) error            { return s.err }
func (s failedStream) RecvMsg(any) error            { return s.err }

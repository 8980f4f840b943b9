package admin

import (
	"context"
	"errors"
	"io"
	"net"

	"github.com/fullstorydev/grpchan/inprocgrpc"
	"google.golang.org/grpc"
	"google.golang.org/grpc/peer"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
)

// Connect returns this API for a caller that another listener of this process has identified, for
// example that of the HTTP API. Calls pass the same interceptors as those of gRPC's listeners,
// without a network.
func (s *Server) Connect(id Identity, remote net.Addr) grpc.ClientConnInterface {
	return connection{s.local(), &peer.Peer{Addr: remote, AuthInfo: authInfo{Identity: id}}}
}

// openLocal makes the channel of all callers within this process.
func (s *Server) openLocal() *inprocgrpc.Channel {
	c := (&inprocgrpc.Channel{}).WithCloner(rowSharer{}).
		WithServerUnaryInterceptor(func(ctx context.Context, req any, info *grpc.UnaryServerInfo, next grpc.UnaryHandler) (any, error) {
			return s.interceptUnary(withCaller(ctx), req, info, next)
		}).
		WithServerStreamInterceptor(func(srv any, ss grpc.ServerStream, info *grpc.StreamServerInfo, next grpc.StreamHandler) error {
			return s.interceptStream(srv, &watchedStream{ServerStream: ss, ctx: withCaller(ss.Context())}, info, next)
		})
	s.Register(c)
	return c
}

// rowSharer passes the rows of lists on without copying them, as their payloads may be large. Neither
// side changes a row after it was sent. All other messages are copied.
type rowSharer struct{ inprocgrpc.ProtoCloner }

func hasPayloadRows(m any) bool {
	switch m.(type) {
	case *pb.ShowRetainedResponse, *pb.ShowQueueResponse, *pb.ShowSessionsResponse:
		return true
	}
	return false
}

// Clone implements inprocgrpc.Cloner.
func (r rowSharer) Clone(in any) (any, error) {
	if hasPayloadRows(in) {
		return in, nil
	}
	return r.ProtoCloner.Clone(in)
}

// Copy implements inprocgrpc.Cloner.
func (r rowSharer) Copy(out, in any) error {
	to, isMessage := out.(proto.Message)
	if !isMessage || !hasPayloadRows(in) {
		return r.ProtoCloner.Copy(out, in)
	}
	proto.Reset(to)
	in.(proto.Message).ProtoReflect().Range(func(fd protoreflect.FieldDescriptor, v protoreflect.Value) bool { //nolint:forcetypeassert // see hasPayloadRows
		to.ProtoReflect().Set(fd, v)
		return true
	})
	return nil
}

// callerKey is the key of a caller in the context of a call within this process.
type callerKey struct{}

// withCaller adds the identity of the caller to the context of the server's side.
func withCaller(ctx context.Context) context.Context {
	p, _ := inprocgrpc.ClientContext(ctx).Value(callerKey{}).(*peer.Peer)
	return peer.NewContext(ctx, p)
}

// connection is the channel as one caller uses it.
type connection struct {
	channel *inprocgrpc.Channel
	caller  *peer.Peer
}

// Invoke implements grpc.ClientConnInterface.
func (c connection) Invoke(ctx context.Context, method string, req, resp any, opts ...grpc.CallOption) error {
	return c.channel.Invoke(context.WithValue(ctx, callerKey{}, c.caller), method, req, resp, opts...)
}

// NewStream implements grpc.ClientConnInterface.
func (c connection) NewStream(ctx context.Context, desc *grpc.StreamDesc, method string, opts ...grpc.CallOption) (grpc.ClientStream, error) {
	stream, err := c.channel.NewStream(context.WithValue(ctx, callerKey{}, c.caller), desc, method, opts...)
	if err != nil || desc.ClientStreams {
		return stream, err
	}
	return requestStream{stream}, nil
}

// requestStream is a stream with one request. Generated clients take the end of the stream while they
// send for their own error and lose the server's, so that a refused call would look like an empty list.
// RecvMsg returns the server's error.
type requestStream struct{ grpc.ClientStream }

// SendMsg implements grpc.ClientStream.
func (s requestStream) SendMsg(m any) error {
	if err := s.ClientStream.SendMsg(m); !errors.Is(err, io.EOF) {
		return err
	}
	return nil
}

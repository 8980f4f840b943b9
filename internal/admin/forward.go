package admin

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/reflect/protoregistry"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/cluster/apierror"
)

// nodeKey names the member that shall answer a call. The one that gets the call
// identifies the caller, compares roles and passes it on; members trust each
// other.
const nodeKey = "mqadmin-node"

// targetNode returns the member that the call is for, "" for this one. Calls from other members are
// always for this one.
func (s *Server) targetNode(ctx context.Context, id Identity) (string, error) {
	name := incoming(ctx, nodeKey)
	if name == "" || id.isNode() {
		return "", nil
	}
	if name == s.cfg.Name {
		return "", nil
	}
	if !slices.Contains(s.cfg.Peers.Names(), name) {
		return "", newUnknownNodeError(name)
	}
	return name, nil
}

// checkNodeName refuses an empty or repeated node name, with which a change would reach a node that the caller did not mean.
func checkNodeName(ctx context.Context) error {
	switch names := metadata.ValueFromIncomingContext(ctx, nodeKey); {
	case slices.Contains(names, ""):
		return invalidArgument("node", "the header "+nodeKey+" is empty; name a node, or omit the header to use the connected node")
	case len(names) > 1:
		return invalidArgument("node", "the header "+nodeKey+" is given more than once")
	}
	return nil
}

// peerConn connects to another member that shall answer a call.
func (s *Server) peerConn(ctx context.Context, name string) (grpc.ClientConnInterface, error) {
	conn, err := s.cfg.Peers.Conn(ctx, name)
	if err != nil {
		return nil, newUnreachableError(name, err.Error())
	}
	return conn, nil
}

func newUnreachableError(name, cause string) error {
	return apierror.New(pb.ErrorReason_ERROR_REASON_NODE_DOWN, name+" cannot be reached from this node: "+cause, "node", name)
}

// explainPeerError names the member whose connection has failed, which happens before its link is known to be down. The
// caller would otherwise conclude that it has lost its own connection. The errors of the member itself have details.
func explainPeerError(name string, err error) error {
	if st := status.Convert(err); st.Code() == codes.Unavailable && len(st.Details()) == 0 {
		return newUnreachableError(name, st.Message())
	}
	return err
}

// forwardUnary lets another member answer.
func (s *Server) forwardUnary(ctx context.Context, name, method string, req any) (any, error) {
	resp, err := newResponse(method)
	if err != nil {
		return nil, err
	}
	conn, err := s.peerConn(ctx, name)
	if err != nil {
		return nil, err
	}
	if err := conn.Invoke(ctx, method, req, resp); err != nil {
		return nil, explainPeerError(name, err)
	}
	return resp, nil
}

// forwardStream lets another member answer a call with one request and a stream
// of answers, an upload, or both.
func (s *Server) forwardStream(ctx context.Context, name, method string, ss grpc.ServerStream) error {
	md, err := methodDescriptor(method)
	if err != nil {
		return err
	}
	input, err := protoregistry.GlobalTypes.FindMessageByName(md.Input().FullName())
	if err != nil {
		return fmt.Errorf("forwarding %s: %w", method, err)
	}
	if md.IsStreamingClient() && md.IsStreamingServer() {
		return s.forwardDuplex(ctx, name, method, input, ss)
	}
	if md.IsStreamingClient() {
		return s.forwardUpload(ctx, name, method, input, ss)
	}
	req := input.New().Interface()
	if err := ss.RecvMsg(req); err != nil {
		return err
	}
	conn, err := s.peerConn(ctx, name)
	if err != nil {
		return err
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	stream, err := conn.NewStream(ctx, &grpc.StreamDesc{ServerStreams: true}, method)
	if err != nil {
		return explainPeerError(name, err)
	}
	if err := errors.Join(stream.SendMsg(req), stream.CloseSend()); err != nil {
		return stream.RecvMsg(nil) // it has the reason
	}
	return forwardResponses(method, stream, ss)
}

// forwardResponses passes the responses of another member on to the caller, until they end.
func forwardResponses(method string, stream grpc.ClientStream, ss grpc.ServerStream) error {
	for {
		resp, err := newResponse(method)
		if err != nil {
			return err
		}
		switch err := stream.RecvMsg(resp); {
		case errors.Is(err, io.EOF):
			return nil
		case err != nil:
			return err
		}
		if err := ss.SendMsg(resp); err != nil {
			return err
		}
	}
}

func methodDescriptor(method string) (protoreflect.MethodDescriptor, error) {
	name := strings.ReplaceAll(strings.TrimPrefix(method, "/"), "/", ".")
	d, err := protoregistry.GlobalFiles.FindDescriptorByName(protoreflect.FullName(name))
	if err != nil {
		return nil, fmt.Errorf("forwarding %s: %w", method, err)
	}
	md, ok := d.(protoreflect.MethodDescriptor)
	if !ok {
		return nil, fmt.Errorf("forwarding %s: not a method", method)
	}
	return md, nil
}

func newResponse(method string) (proto.Message, error) {
	md, err := methodDescriptor(method)
	if err != nil {
		return nil, err
	}
	t, err := protoregistry.GlobalTypes.FindMessageByName(md.Output().FullName())
	if err != nil {
		return nil, fmt.Errorf("forwarding %s: %w", method, err)
	}
	return t.New().Interface(), nil
}

// forwardDuplex lets another member answer a call that streams in both directions.
func (s *Server) forwardDuplex(ctx context.Context, name, method string, input protoreflect.MessageType, ss grpc.ServerStream) error {
	first := input.New().Interface()
	if err := ss.RecvMsg(first); err != nil { // here, because the limits and the audit log need it
		return err
	}
	conn, err := s.peerConn(ctx, name)
	if err != nil {
		return err
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	stream, err := conn.NewStream(ctx, &grpc.StreamDesc{ClientStreams: true, ServerStreams: true}, method)
	if err != nil {
		return explainPeerError(name, err)
	}
	go func() { // ends with the call, because nothing else can interrupt RecvMsg
		for req := first; stream.SendMsg(req) == nil; { // otherwise the responses end with the reason
			req = input.New().Interface()
			if err := ss.RecvMsg(req); errors.Is(err, io.EOF) && ctx.Err() == nil {
				_ = stream.CloseSend() // it never fails
				return
			} else if err != nil {
				cancel()
				return
			}
		}
	}()
	return explainPeerError(name, forwardResponses(method, stream, ss))
}

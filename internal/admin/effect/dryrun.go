package effect

import (
	"context"

	"google.golang.org/grpc"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
)

// WithDryRun returns a connection that turns every request that can be a dry run into one, so that a caller cannot forget to ask for that.
func WithDryRun(conn grpc.ClientConnInterface) grpc.ClientConnInterface { return dryRunConn{conn} }

type dryRunConn struct{ grpc.ClientConnInterface }

// Invoke implements grpc.ClientConnInterface.
func (c dryRunConn) Invoke(ctx context.Context, method string, req, resp any, opts ...grpc.CallOption) error {
	return c.ClientConnInterface.Invoke(ctx, method, SetDryRun(req), resp, opts...)
}

// NewStream implements grpc.ClientConnInterface.
func (c dryRunConn) NewStream(ctx context.Context, desc *grpc.StreamDesc, method string, opts ...grpc.CallOption) (grpc.ClientStream, error) {
	stream, err := c.ClientConnInterface.NewStream(ctx, desc, method, opts...)
	if err != nil {
		return nil, err
	}
	return dryRunStream{stream}, nil
}

type dryRunStream struct{ grpc.ClientStream }

// SendMsg implements grpc.ClientStream.
func (s dryRunStream) SendMsg(req any) error { return s.ClientStream.SendMsg(SetDryRun(req)) }

// DryRunField returns the field that makes a request a dry run, or nil if it has none.
func DryRunField(request protoreflect.MessageDescriptor) protoreflect.FieldDescriptor {
	if field := request.Fields().ByName("dry_run"); field != nil {
		return field
	}
	return request.Fields().ByName("validate_only")
}

// SetDryRun turns a request into a dry run if it can be one, and returns it.
func SetDryRun(req any) any {
	if m, ok := req.(proto.Message); ok {
		if field := DryRunField(m.ProtoReflect().Descriptor()); field != nil {
			m.ProtoReflect().Set(field, protoreflect.ValueOfBool(true))
		}
	}
	return req
}

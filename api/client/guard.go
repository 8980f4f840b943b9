package client

import (
	"context"
	"strings"

	"google.golang.org/grpc"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/reflect/protoregistry"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
)

// A broker also serves each service under these prefixes, as in r6.mqadmin.v1.GroupService.
const (
	// Revision5Prefix is the prefix with which the programs of release 0.9 send most changes.
	Revision5Prefix = "r5."
	// Revision6Prefix is served only by brokers that refuse a field that they do not know. This package sends every change with it.
	Revision6Prefix = "r6."
)

// GuardDryRuns returns a connection on which a broker before release 0.9 refuses every change with the status Unimplemented. Such a broker
// would ignore an unknown field, such as dry_run or a selector, and make the change. The connections of Dial are already guarded.
func GuardDryRuns(conn grpc.ClientConnInterface) grpc.ClientConnInterface { return guardedConn{conn} }

type guardedConn struct{ conn grpc.ClientConnInterface }

// Invoke implements grpc.ClientConnInterface.
func (c guardedConn) Invoke(ctx context.Context, method string, req, resp any, opts ...grpc.CallOption) error {
	return c.conn.Invoke(ctx, guardMethod(method), req, resp, opts...)
}

// NewStream implements grpc.ClientConnInterface.
func (c guardedConn) NewStream(ctx context.Context, desc *grpc.StreamDesc, method string, opts ...grpc.CallOption) (grpc.ClientStream, error) {
	return c.conn.NewStream(ctx, desc, guardMethod(method), opts...)
}

// guardUnary is the interceptor that does the same as guardedConn.Invoke.
func guardUnary(ctx context.Context, method string, req, resp any, conn *grpc.ClientConn, invoke grpc.UnaryInvoker, opts ...grpc.CallOption) error {
	return invoke(ctx, guardMethod(method), req, resp, conn, opts...)
}

// guardStream is the interceptor that does the same as guardedConn.NewStream.
func guardStream(
	ctx context.Context, desc *grpc.StreamDesc, conn *grpc.ClientConn, method string, open grpc.Streamer, opts ...grpc.CallOption,
) (grpc.ClientStream, error) {
	return open(ctx, desc, conn, guardMethod(method), opts...)
}

// guardMethod adds Revision6Prefix to a method such as /mqadmin.v1.BanService/AddBan if that method changes something.
func guardMethod(method string) string {
	name := strings.TrimPrefix(method, "/")
	found, _ := protoregistry.GlobalFiles.FindDescriptorByName(protoreflect.FullName(strings.ReplaceAll(name, "/", "."))) // an unknown method keeps its name
	if m, ok := found.(protoreflect.MethodDescriptor); ok && isChange(m.Input()) {
		return "/" + Revision6Prefix + name
	}
	return method
}

// isChange reports whether a request changes something. Each such request has a field for its dry run.
func isChange(request protoreflect.MessageDescriptor) bool {
	hasDryRun := request.Fields().ByName("dry_run") != nil || request.Fields().ByName("validate_only") != nil
	return hasDryRun && request.ParentFile().Package() == pb.File_mqadmin_v1_options_proto.Package()
}

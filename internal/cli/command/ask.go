package command

import (
	"context"

	"google.golang.org/grpc"
	"google.golang.org/protobuf/proto"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
)

// Ask makes one unary call of the admin API, limited by --timeout, and returns its response.
func Ask[C, Req any, Resp proto.Message](ctx context.Context, f *Factory, newClient func(grpc.ClientConnInterface) C,
	call func(C, context.Context, Req, ...grpc.CallOption) (Resp, error), req Req,
) (resp Resp, err error) {
	ctx, cancel := f.Context(ctx)
	defer cancel()
	conn, err := f.Conn(ctx)
	if err != nil {
		return resp, err
	}
	return call(newClient(conn), ctx, req)
}

// Do makes one call that changes something, and prints the message done and the changes.
func Do[C, Req any, Resp effectResponse](ctx context.Context, f *Factory, done string, newClient func(grpc.ClientConnInterface) C,
	call func(C, context.Context, Req, ...grpc.CallOption) (Resp, error), req Req,
) error {
	resp, err := Ask(ctx, f, newClient, call, req)
	return f.PrintEffect(done, resp.GetEffect(), err)
}

// effectResponse is a response that reports its changes as an Effect.
type effectResponse interface {
	proto.Message
	GetEffect() *pb.Effect
}

// Peek makes one call for shell completion, limited by CompletionContext. It returns a nil response on any error.
func Peek[C, Req any, Resp proto.Message](ctx context.Context, f *Factory, newClient func(grpc.ClientConnInterface) C,
	call func(C, context.Context, Req, ...grpc.CallOption) (Resp, error), req Req,
) Resp {
	ctx, cancel := f.CompletionContext(ctx)
	defer cancel()
	resp, _ := Ask(ctx, f, newClient, call, req)
	return resp
}

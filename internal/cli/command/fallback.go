package command

import (
	"context"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"
)

// CallOrEmulate makes one unary call. If the broker is too old to have that call, emulate computes the response from
// older calls, and --format api prints that response as if the broker had sent it.
func CallOrEmulate[C, Req any, Resp proto.Message](ctx context.Context, f *Factory, newClient func(grpc.ClientConnInterface) C,
	call func(C, context.Context, Req, ...grpc.CallOption) (Resp, error), req Req, emulate func(context.Context) (Resp, error),
) (resp Resp, err error) {
	conn, err := f.Conn(ctx)
	if err != nil {
		return resp, err
	}
	if resp, err = call(newClient(conn), ctx, req); status.Code(err) != codes.Unimplemented {
		return resp, err
	}
	if resp, err = emulate(Unrecorded(ctx)); err == nil && f.result != nil {
		f.result.setResponse(resp)
	}
	return resp, err
}

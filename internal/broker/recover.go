package broker

import (
	"context"
	"runtime/debug"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/mqadmin/mqadmin/internal/observe/logging"
)

// panicGuard lets a panic in a call of another node end only that call, and writes it to the crash log. A peer's request must never
// end the process.
type panicGuard struct{ log *logging.Logger }

func (g panicGuard) recoverUnary(ctx context.Context, req any, info *grpc.UnaryServerInfo, next grpc.UnaryHandler) (resp any, err error) {
	defer g.recoverPanic(info.FullMethod, &err)
	return next(ctx, req)
}

func (g panicGuard) recoverStream(srv any, s grpc.ServerStream, info *grpc.StreamServerInfo, next grpc.StreamHandler) (err error) {
	defer g.recoverPanic(info.FullMethod, &err)
	return next(srv, s)
}

// recoverPanic must be deferred. It turns a panic into an error.
func (g panicGuard) recoverPanic(method string, err *error) {
	if v := recover(); v != nil {
		g.log.Crash("call "+method, v, debug.Stack())
		*err = status.Error(codes.Internal, "internal error; see the crash log of the node that handled the request")
	}
}

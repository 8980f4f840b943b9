package clitest

import (
	"path"
	"reflect"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
)

// dispatch serves a call of a service that has no server of its own, with the func that is named after the method. The func of
// a unary call returns the response. That of a streaming call gets a function that sends responses.
func (a *API) dispatch(_ any, stream grpc.ServerStream) error {
	method, _ := grpc.MethodFromServerStream(stream)
	fn := reflect.ValueOf(a).Elem().FieldByName(path.Base(method) + "Func")
	if !fn.IsValid() || fn.IsNil() {
		return status.Errorf(codes.Unimplemented, "method %s not implemented", path.Base(method))
	}
	args := []reflect.Value{reflect.New(fn.Type().In(0).Elem())}
	if err := stream.RecvMsg(args[0].Interface()); err != nil {
		return err
	}
	isStreaming := fn.Type().NumIn() == 2
	if isStreaming {
		args = append(args, reflect.MakeFunc(fn.Type().In(1), func(resp []reflect.Value) []reflect.Value {
			_ = stream.SendMsg(resp[0].Interface()) // fails when the command has ended
			return nil
		}))
	}
	results := fn.Call(args)
	if err, _ := results[len(results)-1].Interface().(error); err != nil || isStreaming {
		return err
	}
	return stream.SendMsg(results[0].Interface())
}

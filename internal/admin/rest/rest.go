// Package rest serves the admin API as JSON over HTTP. Each call that has the option http in its .proto file
// gets an HTTP method and a path. Requests and responses are converted using their protobuf descriptors, so a
// new call needs no code here. A response stream becomes one JSON object, which contains one page of a list or
// the final result of an operation.
package rest

import (
	"context"
	_ "embed" // for the OpenAPI document
	"errors"
	"io"
	"net/http"
	"regexp"
	"strings"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/metadata"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/reflect/protoregistry"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
)

// Prefix begins the paths of all routes.
const Prefix = "/api/v3"

// NodeHeader names the node that must handle the call, if that is not the one that receives it.
const NodeHeader = "Mqadmin-Node"

// MaxBody is the maximum size of a request body in bytes, the same as over gRPC.
const MaxBody = 1 << 20

// MaxRows is how many rows a page can have.
const MaxRows = 10_000

// openAPI is written by make proto.
//
//go:embed openapi.json
var openAPI []byte

// Route is a call of the admin API.
type Route struct {
	// Method is GET, POST or DELETE. Path is relative to Prefix.
	Method, Path string
	// Fields of the request are in the path, as {field}.
	Fields []string
	Call   protoreflect.MethodDescriptor
}

var pathField = regexp.MustCompile(`\{(\w+)\}`)

// RouteOf returns the route of a call, if it has one.
func RouteOf(m protoreflect.MethodDescriptor) (Route, bool) {
	option, _ := proto.GetExtension(m.Options(), pb.E_Http).(string)
	method, path, ok := strings.Cut(option, " ")
	r := Route{Method: method, Path: path, Call: m}
	for _, field := range pathField.FindAllStringSubmatch(path, -1) {
		r.Fields = append(r.Fields, field[1])
	}
	return r, ok
}

// Routes returns the REST routes of all services.
func Routes() []Route {
	var out []Route
	protoregistry.GlobalFiles.RangeFilesByPackage("mqadmin.v1", func(fd protoreflect.FileDescriptor) bool {
		for i := range fd.Services().Len() {
			methods := fd.Services().Get(i).Methods()
			for j := range methods.Len() {
				if r, ok := RouteOf(methods.Get(j)); ok {
					out = append(out, r)
				}
			}
		}
		return true
	})
	return out
}

// Handlers returns the API by method and path. connect returns the admin API in the name of
// the sender of a request.
func Handlers(connect func(*http.Request) grpc.ClientConnInterface) (map[string]http.Handler, error) {
	out := map[string]http.Handler{
		"GET " + Prefix + "/openapi.json": http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
			w.Header().Set("Content-Type", "application/json")
			_, _ = w.Write(openAPI) // fails when the caller has left
		}),
	}
	for _, r := range Routes() {
		in, err := protoregistry.GlobalTypes.FindMessageByName(r.Call.Input().FullName())
		if err != nil {
			return nil, err
		}
		answer, err := protoregistry.GlobalTypes.FindMessageByName(r.Call.Output().FullName())
		if err != nil {
			return nil, err
		}
		out[r.Method+" "+Prefix+r.Path] = &endpoint{Route: r, in: in, out: answer, connect: connect}
	}
	return out, nil
}

// endpoint serves one call.
type endpoint struct {
	Route
	in, out protoreflect.MessageType
	connect func(*http.Request) grpc.ClientConnInterface
}

// ServeHTTP implements http.Handler.
func (e *endpoint) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	req := e.in.New().Interface()
	if err := e.read(w, r, req); err != nil {
		WriteError(w, err)
		return
	}
	control := http.NewResponseController(w) // an operation takes as long as it takes
	_ = control.SetReadDeadline(time.Time{}) // a recorder has none
	_ = control.SetWriteDeadline(time.Time{})
	ctx := r.Context()
	for _, node := range r.Header.Values(NodeHeader) {
		ctx = metadata.AppendToOutgoingContext(ctx, strings.ToLower(NodeHeader), node)
	}
	body := NewBody(w)
	out := newEncoder(body)
	var err error
	if e.Call.IsStreamingClient() {
		err = e.upload(ctx, w, r, req, out)
	} else {
		err = e.call(ctx, e.connect(r), req, out)
	}
	if err == nil {
		out.writeText("\n")
		err = out.flush()
	}
	if err != nil {
		body.Discard()
		WriteError(w, err)
		return
	}
	body.Send()
}

// call sends the request and writes the answer.
func (e *endpoint) call(ctx context.Context, conn grpc.ClientConnInterface, req proto.Message, out *encoder) error {
	method := "/" + string(e.Call.Parent().FullName()) + "/" + string(e.Call.Name())
	resp := e.out.New()
	if !e.Call.IsStreamingServer() {
		err := conn.Invoke(ctx, method, req, resp.Interface())
		if err == nil {
			out.writeMessage(resp)
		}
		return err
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	stream, err := conn.NewStream(ctx, &grpc.StreamDesc{ServerStreams: true}, method)
	if err != nil {
		return err
	}
	if err := errors.Join(stream.SendMsg(req), stream.CloseSend()); err != nil {
		return stream.RecvMsg(resp.Interface()) // it has the reason
	}
	return e.writeStream(stream, out)
}

// writeStream writes a stream of answers as one object. If their first field is a list, its rows are
// written as they come. The other fields are merged, so the last event of an operation is its result.
func (e *endpoint) writeStream(stream grpc.ClientStream, out *encoder) error {
	rows := e.Call.Output().Fields().Get(0)
	if out.writeText("{"); rows.IsList() {
		out.writeName(rows)
		out.writeText("[")
	}
	rest, hasRows := e.out.New(), false
	for out.err == nil {
		part := e.out.New()
		err := stream.RecvMsg(part.Interface())
		if errors.Is(err, io.EOF) {
			break
		}
		if err != nil {
			return err
		}
		if rows.IsList() {
			out.writeItems(rows, part.Get(rows).List(), hasRows)
			hasRows = hasRows || part.Has(rows)
			part.Clear(rows)
		}
		proto.Merge(rest.Interface(), part.Interface())
	}
	written := 0
	if rows.IsList() {
		out.writeText("]")
		written = 1
	}
	out.writeFields(rest, written)
	out.writeText("}")
	return out.err
}

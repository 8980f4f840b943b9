package rest

import (
	"context"
	"errors"
	"fmt"
	"io"
	"mime"
	"mime/multipart"
	"net/http"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
)

// uploadPart is the size of the parts in which files are passed on, in bytes.
const uploadPart = 256 << 10

// uploadTimeout limits the time in which the form of an upload must arrive.
const uploadTimeout = 5 * time.Minute

// IsForm reports whether the body of a request is a form with files. For an upload such a body may exceed MaxBody,
// because the admin API checks the role before it reads the files, and has its own limit.
func IsForm(r *http.Request) bool {
	kind, _, _ := mime.ParseMediaType(r.Header.Get("Content-Type"))
	return kind == "multipart/form-data"
}

// hasFiles reports whether a request sends the files of an upload as a form. The form has a part for each bytes field
// of the request, and the other fields are in the query.
func (e *endpoint) hasFiles(r *http.Request) bool { return e.Call.IsStreamingClient() && IsForm(r) }

// upload makes a call with a stream of requests: first req, then the files of the form, if there is one.
func (e *endpoint) upload(ctx context.Context, w http.ResponseWriter, r *http.Request, req proto.Message, out *encoder) error {
	if e.hasFiles(r) {
		_ = http.NewResponseController(w).SetReadDeadline(time.Now().Add(uploadTimeout)) // a recorder has no deadlines
	}
	ctx, cancel := context.WithCancel(ctx) // the server must not mistake a broken upload for a complete one
	defer cancel()
	stream, err := e.connect(r).NewStream(ctx, &grpc.StreamDesc{ClientStreams: true}, "/"+string(e.Call.Parent().FullName())+"/"+string(e.Call.Name()))
	if err != nil {
		return err
	}
	if err = stream.SendMsg(req); err == nil && e.hasFiles(r) {
		err = e.sendFiles(stream, r)
	}
	if err == nil {
		err = stream.CloseSend()
	}
	if err != nil && !errors.Is(err, io.EOF) { // after EOF the server has ended the call, and RecvMsg returns the reason
		return err
	}
	resp := e.out.New()
	if err := stream.RecvMsg(resp.Interface()); err != nil {
		return err
	}
	out.writeMessage(resp)
	return nil
}

func (e *endpoint) sendFiles(stream grpc.ClientStream, r *http.Request) error {
	form, err := r.MultipartReader()
	if err != nil {
		return invalidForm(err)
	}
	seen := map[string]bool{}
	for {
		file, err := form.NextPart()
		if err == io.EOF { //nolint:errorlint // a wrapped EOF stands for a truncated form
			return nil
		}
		if err != nil {
			return invalidForm(err)
		}
		name := file.FormName()
		fd := e.Call.Input().Fields().ByName(protoreflect.Name(name))
		switch {
		case fd == nil || fd.Kind() != protoreflect.BytesKind:
			return &badRequest{fmt.Sprintf("this call has no file named %q; put options in the query string", name)}
		case seen[name]:
			return &badRequest{fmt.Sprintf("the file %q is given more than once", name)}
		}
		seen[name] = true
		if err := e.sendFile(stream, fd, file); err != nil {
			return err
		}
	}
}

func (e *endpoint) sendFile(stream grpc.ClientStream, fd protoreflect.FieldDescriptor, file *multipart.Part) error {
	for {
		data, err := io.ReadAll(io.LimitReader(file, uploadPart))
		if err != nil {
			return invalidForm(err)
		}
		if len(data) == 0 {
			return nil
		}
		part := e.in.New()
		part.Set(fd, protoreflect.ValueOfBytes(data))
		if err := stream.SendMsg(part.Interface()); err != nil {
			return err
		}
	}
}

func invalidForm(err error) error { return &badRequest{"reading the form: " + err.Error()} }

package command

import (
	"context"

	"google.golang.org/grpc"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
)

// recordingConn passes the responses of the admin API to the result of --format api.
type recordingConn struct {
	grpc.ClientConnInterface
	result *apiResult
}

type unrecordedKey struct{}

// Unrecorded returns a context for a secondary call, whose response --format api must not print.
func Unrecorded(ctx context.Context) context.Context {
	return context.WithValue(ctx, unrecordedKey{}, true)
}

// Invoke implements grpc.ClientConnInterface. It keeps the response itself and not a copy,
// so the items that a command filters out of it are not printed.
func (c recordingConn) Invoke(ctx context.Context, method string, args, reply any, opts ...grpc.CallOption) error {
	err := c.ClientConnInterface.Invoke(ctx, method, args, reply, opts...)
	if m, ok := reply.(proto.Message); ok && err == nil && ctx.Value(unrecordedKey{}) == nil {
		c.result.setResponse(m)
	}
	return err
}

// NewStream implements grpc.ClientConnInterface.
func (c recordingConn) NewStream(ctx context.Context, desc *grpc.StreamDesc, method string, opts ...grpc.CallOption) (grpc.ClientStream, error) {
	stream, err := c.ClientConnInterface.NewStream(ctx, desc, method, opts...)
	if err != nil || ctx.Value(unrecordedKey{}) != nil {
		return stream, err
	}
	return &recordingStream{ClientStream: stream, result: c.result, isNextPage: ctx.Value(reopenedKey{}) != nil}, nil
}

// recordingStream merges the messages of a stream into one response, as the REST API does:
// rows are appended, and the result of an operation replaces its progress.
type recordingStream struct {
	grpc.ClientStream
	result     *apiResult
	merged     proto.Message
	isNextPage bool
}

// SendMsg implements grpc.ClientStream.
func (s *recordingStream) SendMsg(m any) error {
	if req, ok := m.(interface{ GetPageToken() string }); ok {
		s.isNextPage = req.GetPageToken() != ""
	}
	return s.ClientStream.SendMsg(m)
}

// RecvMsg implements grpc.ClientStream.
func (s *recordingStream) RecvMsg(m any) error {
	err := s.ClientStream.RecvMsg(m)
	part, ok := m.(proto.Message)
	switch {
	case err != nil || !ok:
		return err
	case s.result.isStreaming:
		return s.result.print(Message{part})
	case s.merged == nil:
		s.merged = part.ProtoReflect().New().Interface()
		if s.isNextPage {
			s.result.addPage(s.merged)
		} else {
			s.result.setResponse(s.merged)
		}
	}
	proto.Merge(s.merged, part)
	return nil
}

// joinPages returns the pages of a list as if the broker had sent all their rows at once.
func joinPages(pages []proto.Message) proto.Message {
	if len(pages) == 1 {
		return pages[0]
	}
	all := pages[0].ProtoReflect().New()
	for _, page := range pages {
		proto.Merge(all.Interface(), page)
	}
	field := all.Descriptor().Fields().ByName("summary")
	if field == nil {
		return all.Interface()
	}
	first := pages[0].ProtoReflect().Get(field).Message()
	summary := proto.Clone(pages[len(pages)-1].ProtoReflect().Get(field).Message().Interface()).ProtoReflect()
	for _, name := range []protoreflect.Name{"before", "expired"} { // only the first page counts these for the whole list
		if fd := summary.Descriptor().Fields().ByName(name); fd != nil {
			summary.Set(fd, first.Get(fd))
		}
	}
	for _, name := range []protoreflect.Name{"shown", "skipped"} {
		if fd := summary.Descriptor().Fields().ByName(name); fd != nil {
			var sum uint64
			for _, page := range pages {
				sum += page.ProtoReflect().Get(field).Message().Get(fd).Uint()
			}
			summary.Set(fd, protoreflect.ValueOfUint64(sum))
		}
	}
	if fd := all.Descriptor().Fields().ByName("failures"); fd != nil { // each page names them again
		all.Clear(fd)
		if last := pages[len(pages)-1].ProtoReflect(); last.Has(fd) {
			all.Set(fd, last.Get(fd))
		}
	}
	all.Set(field, protoreflect.ValueOfMessage(summary))
	return all.Interface()
}

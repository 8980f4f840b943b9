package admin

import (
	"context"
	"errors"
	"fmt"
	"io"

	"google.golang.org/grpc"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/cluster/apierror"
)

// An upload is a call with a stream of requests, whose bytes fields are the parts of files. Files are sent this way
// because gRPC reads a single request before the role of the caller is checked, so single requests must be small.

// receiveUpload reads all requests of an upload into whole. It joins the files, and takes the other fields from the
// first request, which is the one that the audit log shows. The caller releases memory when it has processed the files.
func (s *Server) receiveUpload(stream grpc.ServerStream, whole proto.Message, memory *uploadMemory) error {
	out, size := whole.ProtoReflect(), 0
	for isFirst := true; ; isFirst = false {
		part := out.New()
		switch err := stream.RecvMsg(part.Interface()); {
		case errors.Is(err, io.EOF):
			return stream.Context().Err() // a canceled upload may be incomplete
		case err != nil:
			return err
		}
		if size += proto.Size(part.Interface()); s.cfg.MaxUploadBytes > 0 && size > s.cfg.MaxUploadBytes {
			s.overLimit.Inc()
			return apierror.New(pb.ErrorReason_ERROR_REASON_LIMIT_REACHED,
				fmt.Sprintf("the upload exceeds the limit of %d bytes; split the file, or raise admin.max_upload_size", s.cfg.MaxUploadBytes),
				"setting", "admin.max_upload_size")
		}
		for fd, v := range part.Range {
			switch {
			case fd.Kind() == protoreflect.BytesKind:
				if err := memory.reservePart(v.Bytes()); err != nil {
					s.overLimit.Inc()
					return err
				}
				out.Set(fd, protoreflect.ValueOfBytes(append(out.Get(fd).Bytes(), v.Bytes()...)))
			case isFirst:
				out.Set(fd, v)
			case !v.Equal(out.Get(fd)): // to ignore a late dry_run would change the cluster
				return apierror.New(pb.ErrorReason_ERROR_REASON_INVALID_ARGUMENT, fmt.Sprintf("the field %s must be set in the first "+
					"message of the stream", fd.Name()))
			}
		}
	}
}

// forwardUpload passes an upload on to another node, and returns its response to the caller.
func (s *Server) forwardUpload(ctx context.Context, name, method string, input protoreflect.MessageType, ss grpc.ServerStream) error {
	conn, err := s.peerConn(ctx, name)
	if err != nil {
		return err
	}
	ctx, cancel := context.WithCancel(ctx) // the other node must not mistake a broken upload for a complete one
	defer cancel()
	stream, err := conn.NewStream(ctx, &grpc.StreamDesc{ClientStreams: true}, method)
	if err != nil {
		return err
	}
	for {
		part := input.New().Interface()
		if err := ss.RecvMsg(part); errors.Is(err, io.EOF) {
			break
		} else if err != nil {
			return err
		}
		if err := stream.SendMsg(part); errors.Is(err, io.EOF) {
			break // the other node has ended the call, and RecvMsg returns the reason
		} else if err != nil {
			return err
		}
	}
	resp, err := newResponse(method)
	if err != nil {
		return err
	}
	if err := stream.CloseSend(); err != nil {
		return err
	}
	if err := stream.RecvMsg(resp); err != nil {
		return err
	}
	return ss.SendMsg(resp)
}

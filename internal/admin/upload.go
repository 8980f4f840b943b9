package admin

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"

	"google.golang.org/grpc"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/base/budget"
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

// basicUploadMemory is the memory that an upload gets even above the budget, so that an operator can still change a
// node that is short of memory. It is enough for a few thousand entries.
const basicUploadMemory = 4 << 20

// uploadMemory reserves the memory for parsing and applying files while they arrive, so that files that do not fit are
// refused before they are parsed.
type uploadMemory struct {
	*budget.Reservation

	// estimate returns the memory that a part of a file needs.
	estimate func(part []byte) int64
	basic    int64 // the used part of basicUploadMemory
	received int
}

func (s *Server) newUploadMemory(estimate func(part []byte) int64) *uploadMemory {
	return &uploadMemory{Reservation: s.cfg.Budget.ReserveTemporary(), estimate: estimate}
}

// reservePart returns an error for the caller if the next part of a file does not fit.
func (m *uploadMemory) reservePart(part []byte) error {
	need := m.estimate(part)
	if m.basic+need <= basicUploadMemory {
		m.basic += need
	} else if isReserved := m.Grow(need); !isReserved {
		return apierror.New(pb.ErrorReason_ERROR_REASON_LIMIT_REACHED,
			fmt.Sprintf("the node has only enough free memory to process about %d bytes of this upload; raise memory_budget, "+
				"or split the file and send each part without --prune", m.received), "setting", "memory_budget")
	}
	m.received += len(part)
	return nil
}

// estimateManifest returns the bytes of memory that ApplyManifest needs at its peak for a part of a manifest. The
// syntax tree has a large node for each key and each value, however short they are.
func estimateManifest(part []byte) int64 {
	const perByte, perNode = 6, 200
	nodes := 0
	for _, b := range part {
		switch b {
		case '\n', ':', ',', '[', '{':
			nodes++
		}
	}
	return int64(perByte*len(part) + perNode*nodes)
}

// estimateImport returns the bytes of memory that ImportUsers needs at its peak for a part of a password or ACL file.
func estimateImport(part []byte) int64 {
	const perByte, perLine = 4, 400
	return int64(perByte*len(part) + perLine*bytes.Count(part, []byte("\n")))
}

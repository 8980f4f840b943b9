package admin

import (
	"bytes"
	"context"
	"fmt"
	"strconv"

	"google.golang.org/grpc/metadata"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/cluster/apierror"
	"github.com/mqadmin/mqadmin/internal/observe/metrics"
)

// previewKey has the number of bytes of each payload that the caller wants. Without it the caller gets
// whole payloads.
const previewKey = "mqadmin-preview"

// WithPreview returns a context for calls whose lists have only the first n bytes of each payload.
// Members of older versions send all of it.
func WithPreview(ctx context.Context, n int) context.Context {
	return metadata.AppendToOutgoingContext(ctx, previewKey, strconv.Itoa(n))
}

// payloadLimits bound the memory that the rows of one call take.
type payloadLimits struct {
	preview  int // payloads are cut to this size; 0 leaves them whole
	maxBytes int // of one row, or of all rows that are held at once; 0 is no limit
	exceeded *metrics.Counter
}

func (s *Server) payloadLimitsOf(ctx context.Context) payloadLimits {
	l := payloadLimits{exceeded: s.overLimit}
	l.preview, _ = strconv.Atoi(origin(ctx, previewKey)) // 0 unless it is a number
	if class(origin(ctx, classKey)) == viewers {
		l.maxBytes = s.cfg.MaxViewerBytes
	}
	return l
}

// limitPayload cuts the payload of a row for a preview, and refuses one that is too large.
func (l payloadLimits) limitPayload(row proto.Message) error {
	r, ok := row.(interface{ GetPayload() []byte })
	if !ok {
		return nil
	}
	if p := r.GetPayload(); l.preview > 0 && len(p) > l.preview {
		m := row.ProtoReflect()
		m.Set(m.Descriptor().Fields().ByName("payload"), protoreflect.ValueOfBytes(bytes.Clone(p[:l.preview]))) // a copy lets the rest be freed
	}
	if l.maxBytes > 0 && len(r.GetPayload()) > l.maxBytes {
		return l.refuse("one payload", "leave out the field payload")
	}
	return nil
}

// refuse counts and returns the error for rows that exceed maxBytes.
func (l payloadLimits) refuse(subject, remedy string) error {
	l.exceeded.Inc()
	return apierror.New(pb.ErrorReason_ERROR_REASON_LIMIT_REACHED,
		fmt.Sprintf("the size of %s exceeds the limit of %d bytes for viewers (admin.max_viewer_bytes); %s", subject, l.maxBytes, remedy),
		"setting", "admin.max_viewer_bytes")
}

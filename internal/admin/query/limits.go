package query

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"math"
	"slices"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/cluster/apierror"
	"github.com/mqadmin/mqadmin/internal/observe/metrics"
	"github.com/mqadmin/mqadmin/internal/storage/msgstore"
)

// Limits bound the resources of one call.
type Limits struct {
	// MaxRegexpSize bounds the regular expressions of the request; see regexpBudget.
	MaxRegexpSize int
	// Preview is the size to which payloads are truncated; 0 leaves them whole.
	Preview int
	// MaxBytes bounds one payload in the response, and all rows that are in memory at once; 0 is no limit.
	MaxBytes int
	// MaxMessage bounds a message that is read from disk; 0 is no limit.
	MaxMessage int
	// Garbage bounds the growth of the heap; nil is no limit.
	Garbage *GarbageLimiter
	// Exceeded counts the calls that are refused because of these limits.
	Exceeded *metrics.Counter
}

// Refuse counts and returns the error for data that exceeds MaxBytes.
func (l Limits) Refuse(subject, remedy string) error {
	return l.refuse(subject, l.MaxBytes, "admin.max_viewer_bytes", remedy)
}

func (l Limits) refuse(subject string, limit int, setting, remedy string) error {
	l.Exceeded.Inc()
	return apierror.New(pb.ErrorReason_ERROR_REASON_LIMIT_REACHED,
		fmt.Sprintf("the size of %s exceeds the limit of %d bytes for viewers (%s); %s", subject, limit, setting, remedy), "setting", setting)
}

// limitPayload truncates the payload of a row for a preview, and refuses a payload that is too large.
func (l Limits) limitPayload(row proto.Message) error {
	r, ok := row.(interface{ GetPayload() []byte })
	if !ok {
		return nil
	}
	if p := r.GetPayload(); l.Preview > 0 && len(p) > l.Preview {
		m := row.ProtoReflect()
		m.Set(m.Descriptor().Fields().ByName("payload"), protoreflect.ValueOfBytes(bytes.Clone(p[:l.Preview]))) // a copy lets the rest be freed
	}
	if l.MaxBytes > 0 && len(r.GetPayload()) > l.MaxBytes {
		return l.Refuse("one payload", "omit the field payload")
	}
	return nil
}

// readCost is the memory that reading a stored message takes, as a multiple of its size: the compressed
// block, the decompressed block, and the copy of the payload.
const readCost = 3

// rowCost is roughly the garbage that evaluating one row produces, in bytes.
const rowCost = 256

// inspection returns how stored messages are read, so that no more of a payload is copied than the query needs.
func (q *query) inspection(ctx context.Context) msgstore.Inspection {
	how := msgstore.Inspection{
		MaxPayload: math.MaxInt, MaxMessage: q.MaxMessage,
		BeforeRead: func(size int) error { return q.Garbage.Add(ctx, readCost*size) },
	}
	switch {
	case !slices.Contains(q.filled, "payload"):
		how.MaxPayload = 0
	case q.filtersOrSortsBy("payload"), slices.ContainsFunc(q.detail, func(f filter) bool { return f.fd.Name() == "payload" }):
	case q.Preview > 0:
		how.MaxPayload = q.Preview
	case q.MaxBytes > 0:
		how.MaxPayload = q.MaxBytes + 1 // enough for limitPayload to refuse it
	}
	return how
}

// explainReadError turns the error for a stored message above MaxMessage into a refusal.
func (l Limits) explainReadError(err error) error {
	if errors.Is(err, msgstore.ErrMessageTooLarge) {
		return l.refuse("a queued message", l.MaxMessage, "admin.max_viewer_message_size", "use the role operator, or raise the limit")
	}
	return err
}

// A batch is sent when it has batchRows rows or batchBytes bytes. One row may have many megabytes.
const (
	batchRows  = 64
	batchBytes = 1 << 20
)

// batches sends several rows in one response. The caller sends the remaining rows with the summary.
type batches[R proto.Message] struct {
	send func([]R) error
	rows []R
	size int // of rows, in bytes
}

func (b *batches[R]) add(row proto.Message) error {
	b.rows = append(b.rows, row.(R)) //nolint:forcetypeassert // a list has rows of one type
	if b.size += proto.Size(row); len(b.rows) < batchRows && b.size < batchBytes {
		return nil
	}
	err := b.send(b.rows)
	b.rows, b.size = nil, 0
	return err
}

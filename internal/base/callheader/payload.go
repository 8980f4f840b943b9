package callheader

import (
	"context"
	"strconv"

	"google.golang.org/grpc/metadata"
)

// Preview asks for only the beginning of each payload, and has the number of bytes. A node that does not know it sends whole payloads.
const Preview = "mqadmin-preview"

// WithPreview returns a context for calls that need only the first n bytes of each payload in a list, and of each text in an event.
func WithPreview(ctx context.Context, n int) context.Context {
	return metadata.AppendToOutgoingContext(ctx, Preview, strconv.Itoa(n))
}

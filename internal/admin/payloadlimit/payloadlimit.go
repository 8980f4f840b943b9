// Package payloadlimit lets a caller of the admin API ask for only the beginning of each payload. A node that does not know the request sends
// whole payloads.
package payloadlimit

import (
	"context"
	"strconv"

	"google.golang.org/grpc/metadata"
)

// Key is the metadata key that has the number of bytes.
const Key = "mqadmin-preview"

// With returns a context for calls that need only the first n bytes of each payload in a list, and of each text in an event.
func With(ctx context.Context, n int) context.Context {
	return metadata.AppendToOutgoingContext(ctx, Key, strconv.Itoa(n))
}

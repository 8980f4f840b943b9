package simulation

import (
	"bytes"
	"slices"

	"github.com/mqadmin/mqadmin/internal/mqtt/message"
)

// A broker shares a large payload between queues, and leaves it out of frames and pages. With Options.PadsPayloads, the payloads of a
// workload take those ways, and histories still show their short names.

// FramePrefix begins the names of payloads that are always padded, to a megabyte.
const FramePrefix = "frame "

// pad repeats a name behind a NUL until the payload is large.
func pad(name []byte) []byte {
	if len(name) == 0 {
		return name
	}
	size := 2 * message.LargeSize
	if bytes.HasPrefix(name, []byte(FramePrefix)) {
		size = 1 << 20
	}
	return slices.Concat(name, []byte{0}, bytes.Repeat(name, 1+size/len(name)))
}

// Unpad reverses pad. It returns any other payload unchanged, so that the checker reports one that was damaged.
func Unpad(payload []byte) []byte {
	if name, _, isPadded := bytes.Cut(payload, []byte{0}); isPadded && bytes.Equal(pad(name), payload) {
		return name
	}
	return payload
}

package mqtttest

import (
	"errors"
	"io"
	"net"
	"slices"
	"testing"

	"github.com/mqadmin/mqadmin/internal/mqtt/packet"
)

// The conformance tests rely on these errors to notice a broker that sends invalid bytes.
func TestReceiveReportsHowTheStreamEnds(t *testing.T) {
	for end, want := range map[string]error{"": io.EOF, "\x40\x02\x00": ErrPartial, "\x00\x00": ErrMalformed} {
		for _, writeSize := range []int{1, 100} {
			near, far := net.Pipe()
			stream := Encode(packet.V5, &packet.Publish{Topic: "t", Payload: []byte("one")}, &packet.Publish{Topic: "t", Payload: []byte("two")})
			go func() {
				defer far.Close()
				for part := range slices.Chunk(append(stream, end...), writeSize) {
					far.Write(part)
				}
			}()
			c := New(near, packet.V5)
			one, err1 := Expect[*packet.Publish](c)
			two, err2 := Expect[*packet.Publish](c)
			if err := errors.Join(err1, err2); err != nil || string(one.Payload) != "one" || string(two.Payload) != "two" {
				t.Errorf("writes of %d bytes: %+v, %+v, %v", writeSize, one, two, err)
			}
			if _, err := c.Receive(); !errors.Is(err, want) {
				t.Errorf("the end %q: got %v, want %v", end, err, want)
			}
			c.Close()
		}
	}
}

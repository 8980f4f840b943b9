package packet

import (
	"runtime"
	"testing"
	"weak"
)

// A connection that has sent one large message must not keep that much memory while it is idle.
func TestDecoderDoesNotKeepItsInput(t *testing.T) {
	d, b := Decoder{Version: V5, Reuse: true}, Append(nil, V5, &Publish{Topic: "t", Payload: make([]byte, 1<<20)})
	input := weak.Make(&b[0])
	_, n, err := d.Decode(b)
	if p, _, _ := d.Decode(b[n:]); err != nil || p != nil {
		t.Fatalf("got a second packet %v, or the error %v", p, err)
	}
	if runtime.GC(); input.Value() != nil {
		t.Error("the decoder still refers to its input")
	}
	runtime.KeepAlive(&d)
}

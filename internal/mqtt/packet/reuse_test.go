package packet

import (
	"runtime"
	"slices"
	"testing"
	"weak"

	"github.com/google/go-cmp/cmp"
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

// A repeated topic takes a shorter way through the decoder, which must accept and refuse the same bytes.
func TestRepeatedTopicIsDecodedLikeANewOne(t *testing.T) {
	for _, version := range []byte{V31, V311, V5} {
		for _, p := range []*Publish{{}, {QoS: 1, PacketID: 1, Payload: []byte{0}}, {QoS: 2, PacketID: 256, Payload: make([]byte, 130)}} {
			p.Topic = "a/b"
			valid := Append(nil, version, p)
			for length := range len(valid) + 1 {
				compareDecoders(t, version, 0, valid, valid[:length])
				compareDecoders(t, version, uint32(length), valid, valid)
			}
			for at := range min(len(valid), 12) {
				for value := range 256 {
					changed := append(slices.Clone(valid), 0, 0)
					changed[at] = byte(value)
					compareDecoders(t, version, 0, valid, changed)
				}
			}
		}
	}
}

// compareDecoders decodes b with a new Decoder, and with one that has decoded first.
func compareDecoders(t *testing.T, version byte, maxSize uint32, first, b []byte) {
	t.Helper()
	used, fresh := Decoder{Version: version, Reuse: true}, Decoder{Version: version, MaxSize: maxSize}
	if _, _, err := used.Decode(first); err != nil {
		t.Fatal(err)
	}
	used.MaxSize = maxSize
	got, gotSize, gotErr := used.Decode(b)
	want, wantSize, wantErr := fresh.Decode(b)
	if gotSize != wantSize || (gotErr == nil) != (wantErr == nil) || !cmp.Equal(got, want) {
		t.Fatalf("version %d, % x: got %+v, %d, %v; want %+v, %d, %v", version, b, got, gotSize, gotErr, want, wantSize, wantErr)
	}
}

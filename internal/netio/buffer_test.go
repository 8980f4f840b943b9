package netio

import (
	"bytes"
	"testing"

	"pgregory.net/rapid"
)

func TestReadBufferKeepsItsBytesAndStaysSmall(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		var r Reader
		var want []byte
		var next byte
		t.Repeat(map[string]func(*rapid.T){
			"read": func(t *rapid.T) {
				r.ensureRoom(true)
				room := len(r.buf) - r.w
				if len(want) > 2*largeBuffer {
					t.Skip("large enough")
				}
				next++
				data := bytes.Repeat([]byte{next}, min(room, rapid.SampledFrom([]int{1, 1400, 20_000, largeBuffer}).Draw(t, "size")))
				if len(data) == 0 {
					t.Fatal("no room")
				}
				r.w += copy(r.buf[r.w:], data)
				want = append(want, data...)
			},
			"handle": func(t *rapid.T) {
				n := rapid.IntRange(0, len(want)).Draw(t, "handled")
				r.r, want = r.r+n, want[n:]
				r.releaseHandled()
			},
			"wait": func(t *rapid.T) {
				if r.shrink(); len(r.buf) == largeBuffer && len(want) < largeBuffer/4 {
					t.Fatalf("%d bytes wait in a large buffer", len(want))
				}
			},
			"": func(t *rapid.T) {
				if !bytes.Equal(r.buf[r.r:r.w], want) {
					t.Fatal("the bytes have changed")
				}
			},
		})
	})
}

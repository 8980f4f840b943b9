package peer

import (
	"bytes"
	"encoding/hex"
	"errors"
	"math/rand/v2"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"
	"pgregory.net/rapid"

	"github.com/mqadmin/mqadmin/internal/base/fields"
	"github.com/mqadmin/mqadmin/internal/netio"
)

// checkRoundTrip passes the headers through both ends of one connection.
func checkRoundTrip(t interface{ Fatalf(string, ...any) }, headers [][]byte) {
	var c compressor
	var d decompressor
	for i, header := range headers {
		steps := c.appendSteps(nil, header)
		if len(steps) > boundCompressed(len(header)) {
			t.Fatalf("header %d grew from %d to %d bytes", i, len(header), len(steps))
		}
		if got, err := d.expand(steps, len(header)); err != nil || !bytes.Equal(got, header) {
			t.Fatalf("header %d: got %x, %v, want %x", i, got, err, header)
		}
		d.release()
	}
}

// The headers consist of a few pieces, so they have matches at all distances. Many runs overflow history.end.
func TestCompressionRoundTrip(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		pieces := rapid.SliceOfN(rapid.SliceOfN(rapid.Byte(), 1, 200), 1, 50).Draw(t, "pieces")
		pieces = append(pieces, make([]byte, rapid.IntRange(1, 2*historySize).Draw(t, "zeros")))
		rng := rand.New(rand.NewPCG(rapid.Uint64().Draw(t, "seed"), 0))
		headers := make([][]byte, 300)
		for i := range headers {
			for range 1 + rng.IntN(8) {
				headers[i] = append(headers[i], pieces[rng.IntN(len(pieces))]...)
			}
			headers[i][rng.IntN(len(headers[i]))]++
		}
		checkRoundTrip(t, headers)
	})
}

func FuzzCompression(f *testing.F) {
	f.Add(new(compressor).appendSteps(nil, []byte("abcdefabcdef")))
	f.Add(bytes.Repeat([]byte{0xff, 0xf0, 0x3f}, 100))
	f.Add(slices.Concat(makeNotes(10)...))
	f.Fuzz(func(t *testing.T, b []byte) {
		const limit = 1000
		if got, err := new(decompressor).expand(b, limit); err == nil && (len(got) == 0 || len(got) > limit) {
			t.Errorf("the result has %d bytes", len(got))
		}
		if len(b) > 0 {
			checkRoundTrip(t, [][]byte{b, b[len(b)/2:], b})
		}
	})
}

func TestFormatOfCompressedFrames(t *testing.T) {
	var c compressor
	var b []byte
	for _, header := range []string{"abcdef", "xabcdey"} {
		e := (&Envelope{Header: []byte(header), MayCompress: true}).toQueued()
		e.seq = 5
		b = e.appendTo(b, &c)
	}
	const want = "0000000b0905" + "000180616263646566" + "0000000a0905" + "00704578" + "00004079"
	if got := hex.EncodeToString(b); got != want {
		t.Errorf("\n got %s\nwant %s", got, want)
	}
}

func TestMalformedStepsAreRefused(t *testing.T) {
	for name, steps := range map[string][]byte{
		"no steps":                   {},
		"an empty result":            {0, 0, 0},
		"a truncated step":           {0, 0, 0x40, 'a', 0},
		"missing literal bytes":      {0, 0, 0x80, 'a'},
		"a match beyond the history": {0, 0x10, 0x42, 'a'},
		"a result above the limit":   {0xff, 0xf0, 0x3f, 0xff, 0xf0, 0x3f},
	} {
		if _, err := new(decompressor).expand(steps, 100); !errors.Is(err, ErrProtocol) {
			t.Errorf("%s: got %v", name, err)
		}
	}
}

// makeNotes returns headers like those of a by_topic group under light load. Each has a status, the group, and a request or a grant for
// a new topic.
func makeNotes(n int) (headers [][]byte) {
	rng := rand.New(rand.NewPCG(1, 1))
	const epoch = 1_800_000_000_000_000
	run, now := rng.Uint64()>>8, uint64(epoch+60_000_000)
	ids := make([]uint64, 24)
	for i := range ids {
		ids[i] = rng.Uint64()
	}
	for i := range uint64(n) {
		now += rng.Uint64N(10_000)
		b := fields.AppendStrings(fields.AppendNumbers(nil, 7, run, epoch, now, now+1, 0, 8), "", "work", "jobs/#", "")
		if member := rng.IntN(len(ids)); i%2 == 0 {
			b = fields.AppendNumbers(b, 9, rng.Uint64(), run+i, now-50, now-50, ids[member], ^ids[member/2], now-rng.Uint64N(10_000))
		} else {
			b = fields.AppendNumbers(b, 10, rng.Uint64(), run/2+i, now-rng.Uint64N(10_000))
		}
		headers = append(headers, b)
	}
	return headers
}

// sendNotes sends the headers in one batch, and expects them in the inbox. It returns the bytes that the port has sent.
func sendNotes(t *testing.T, from *Port, in *inbox, headers [][]byte, mayCompress func(i int) bool) int64 {
	t.Helper()
	before := counted(from, "cluster_bytes_sent")
	var round netio.Round
	var want []Frame
	for i, header := range headers {
		if err := from.SendEnvelope(2, Envelope{Header: header, MayCompress: mayCompress(i), Waker: round.Waker()}, ReplyFunc(nil)); err != nil {
			t.Fatal(err)
		}
		want = append(want, &Envelope{Header: header})
	}
	round.Flush()
	synctest.Wait()
	in.mu.Lock()
	defer in.mu.Unlock()
	if d := cmp.Diff(want, in.frames); d != "" {
		t.Error(d)
	}
	in.frames = nil
	return counted(from, "cluster_bytes_sent") - before
}

func always(int) bool { return true }

func TestCompressionSavesMoreThanHalfOfTheNotes(t *testing.T) {
	bubble(t, func(t *testing.T) {
		one, in := pair(t, newFabric(), nil)
		headers := makeNotes(2000)
		plain, compressed := sendNotes(t, one, in, headers, func(int) bool { return false }), sendNotes(t, one, in, headers, always)
		t.Logf("%d bytes instead of %d", compressed, plain)
		if compressed > plain*45/100 {
			t.Errorf("the notes took %d bytes with compression, and %d without", compressed, plain)
		}
	})
}

func TestEachConnectionHasItsOwnHistory(t *testing.T) {
	bubble(t, func(t *testing.T) {
		f := newFabric()
		one, in := pair(t, f, nil)
		headers := makeNotes(20)
		sendNotes(t, one, in, headers, func(i int) bool { return i%3 != 0 })

		f.freeze() // only the history of the sender gets the next header
		out := newOutcomes()
		send(one, 2, &Envelope{Header: headers[0], MayCompress: true}, out.of("lost"))
		synctest.Wait()
		f.cut(false)
		pass(3 * time.Second)
		if got := out.get("lost"); got != ErrUnknownOutcome.Error() {
			t.Errorf("the outcome of the lost frame is %q", got)
		}
		sendNotes(t, one, in, headers, always)
	})
}

// The limit applies to the expanded header, although the frame itself is small enough.
func TestOversizedHeaderEndsTheConnection(t *testing.T) {
	bubble(t, func(t *testing.T) {
		f, in, out := newFabric(), newInbox(), newOutcomes()
		one := startPort(t, f, 1, func(c *testConfig) { c.Receiver = newInbox() })
		two := startPort(t, f, 2, func(c *testConfig) { c.Receiver, c.MaxFrame = in, 1000 })
		one.SetMembers([]Member{member(1), member(2)})
		two.SetMembers([]Member{member(1), member(2)})
		pass(time.Second)
		send(one, 2, &Envelope{Header: bytes.Repeat(makeNotes(1)[0], 20), MayCompress: true}, out.of("large"))
		pass(3 * time.Second)
		if got := out.get("large"); got != ErrUnknownOutcome.Error() {
			t.Errorf("the outcome is %q", got)
		}
		sendNotes(t, one, in, makeNotes(3), always)
	})
}

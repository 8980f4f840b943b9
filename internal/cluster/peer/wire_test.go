package peer

import (
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"io"
	"net"
	"os"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"

	"github.com/mqadmin/mqadmin/internal/base/fields"
	"github.com/mqadmin/mqadmin/internal/base/wake"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/observe/metrics"
)

// bytesConn is a connection that delivers some bytes and ends.
type bytesConn struct {
	net.Conn
	io.Reader
}

func (b bytesConn) Read(p []byte) (int, error)      { return b.Reader.Read(p) }
func (b bytesConn) SetReadDeadline(time.Time) error { return nil }

// appendFrame appends a frame as a link writes it.
func appendFrame(b []byte, seq uint64, f Frame) []byte {
	e := f.toQueued()
	e.seq = seq
	return e.appendTo(b, new(compressor))
}

// decodeFrame decodes the fields behind the sequence.
func decodeFrame(typ byte, b []byte) (Frame, error) {
	return (&frameDecoder{payloads: new(knownPayloads)}).decode(typ, b)
}

func reader(b []byte, limit int) *frameReader {
	return newFrameReader(bytesConn{Reader: bytes.NewReader(b)}, limit, time.Second, &metrics.Counter{})
}

func TestFrameRoundTrip(t *testing.T) {
	d := direct("a/b")
	p := publish("a/c", 2)
	p.Message.Payload = make([]byte, 3*frameBufferSize) // larger than the buffer
	b := appendFrame(nil, 5, d)
	b = appendFrame(b, 1<<40, p)
	b = appendNumbers(b, typeAck, 9)
	r := reader(b, 1<<20)
	for _, want := range []struct {
		typ byte
		n   uint64
		f   Frame
	}{{typeDirect, 5, d}, {typePublish, 1 << 40, p}, {typeAck, 9, nil}} {
		typ, b, err := r.next()
		if err != nil || typ != want.typ {
			t.Fatalf("type %d, %v", typ, err)
		}
		fs := fields.Reader{Rest: b}
		if n := fs.Number(); n != want.n {
			t.Errorf("number %d", n)
		}
		if want.f == nil {
			continue
		}
		f, err := decodeFrame(typ, fs.Rest)
		if d := cmp.Diff(want.f, f, cmpopts.IgnoreUnexported(message.Message{})); d != "" || err != nil {
			t.Errorf("%v %s", err, d)
		}
	}
	if _, _, err := r.next(); !errors.Is(err, io.EOF) {
		t.Errorf("at the end: %v", err)
	}
}

func TestFrameLimits(t *testing.T) {
	for _, n := range []uint32{0, 1001, 1<<32 - 1} {
		b := binary.BigEndian.AppendUint32(nil, n)
		if _, _, err := reader(append(b, make([]byte, 2000)...), 1000).next(); !errors.Is(err, ErrProtocol) {
			t.Errorf("frame of %d bytes: %v", n, err)
		}
	}
	for _, b := range [][]byte{{0}, {0, 0, 0, 9, 1, 2}} {
		if _, _, err := reader(b, 1000).next(); !errors.Is(err, io.ErrUnexpectedEOF) {
			t.Errorf("%v: %v", b, err)
		}
	}
}

func TestSizeIsAnUpperBound(t *testing.T) {
	m := &message.Message{
		Topic: "t", Mountpoint: "mp", Publisher: "p", Expires: 1 << 60, Payload: make([]byte, 300),
		Properties: &message.Properties{ContentType: "x", User: []message.UserProperty{{Name: "a", Value: "b"}}, CorrelationData: make([]byte, 200)},
	}
	f := direct("x")
	f.Message = m
	if got, bound := len(appendFrame(nil, 1<<63, f)), f.toQueued().size; got > bound {
		t.Errorf("direct of %d bytes, bound %d", got, bound)
	}
	p := &Publish{Applied: 1 << 63, Message: m, Addressed: true, Recipients: slices.Repeat([]Recipient{{"c", 1 << 63}}, 100)}
	if got, bound := len(appendFrame(nil, 1<<63, p)), p.toQueued().size; got > bound {
		t.Errorf("publish of %d bytes, bound %d", got, bound)
	}
}

// A malformed message is refused; the link and the other messages are unaffected.
func TestUnreadableFrame(t *testing.T) {
	bubble(t, func(t *testing.T) {
		one, in := pair(t, newFabric(), nil)
		out, bad := newOutcomes(), direct("bad")
		bad.QoS = 3
		send(one, 2, bad, out.of("bad"))
		send(one, 2, publish("good", 1), nil)
		pass(time.Second)
		if d := cmp.Diff([]string{"good"}, in.topics()); d != "" {
			t.Error(d)
		}
		if got := out.get("bad"); got != "error" {
			t.Errorf("outcome %q", got)
		}
	})
}

func FuzzFrames(f *testing.F) {
	d, p := direct("a/b"), publish("a/c", 2)
	f.Add(appendFrame(nil, 5, d))
	f.Add(appendFrame(nil, 5, p))
	f.Add(appendReferenceFrame(nil, 5, largeEnvelope(1)))
	f.Add(appendNumbers(nil, typeOutcome, 1, 2))
	f.Add(append(appendNumbers(nil, typePing, 1), 0xff, 0xff, 0xff, 0xff))
	f.Fuzz(func(t *testing.T, b []byte) {
		r := reader(b, 1<<16)
		for {
			typ, body, err := r.next()
			if err != nil {
				return
			}
			var n, v uint64
			decodeNumbers(body, &n, &v) //nolint:errcheck // must not panic
			fs := fields.Reader{Rest: body}
			fs.Number()
			if !slices.Contains([]byte{typePublish, typeAddressed, typeDirect, typeEnvelope, typeReference}, typ) {
				continue
			}
			if fr, err := decodeFrame(typ, fs.Rest); err == nil {
				sameFrame(t, fr, appendFrame(nil, 1, fr))
			}
		}
	})
}

// sameFrame decodes an encoded frame and compares it with the original.
func sameFrame(t *testing.T, want Frame, b []byte) {
	t.Helper()
	typ, body, err := reader(b, 1<<20).next()
	if err != nil {
		t.Fatal(err)
	}
	got, err := decodeFrame(typ, body[1:])
	if d := cmp.Diff(want, got, cmpopts.IgnoreUnexported(message.Message{})); d != "" || err != nil {
		t.Fatalf("%v %s", err, d)
	}
}

// BenchmarkLink sends frames of 200 bytes over TLS on loopback, 150 of them
// payload, and waits until all are acknowledged.
func BenchmarkLink(b *testing.B) {
	in := receiverFunc(func(_ Identity, _ Frame, done func(Code)) { done(CodeAccepted) })
	two, addr2 := tcpPort(b, 2, func(c *testConfig) { c.Receiver = in })
	one, addr1 := tcpPort(b, 1, func(c *testConfig) { c.Receiver = in })
	members := []Member{{1, "one", addr1}, {2, "two", addr2}}
	two.SetMembers(members)
	one.SetMembers(members)
	f := publish("buildings/17/floors/3/rooms/42/temperature/now", 1)
	f.Message.Payload = make([]byte, 150)
	credit := make(chan struct{}, 32<<10)
	done := func(_ Code, err error) {
		if err != nil {
			b.Error(err)
		}
		<-credit
	}
	ctx, cancel := context.WithTimeout(b.Context(), 10*time.Second)
	defer cancel()
	for !one.IsUp(2) && ctx.Err() == nil {
		time.Sleep(time.Millisecond)
	}
	b.ReportAllocs()
	b.ResetTimer()
	for range b.N {
		credit <- struct{}{}
		send(one, 2, f, done)
	}
	for range cap(credit) {
		credit <- struct{}{}
	}
	b.ReportMetric(float64(b.N)/b.Elapsed().Seconds(), "frames/s")
}

type receiverFunc func(Identity, Frame, func(Code))

func (fn receiverFunc) Receive(_ context.Context, from Identity, f Frame, done func(Code)) {
	fn(from, f, done)
}

func (fn receiverFunc) ReceiveEnvelopes(from Identity, list []ReceivedEnvelope, _ wake.Waker) {
	receiveEach(fn, from, list)
}

// Each kind of frame keeps its type and its fields.
func TestEveryKindOfFrame(t *testing.T) {
	addressed, nobody, again := publish("a", 1), publish("n", 1), direct("d")
	nobody.Addressed = true
	addressed.Addressed, addressed.Recipients = true, []Recipient{{"a", 1 << 62}, {"b", 0}}
	for _, f := range []Frame{
		publish("p", 0), addressed, nobody, again, publish("", 1), publish("", 0),
		&Envelope{Header: []byte{1, 2}}, &Envelope{Header: []byte{3}, Message: again.Message},
	} {
		sameFrame(t, f, appendFrame(nil, 1, f))
	}
}

// pausedConn belongs to a process that does not run for a while during its first read.
type pausedConn struct {
	net.Conn
	pause time.Duration
}

func (c *pausedConn) Read(b []byte) (int, error) {
	time.Sleep(c.pause)
	c.pause = 0
	return c.Conn.Read(b)
}

func TestOwnPauseIsNotSilence(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const pause = 3 * keepAlive
		near, far := net.Pipe()
		defer near.Close()
		time.AfterFunc(pause+pingInterval, func() { _, _ = far.Write(appendNumbers(nil, typePing, 0)) })
		frames := newFrameReader(&pausedConn{near, pause}, 100, keepAlive, &metrics.Counter{})
		if _, _, err := frames.next(); err != nil {
			t.Fatalf("the first ping after the pause: %v", err)
		}
		began := time.Now()
		if _, _, err := frames.next(); !errors.Is(err, os.ErrDeadlineExceeded) || time.Since(began) != keepAlive {
			t.Errorf("got %v after %v of silence, want a timeout after %v", err, time.Since(began), keepAlive)
		}
	})
}

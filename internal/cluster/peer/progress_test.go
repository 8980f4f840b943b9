package peer

import (
	"bytes"
	"context"
	"errors"
	"io"
	"net"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/health/grpc_health_v1"
	grpcstatus "google.golang.org/grpc/status"
)

const (
	lineRate     = 10_000 // bytes per second
	requestBytes = 400_000
	requestTime  = requestBytes / lineRate * time.Second
)

// slowLine takes each write at once, like a socket with a large buffer, and passes it on at lineRate.
type slowLine struct {
	net.Conn
	buffer chan []byte
}

func (l slowLine) Write(b []byte) (int, error) {
	for packet := range slices.Chunk(bytes.Clone(b), 1000) {
		l.buffer <- packet
	}
	return len(b), nil
}

func (l slowLine) forward(ctx context.Context) {
	for {
		select {
		case packet := <-l.buffer:
			select {
			case <-time.After(time.Duration(len(packet)) * time.Second / lineRate):
				l.Conn.Write(packet)
			case <-ctx.Done():
			}
		case <-ctx.Done():
			return
		}
	}
}

// startSlowPair starts two members. The connections that the first one dials are slow in the direction of the second.
func startSlowPair(t *testing.T) (one, two *Port, in *inbox) {
	f, in := newFabric(), newInbox()
	two = startPort(t, f, 2, func(c *testConfig) { c.Receiver = in })
	one = startPort(t, f, 1, func(c *testConfig) {
		c.Receiver = newInbox()
		c.Dial = func(ctx context.Context, address string) (net.Conn, error) {
			raw, err := f.dial(ctx, address)
			if err != nil {
				return nil, err
			}
			line := slowLine{raw, make(chan []byte, 4096)}
			go line.forward(t.Context())
			return line, nil
		}
	})
	for _, p := range []*Port{two, one} {
		p.SetMembers([]Member{member(1), member(2)})
	}
	pass(3 * time.Second)
	return one, two, in
}

// The receiver reads the whole request, and never answers.
func TestDeadlineFollowsTheProgressOfARequest(t *testing.T) {
	const limit = 5 * time.Second
	for name, c := range map[string]struct {
		set  func(net.Conn, time.Time) error
		want time.Duration
	}{
		"SetDeadline":     {net.Conn.SetDeadline, requestTime + limit},
		"SetReadDeadline": {net.Conn.SetReadDeadline, limit},
	} {
		t.Run(name, func(t *testing.T) {
			bubble(t, func(t *testing.T) {
				one, two, _ := startSlowPair(t)
				go func() {
					if holder, err := two.ListenReplicas().Accept(); err == nil {
						io.Copy(io.Discard, holder)
					}
				}()
				primary, err := one.DialReplica(t.Context(), 2)
				if err != nil {
					t.Fatal(err)
				}
				began := time.Now()
				c.set(primary, began.Add(limit))
				primary.Write(make([]byte, requestBytes))
				_, err = primary.Read(make([]byte, 1))
				if took := time.Since(began); !errors.Is(err, os.ErrDeadlineExceeded) || took < c.want || took > c.want+time.Second {
					t.Errorf("got %v after %v, want a timeout after %v", err, took, c.want)
				}
			})
		})
	}
}

func TestLargeFrameKeepsASlowLinkUp(t *testing.T) {
	bubble(t, func(t *testing.T) {
		one, two, _ := startSlowPair(t)
		large, out := publish("large", 1), newOutcomes()
		large.Message.Payload = make([]byte, requestBytes)
		send(one, 2, large, out.of("large"))
		for end := time.Now().Add(requestTime + time.Second); time.Now().Before(end); pass(50 * time.Millisecond) {
			if !one.IsUp(2) || !two.IsHeard(1) {
				t.Fatalf("%v before the end: up %v, heard %v", time.Until(end), one.IsUp(2), two.IsHeard(1))
			}
		}
		if got := out.get("large"); got != CodeAccepted.String() {
			t.Errorf("outcome %q", got)
		}
	})
}

func TestLaterFrameDoesNotHideAMissingAcknowledgement(t *testing.T) {
	bubble(t, func(t *testing.T) {
		one, _, in := startSlowPair(t)
		in.mu.Lock()
		in.answer = func(Frame, func(Code)) {}
		in.mu.Unlock()
		large, out := publish("large", 1), newOutcomes()
		large.Message.Payload = make([]byte, requestBytes)
		began := time.Now()
		send(one, 2, publish("small", 1), out.of("small"))
		pass(time.Millisecond)
		send(one, 2, large, out.of("large"))
		for one.IsUp(2) && time.Since(began) < requestTime {
			pass(10 * time.Millisecond)
		}
		if took := time.Since(began); took > 2700*time.Millisecond {
			t.Errorf("declared down after %v, want link_ack_timeout", took)
		}
	})
}

func TestLargeCallOutlastsThePingOfGRPC(t *testing.T) {
	bubble(t, func(t *testing.T) {
		one, two, _ := startSlowPair(t)
		s := grpc.NewServer(ServerOptions()...)
		defer s.Stop()
		grpc_health_v1.RegisterHealthServer(s, grpc_health_v1.UnimplementedHealthServer{})
		go s.Serve(two.GRPC())
		c, err := one.Conn(t.Context(), 2)
		if err != nil {
			t.Fatal(err)
		}
		_, err = grpc_health_v1.NewHealthClient(c).Check(t.Context(), &grpc_health_v1.HealthCheckRequest{Service: strings.Repeat("s", requestBytes)})
		if grpcstatus.Code(err) != codes.Unimplemented {
			t.Errorf("got %v, want the answer of the server", err)
		}
		if one.CountCallReports() == 0 {
			t.Error("the server has reported no progress")
		}
	})
}

func TestFrameCursorFindsTheEndsOfFrames(t *testing.T) {
	var stream []byte
	var ends []int
	for _, size := range []int{0, 1, 300, 0, 70_000, 8} {
		stream = append(stream, byte(size>>16), byte(size>>8), byte(size))
		stream = append(stream, bytes.Repeat([]byte{0xFF}, 6+size)...)
		ends = append(ends, len(stream))
	}
	for _, step := range []int{1, 2, 9, 1000, len(stream)} {
		var cursor frameCursor
		passed := 0
		for part := range slices.Chunk(stream, step) {
			cursor.advance(part)
			passed += len(part)
			if want := slices.Contains(ends, passed); cursor.isBetweenFrames() != want {
				t.Fatalf("after %d bytes in steps of %d: got %v, want %v", passed, step, !want, want)
			}
		}
	}
}

func TestFrameCursorKeepsAHeaderBlockTogether(t *testing.T) {
	var cursor frameCursor
	for i, frame := range []struct {
		kind, flags byte
		isOpen      bool
	}{{frameHeaders, 0x01, true}, {frameContinuation, 0, true}, {frameContinuation, flagEndHeaders, false}, {0, 0, false}, {frameHeaders, 0x05, false}} {
		if cursor.advance([]byte{0, 0, 1, frame.kind, frame.flags, 0, 0, 0, 1, 'x'}); cursor.isBetweenFrames() == frame.isOpen {
			t.Errorf("after frame %d: got %v", i, frame.isOpen)
		}
	}
}

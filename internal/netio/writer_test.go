package netio

import (
	"encoding/binary"
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/mqadmin/mqadmin/internal/base/wake"
	"github.com/mqadmin/mqadmin/internal/test/kit/poll"
)

// source is a Source with data from the test.
type source struct {
	Writer
	name   string
	log    *calls
	inside atomic.Bool // AppendData is running

	mu    sync.Mutex
	data  []byte
	waits bool // AppendData has to wait
	ends  bool
}

// calls is a list of calls of AppendData.
type calls struct {
	mu   sync.Mutex
	list []string
}

func (c *calls) add(s string) {
	if c != nil {
		c.mu.Lock()
		c.list = append(c.list, s)
		c.mu.Unlock()
	}
}

func (s *source) AppendData(b []byte, mayWait bool) ([]byte, Next) {
	if s.inside.Swap(true) {
		panic("two goroutines write")
	}
	defer s.inside.Store(false)
	s.log.add(fmt.Sprintf("%s %v", s.name, mayWait))
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.waits && !mayWait {
		return b, More
	}
	b = append(b, s.data...)
	s.data = s.data[:0]
	if s.ends {
		return b, End
	}
	return b, Done
}

func (s *source) OnWritten(int, error) {}

func (s *source) put(data ...byte) {
	s.mu.Lock()
	s.data = append(s.data, data...)
	s.mu.Unlock()
}

// newSource returns a source and the other end of its connection.
func newSource(t *testing.T, name string, log *calls) (*source, net.Conn) {
	t.Helper()
	a, b := pair(t)
	s := &source{name: name, log: log}
	s.Init(s, a)
	if s.raw == nil {
		t.Skip("sockets of this system are not written so")
	}
	return s, b
}

// awaitIdle returns when no goroutine writes.
func awaitIdle(t *testing.T, list ...*source) {
	t.Helper()
	poll.Until(t, "all writers are idle", func() bool {
		return !slices.ContainsFunc(list, func(s *source) bool { return s.state.Load() != 0 })
	})
}

// sleeper is a Consumer without a connection.
type sleeper struct{ *calls }

func (s sleeper) Wake() { s.add("plain") }

// TestRound: a round writes once to each connection, and to the reader's own one last. After Yield
// goroutines write that may wait.
func TestRound(t *testing.T) {
	for _, c := range []struct {
		name string
		end  func(*Round)
		want []string
	}{
		{"flush", (*Round).Flush, []string{"plain", "a false", "b false", "own false"}},
		{"yield", (*Round).Yield, []string{"a true", "b true", "own true", "plain"}},
	} {
		t.Run(c.name, func(t *testing.T) {
			log := &calls{}
			own, _ := newSource(t, "own", log)
			a, _ := newSource(t, "a", log)
			b, _ := newSource(t, "b", log)
			var r Round
			r.Begin(&own.Writer)
			own.Wake()
			for range 2 {
				r.Wake(a)
				r.Wake(b)
			}
			r.Wake(sleeper{log})
			c.end(&r)
			c.end(&r) // nothing is left
			awaitIdle(t, own, a, b)
			if c.name == "yield" {
				slices.Sort(log.list)
			}
			if !slices.Equal(log.list, c.want) {
				t.Errorf("%q, want %q", log.list, c.want)
			}
			r.Begin(&own.Writer)
			c.end(&r)
			if len(log.list) != len(c.want) {
				t.Error("a round without data writes")
			}
		})
	}
}

func TestNoRound(t *testing.T) {
	log := &calls{}
	a, _ := newSource(t, "a", log)
	var r wake.Waker
	r.Wake(a)
	r.BeforeWait()
	awaitIdle(t, a)
	if want := []string{"a true"}; !slices.Equal(log.list, want) {
		t.Errorf("%q, want %q", log.list, want)
	}
}

func TestRoundOfMany(t *testing.T) {
	log := &calls{}
	var all []*source
	var r Round
	for i := range 3*maxDue + 7 {
		s, _ := newSource(t, fmt.Sprint(i), log)
		all = append(all, s)
		r.Wake(s)
	}
	r.Flush()
	awaitIdle(t, all...)
	slices.Sort(log.list)
	if got := len(slices.Compact(log.list)); got != len(all) {
		t.Errorf("%d connections were written to, want %d", got, len(all))
	}
}

// TestPush: a reader that has reserved a Writer and hangs delays other data, but not that of Push.
func TestPush(t *testing.T) {
	s, nc := newSource(t, "s", nil)
	var r Round
	r.Wake(s)
	s.put(1)
	s.Wake()
	if s.state.Load()&running != 0 {
		t.Error("Wake does not leave the data to the reader")
	}
	s.Push()
	if _, err := io.ReadFull(nc, make([]byte, 1)); err != nil {
		t.Fatal(err)
	}
	r.Flush()
	awaitIdle(t, s)
}

// TestEnd: after End the connection is closed, and AppendData is not called any more.
func TestEnd(t *testing.T) {
	s, nc := newSource(t, "s", nil)
	s.ends, s.waits = true, true
	s.put(1, 2, 3)
	s.Flush()
	if b, err := io.ReadAll(nc); err != nil || len(b) != 3 {
		t.Errorf("%v, %v", b, err)
	}
	<-s.Finished()
	s.log = &calls{}
	var r Round
	s.Wake()
	s.Push()
	s.Flush()
	r.Begin(&s.Writer)
	r.Wake(s)
	r.Flush()
	if len(s.log.list) > 0 {
		t.Errorf("calls after the end: %q", s.log.list)
	}
}

// TestWriterKeepsOrder: however data is announced, it arrives once and in its order, also through a full
// socket.
func TestWriterKeepsOrder(t *testing.T) {
	s, nc := newSource(t, "s", nil)
	const goroutines, each = 6, 3000
	var next uint32
	produce := func(count int) {
		s.mu.Lock()
		defer s.mu.Unlock()
		for range count {
			next++
			s.data = binary.BigEndian.AppendUint32(s.data, next)
		}
		s.waits = next%5 == 0
	}
	var wg sync.WaitGroup
	for g := range goroutines {
		wg.Go(func() {
			rng := rand.New(rand.NewPCG(1, uint64(g)))
			var r Round
			for range each {
				if g == 0 { // the connection's own reader
					r.Begin(&s.Writer)
				}
				produce(1 + rng.IntN(200))
				switch rng.IntN(6) {
				case 0:
					s.Wake()
				case 1:
					s.Flush()
				case 2:
					s.Push()
				case 3:
					r.Wake(s)
					r.Yield()
				default:
					r.Wake(s)
					produce(1)
					r.Wake(s)
				}
				r.Flush()
			}
		})
	}
	failed := make(chan error, 1)
	go func() {
		buf := make([]byte, 4*50_000)
		for want := uint32(1); ; {
			n, err := io.ReadAtLeast(nc, buf, 4)
			if err != nil {
				failed <- nil
				return
			}
			if rest := n % 4; rest > 0 {
				if _, err := io.ReadFull(nc, buf[n:n+4-rest]); err != nil {
					failed <- err
					return
				}
				n += 4 - rest
			}
			for i := 0; i < n; i += 4 {
				if got := binary.BigEndian.Uint32(buf[i:]); got != want {
					failed <- fmt.Errorf("number %d came instead of %d", got, want)
					return
				}
				want++
			}
			if want%7 == 0 {
				time.Sleep(time.Millisecond) // so that the socket is full
			}
		}
	}()
	wg.Wait()
	awaitIdle(t, s)
	s.mu.Lock()
	s.ends = true
	left := len(s.data)
	s.mu.Unlock()
	if left > 0 {
		t.Errorf("%d bytes were not written", left)
	}
	s.Wake()
	if err := <-failed; err != nil {
		t.Error(err)
	}
}

// BenchmarkRound writes 64 bytes to a connection at the end of each round.
func BenchmarkRound(b *testing.B) {
	ln, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		b.Fatal(err)
	}
	defer ln.Close()
	client, err := net.Dial("tcp", ln.Addr().String())
	if err != nil {
		b.Fatal(err)
	}
	defer client.Close()
	nc, err := ln.Accept()
	if err != nil {
		b.Fatal(err)
	}
	defer nc.Close()
	go io.Copy(io.Discard, client)
	s, data := &source{}, make([]byte, 64)
	s.Init(s, nc)
	var r Round
	b.ReportAllocs()
	for b.Loop() {
		s.put(data...)
		r.Wake(s)
		r.Flush()
	}
}

package peer

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/mqadmin/mqadmin/internal/mqtt/message"
)

// memSpool is a Spool in memory. Appends become readable after a random delay,
// in order, as with a disk.
type memSpool struct {
	mu      sync.Mutex
	rng     *rand.Rand
	waiting []func()
	busy    bool
	frames  []Spooled
	appends int
	fail    error
	t       *testing.T
}

func (s *memSpool) Append(_ message.NodeID, seq uint64, frame []byte, done func(error)) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.appends++
	err := s.fail
	s.waiting = append(s.waiting, func() {
		s.mu.Lock()
		if n := len(s.frames); n > 0 && s.frames[n-1].Seq >= seq {
			s.t.Errorf("sequence %d appended after %d", seq, s.frames[n-1].Seq)
		}
		if err == nil {
			s.frames = append(s.frames, Spooled{Seq: seq, Frame: frame})
		}
		s.mu.Unlock()
		done(err)
	})
	if !s.busy {
		s.busy = true
		time.AfterFunc(s.delay(), s.commit)
	}
}

func (s *memSpool) Replace(_ message.NodeID, seq uint64, frame []byte, done func(error)) {
	s.mu.Lock()
	for i := range s.frames {
		if s.frames[i].Seq == seq {
			s.frames[i].Frame = frame
		}
	}
	s.mu.Unlock()
	done(nil)
}

func (s *memSpool) delay() time.Duration {
	if s.rng == nil {
		return time.Millisecond
	}
	return time.Duration(s.rng.IntN(10000)) * time.Microsecond
}

func (s *memSpool) commit() {
	s.mu.Lock()
	batch := s.waiting
	s.waiting = nil
	s.mu.Unlock()
	for _, fn := range batch {
		fn()
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.busy = len(s.waiting) > 0
	if s.busy {
		time.AfterFunc(s.delay(), s.commit)
	}
}

func (s *memSpool) Read(_ message.NodeID, from uint64, limit int) ([]Spooled, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	i, _ := slices.BinarySearchFunc(s.frames, from, func(f Spooled, n uint64) int {
		if f.Seq < n {
			return -1
		}
		return 1
	})
	rest := s.frames[i:]
	return slices.Clone(rest[:min(limit, len(rest))]), nil
}

func (s *memSpool) Truncate(_ message.NodeID, upTo uint64) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.frames = slices.DeleteFunc(s.frames, func(f Spooled) bool { return f.Seq <= upTo })
	return nil
}

func (s *memSpool) len() int {
	s.mu.Lock()
	defer s.mu.Unlock()
	return len(s.frames)
}

func TestSpoolDrainsInOrder(t *testing.T) {
	bubble(t, func(t *testing.T) {
		f := newFabric()
		spool := &memSpool{t: t}
		one, in := pair(t, f, func(c *testConfig) { c.Spool = spool })
		out := newOutcomes()
		one.Send(2, publish("live", 1), out.of("live"))
		synctest.Wait()
		if spool.appends != 0 || out.get("live") != "accepted" {
			t.Errorf("a live frame: %d appends, %q", spool.appends, out.get("live"))
		}
		f.cut(true)
		synctest.Wait()
		want := []string{"live"}
		for i := range 1000 {
			name := fmt.Sprint(i)
			want = append(want, name)
			one.Send(2, publish(name, 1), out.of(name))
		}
		pass(time.Second)
		if out.get("0") != "accepted" || out.get("999") != "accepted" || spool.len() != 1000 {
			t.Errorf("spooled: %q, %q, %d frames", out.get("0"), out.get("999"), spool.len())
		}
		if n := one.link(2).buffered(); n != 0 {
			t.Errorf("%d bytes in memory", n)
		}
		f.cut(false)
		for i := range 3000 { // keeps coming while the spool is emptied
			name := fmt.Sprint("more ", i)
			want = append(want, name)
			one.Send(2, publish(name, 2), out.of(name))
			pass(time.Millisecond)
		}
		pass(3 * time.Second)
		if d := cmp.Diff(want, in.topics()); d != "" {
			t.Error(d)
		}
		if spool.len() != 0 {
			t.Errorf("%d frames are left in the spool", spool.len())
		}
		before := spool.appends
		one.Send(2, publish("last", 1), nil)
		synctest.Wait()
		if spool.appends != before {
			t.Error("the link did not go back to live")
		}
	})
}

func TestUnacknowledgedFramesAreSpooled(t *testing.T) {
	bubble(t, func(t *testing.T) {
		f := newFabric()
		spool := &memSpool{t: t}
		one, in := pair(t, f, func(c *testConfig) { c.Spool = spool })
		out := newOutcomes()
		f.freeze()
		for _, n := range []string{"a", "b"} {
			one.Send(2, publish(n, 1), out.of(n))
		}
		one.Send(2, publish("c", 0), out.of("c"))
		pass(3 * time.Second)
		if d := cmp.Diff(map[string]string{"a": "accepted", "b": "accepted"}, out.v); d != "" {
			t.Error(d)
		}
		f.cut(false)
		pass(3 * time.Second)
		if d := cmp.Diff([]string{"a", "b", "c"}, in.topics()); d != "" {
			t.Error(d)
		}
	})
}

func TestSpoolSurvivesRestart(t *testing.T) {
	bubble(t, func(t *testing.T) {
		f := newFabric()
		spool := &memSpool{t: t}
		one, in := pair(t, f, func(c *testConfig) { c.Spool = spool })
		one.Send(2, publish("before", 1), nil)
		synctest.Wait()
		f.cut(true)
		synctest.Wait()
		for i := range 5 {
			one.Send(2, publish(fmt.Sprint(i), 1), nil)
		}
		pass(time.Second)
		one.Close()
		f.cut(false)
		again := startPort(t, f, 1, func(c *testConfig) { c.Identity.Incarnation = 2; c.Spool = spool })
		again.SetMembers([]Member{member(1), member(2)})
		again.Send(2, publish("after", 1), nil)
		pass(3 * time.Second)
		want := []string{"before", "0", "1", "2", "3", "4", "after"}
		if d := cmp.Diff(want, in.topics()); d != "" {
			t.Error(d)
		}
		if spool.len() != 0 {
			t.Errorf("%d frames are left in the spool", spool.len())
		}
	})
}

// A refusal that arrives after a restart of the sender is handled although the former process had
// reported the frame as accepted.
func TestRefusalHeardAfterRestart(t *testing.T) {
	bubble(t, func(t *testing.T) {
		f := newFabric()
		spool := &memSpool{t: t}
		one, in := pair(t, f, func(c *testConfig) { c.Spool = spool })
		in.mu.Lock()
		in.answer = func(_ Frame, done func(Code)) {
			f.cut(true) // before the answer is out
			done(CodeOffline)
		}
		in.mu.Unlock()
		out := newOutcomes()
		one.Send(2, direct("a"), out.of("a"))
		pass(time.Second)
		if got := out.get("a"); got != "accepted" {
			t.Fatalf("outcome %q", got)
		}
		one.Close()
		in.mu.Lock()
		in.answer = func(_ Frame, done func(Code)) { done(CodeAccepted) }
		in.mu.Unlock()
		f.cut(false)
		again := startPort(t, f, 1, func(c *testConfig) { c.Identity.Incarnation = 2; c.Spool = spool })
		again.SetMembers([]Member{member(1), member(2)})
		pass(5 * time.Second)
		if len(in.frames) != 2 || in.frames[1].(*Direct).RefuseIfOffline || !in.frames[1].(*Direct).Spooled {
			t.Errorf("the node got %+v", in.frames)
		}
		if spool.len() != 0 {
			t.Errorf("%d frames are left in the spool", spool.len())
		}
	})
}

// A refused frame is sent again behind the frames in the buffer, so that copy is only in memory. The spool keeps the
// original until the member has answered, and a later process sends it again.
func TestRefusedFrameSurvivesRestartOnBusyLink(t *testing.T) {
	bubble(t, func(t *testing.T) {
		f, spool := newFabric(), &memSpool{t: t}
		one, in := pair(t, f, func(c *testConfig) { c.Spool = spool })
		answerWith := func(answer func(Frame, func(Code))) {
			in.mu.Lock()
			defer in.mu.Unlock()
			in.answer = answer
		}
		var refuse func(Code)
		answerWith(func(_ Frame, done func(Code)) { refuse = done })
		one.Send(2, publish("refused", 1), newOutcomes().of("refused"))
		synctest.Wait()
		var unanswered []func(Code)
		answerWith(func(_ Frame, done func(Code)) { unanswered = append(unanswered, done) })
		f.cut(false) // the frame moves to the spool, and the link reconnects
		pass(time.Second)
		one.Send(2, publish("busy", 1), newOutcomes().of("busy"))
		synctest.Wait()
		refuse(CodeError)
		pass(time.Second)
		one.Close()
		answerWith(func(_ Frame, done func(Code)) { done(CodeAccepted) })
		for _, done := range unanswered {
			done(CodeError)
		}
		again := startPort(t, f, 1, func(c *testConfig) { c.Identity.Incarnation = 2; c.Spool = spool })
		again.SetMembers([]Member{member(1), member(2)})
		pass(5 * time.Second)
		if d := cmp.Diff([]string{"refused", "busy", "refused", "refused"}, in.topics()); d != "" || spool.len() != 0 {
			t.Errorf("%d frames are left in the spool; received (-want +got):\n%s", spool.len(), d)
		}
	})
}

// The sender of a written frame for one session must not choose another session, even if the frame cannot be spooled.
func TestWrittenFrameThatCannotBeSpooled(t *testing.T) {
	bubble(t, func(t *testing.T) {
		f := newFabric()
		one, in := pair(t, f, func(c *testConfig) { c.Spool = &memSpool{t: t, fail: errors.New("disk is full")} })
		in.mu.Lock()
		in.answer = func(_ Frame, done func(Code)) {
			f.cut(true) // before the answer is out
			done(CodeAccepted)
		}
		in.mu.Unlock()
		var got error
		one.Send(2, direct("a"), func(_ Code, err error) { got = err })
		pass(time.Second)
		if !errors.Is(got, ErrNotSpooled) || !errors.Is(got, ErrAbandoned) {
			t.Errorf("outcome %v", got)
		}
	})
}

func TestSpoolThatFails(t *testing.T) {
	bubble(t, func(t *testing.T) {
		f := newFabric()
		full := errors.New("disk is full")
		spool := &memSpool{t: t, fail: full}
		one, in := pair(t, f, func(c *testConfig) { c.Spool = spool })
		f.cut(true)
		synctest.Wait()
		var got error
		one.Send(2, publish("lost", 1), func(_ Code, err error) { got = err })
		pass(time.Second)
		if !errors.Is(got, full) {
			t.Errorf("outcome %v", got)
		}
		f.cut(false)
		pass(3 * time.Second)
		out := newOutcomes()
		one.Send(2, publish("a", 1), out.of("a"))
		synctest.Wait()
		if d := cmp.Diff([]string{"a"}, in.topics()); d != "" || out.get("a") != "accepted" {
			t.Errorf("%s %q", d, out.get("a"))
		}
	})
}

func TestRestartWithoutNewIncarnation(t *testing.T) {
	bubble(t, func(t *testing.T) {
		f := newFabric()
		one, in := pair(t, f, nil)
		one.Send(2, publish("before", 1), nil)
		synctest.Wait()
		one.Close()
		again := startPort(t, f, 1, nil)
		again.SetMembers([]Member{member(1), member(2)})
		again.Send(2, publish("after", 1), nil)
		pass(3 * time.Second)
		if d := cmp.Diff([]string{"before", "after"}, in.topics()); d != "" {
			t.Error(d)
		}
	})
}

func TestRandomCutsWithSpool(t *testing.T) {
	seeds := 40
	if testing.Short() {
		seeds = 5
	}
	for seed := range seeds {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			bubble(t, func(t *testing.T) {
				spool := &memSpool{t: t, rng: rand.New(rand.NewPCG(uint64(seed), 3))}
				randomCuts(t, uint64(seed), spool)
				if spool.len() != 0 {
					t.Errorf("seed %d: %d frames are left in the spool", seed, spool.len())
				}
			})
		})
	}
}

package peer

import (
	"fmt"
	"math/rand/v2"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
)

// TestRandomCuts sends frames while connections fail at random, with random delays and answers.
// Every frame arrives once and in order, and its reply is called once, with the answer of the
// receiver. A frame of QoS 1 or 2 that waits for a connection counts as accepted.
func TestRandomCuts(t *testing.T) { runRandomCuts(t, 0, 5) }

func TestMoreRandomCuts(t *testing.T) {
	if testing.Short() {
		t.Skip("slow; not with -short")
	}
	runRandomCuts(t, 5, 40)
}

func runRandomCuts(t *testing.T, firstSeed, endSeed int) {
	for seed := firstSeed; seed < endSeed; seed++ {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			bubble(t, func(t *testing.T) { randomCuts(t, uint64(seed)) })
		})
	}
}

func randomCuts(t *testing.T, seed uint64) {
	rng := rand.New(rand.NewPCG(seed, 1))
	f := newFabric()
	one, in := pair(t, f, nil)
	f.mu.Lock()
	f.rng = rand.New(rand.NewPCG(seed, 2))
	f.mu.Unlock()
	answers := map[string]Code{}
	var got []string
	in.mu.Lock()
	in.answer = func(fr Frame, done func(Code)) {
		in.mu.Lock()
		code := Code(0)
		if rng.IntN(10) == 0 {
			code = CodeFull
		}
		got = append(got, topicOf(fr))
		answers[topicOf(fr)] = code
		delay := time.Duration(rng.IntN(20)) * time.Millisecond
		in.mu.Unlock()
		time.AfterFunc(delay, func() { done(code) })
	}
	in.mu.Unlock()
	out := newOutcomes()
	var want []string
	for i := range 400 {
		name := fmt.Sprintf("%d-%04d", i%3, i) // QoS first
		fr := publish(name, byte(i%3))
		fr.Addressed = true
		in.mu.Lock()
		fr.Message.Payload = make([]byte, rng.IntN(4000))
		pause, cut := time.Duration(rng.IntN(8))*time.Millisecond, rng.IntN(60)
		in.mu.Unlock()
		want = append(want, name)
		send(one, 2, fr, out.of(name))
		pass(pause)
		switch cut {
		case 0:
			f.cut(true)
		case 1:
			f.cut(false)
		case 2, 3, 4:
			f.mu.Lock()
			f.down = false
			f.mu.Unlock()
		}
	}
	f.mu.Lock()
	f.down = false
	f.mu.Unlock()
	pass(30 * time.Second)
	in.mu.Lock()
	defer in.mu.Unlock()
	if d := cmp.Diff(want, got); d != "" {
		t.Errorf("seed %d: %s", seed, d)
	}
	for _, name := range want {
		if got, want := out.get(name), answers[name].String(); got != want && (name[0] == '0' || got != "accepted") {
			t.Errorf("seed %d: outcome of %s is %q, the receiver said %q", seed, name, got, want)
		}
	}
	if n := one.link(2).buffered(); n != 0 {
		t.Errorf("seed %d: %d bytes are still buffered", seed, n)
	}
}

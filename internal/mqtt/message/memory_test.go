package message

import (
	"fmt"
	"strings"
	"sync"
	"testing"
)

// TestMemoryIsNotSharedInUse: a message keeps its content until all its holders have released it, while
// other messages get the memory of released ones.
func TestMemoryIsNotSharedInUse(t *testing.T) {
	type reference struct {
		m    *Message
		want string
	}
	var wg sync.WaitGroup
	check := func(h reference) {
		if got := fmt.Sprintf("%s %d", h.m.Payload, h.m.ID.Sequence); got != h.want {
			t.Errorf("%q became %q", h.want, got)
		}
		h.m.Release()
	}
	for publisher := range 4 {
		late := make(chan reference, 100)
		wg.Go(func() {
			for h := range late {
				check(h)
			}
		})
		wg.Go(func() {
			defer close(late)
			for turn := range 200 {
				var memory Memory
				for i := range 1 + turn%20 {
					m := memory.New()
					text := strings.Repeat(fmt.Sprint(publisher, turn, i), 1+i%2*turn)
					m.ID.Sequence, m.Payload = uint64(i), memory.Copy([]byte(text))
					h := reference{m, fmt.Sprintf("%s %d", text, i)}
					if i%3 == 0 {
						m.Hold()
						late <- h
					}
					check(h)
				}
				memory.Release()
			}
		})
	}
	wg.Wait()
}

func TestPayloadClasses(t *testing.T) {
	for n := smallestPooled; n <= largestPooled; n++ {
		class, size := classOf(n)
		if again, _ := classOf(size); class < 0 || class >= len(payloadPools) || again != class || size < n || size > n*5/4 {
			t.Fatalf("%d bytes have class %d of %d bytes", n, class, size)
		}
	}
}

package search

import (
	"context"
	"maps"
	"slices"
	"testing"
	"testing/synctest"
	"time"
)

func TestASearchKeepsItsTime(t *testing.T) {
	const sessions = 100_000
	for name, tc := range map[string]struct {
		slice time.Duration // what looking at one takes
		want  time.Duration
	}{
		"idle machine":     {0, searchBeats * searchBeat},
		"busy machine":     {2 * time.Millisecond, searchBeats * searchBeat},
		"far too busy one": {10 * time.Millisecond, searchBeats * (10*time.Millisecond + shortestRest)},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				begin := time.Now()
				p := newPace(sessions, searchBeats, searchBeat)
				for i := range sessions {
					if i%p.slice == 0 {
						time.Sleep(tc.slice)
					}
					p.step(t.Context())
				}
				if got := time.Since(begin); got < tc.want-searchBeat || got > tc.want*21/20 {
					t.Errorf("took %v, not %v", got, tc.want)
				}
			})
		})
	}
}

func TestASearchForAJobReadsSmallSlices(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const sessions = 100_000
		p := new(Finder).choosePace(Scope{IsForJob: true}, sessions)
		begin, withoutRest := time.Now(), map[time.Duration]int{}
		for range sessions {
			withoutRest[time.Since(begin)]++
			p.step(t.Context())
		}
		if most := slices.Max(slices.Collect(maps.Values(withoutRest))); most > 100 {
			t.Errorf("read %d sessions without a rest, want at most 100", most)
		}
		if took := time.Since(begin); took > 2*time.Second {
			t.Errorf("the search took %v, want at most 2s", took)
		}
	})
}

// TestASearchRestsForMessages: while clients are silent a page does not wait for rests.
func TestASearchRestsForMessages(t *testing.T) {
	for name, tc := range map[string]struct {
		bytes uint64 // in each slice
		want  time.Duration
	}{"silent clients": {0, 0}, "busy clients": {100, quickBeats * quickBeat}} {
		synctest.Test(t, func(t *testing.T) {
			begin, sent := time.Now(), uint64(0)
			p := newPace(100_000, quickBeats, quickBeat)
			p.traffic = func() uint64 { sent += tc.bytes; return sent }
			for range 100_000 {
				p.step(t.Context())
			}
			if got := time.Since(begin); got < tc.want-quickBeat || got > tc.want {
				t.Errorf("%s: took %v, not %v", name, got, tc.want)
			}
		})
	}
}

func TestASearchRestsForNobody(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		begin := time.Now()
		ctx, cancel := context.WithCancel(t.Context())
		cancel()
		p := newPace(searchSlice, searchBeats, searchBeat)
		for range searchSlice {
			p.step(ctx)
		}
		if time.Since(begin) != 0 {
			t.Error("rested though nobody waits any more")
		}
	})
}

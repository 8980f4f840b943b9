package steady

import (
	"bytes"
	"encoding/hex"
	"log/slog"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

const day = 24 * time.Hour

// host has a wall clock that can be set, and the steady clock of its present process.
type host struct {
	*Clock
	wallError time.Duration
	lines     bytes.Buffer
}

func newHost(wallError time.Duration) *host {
	h := &host{wallError: wallError}
	h.start(Record{})
	return h
}

func (h *host) start(r Record) {
	h.Clock = New(r, func() time.Time { return time.Now().Add(h.wallError) }, slog.New(slog.NewTextHandler(&h.lines, nil)))
}

// restart ends the process for an hour, in which the wall clock is moved by step.
func (h *host) restart(step time.Duration) {
	r := h.Record()
	time.Sleep(time.Hour)
	h.wallError += step
	h.start(r)
}

// greet compares the clocks as a handshake does.
func (h *host) greet(other *host) {
	other.Compare("dialer", h.Read(), 0)
	h.Compare("acceptor", other.Read(), 0)
}

func (h *host) expectError(t *testing.T, want time.Duration) {
	t.Helper()
	if got := time.Until(h.Now()); got != want {
		t.Errorf("the clock is ahead by %v, want %v", got, want)
	}
}

func TestStepIsReportedAndChangesOnlyConversions(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := newHost(0)
		for range 100 { // drift is not a step
			h.wallError += 50 * time.Millisecond
			h.Check()
		}
		if h.lines.Len() > 0 {
			t.Errorf("drift was logged: %s", &h.lines)
		}
		h.wallError -= day
		h.Check()
		h.expectError(t, 0)
		if h.LastStep().By != -day || !strings.Contains(h.lines.String(), "by=-24h") || !h.ToWall(h.Now()).Equal(h.Wall()) {
			t.Errorf("step %v, wall clock %v, log %s", h.LastStep(), h.ToWall(h.Now()), &h.lines)
		}
	})
}

func TestRestartAlone(t *testing.T) {
	for name, tc := range map[string]struct{ running, down, want time.Duration }{
		"correct clock":                {0, 0, 0},
		"set forward before the stop":  {day, 0, 0},
		"set back before the stop":     {-day, 0, -time.Hour},
		"set back while down":          {0, -day, -time.Hour},
		"too fast, and then corrected": {day, -day, -time.Hour},
		"too slow, and then corrected": {-day, day, 0},
		"set forward while down":       {0, day, day}, // this looks like a longer outage
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				h := newHost(0)
				h.wallError = tc.running
				h.Check()
				h.restart(tc.down)
				h.expectError(t, tc.want)
			})
		})
	}
}

func TestCompare(t *testing.T) {
	for name, tc := range map[string]struct {
		prepare func(a, b *host) // they have met before
		want    time.Duration
	}{
		"returns ahead":  {func(_, b *host) { b.restart(day) }, 0},
		"returns behind": {func(_, b *host) { b.restart(-day) }, 0},
		"has served alone behind": {func(_, b *host) {
			b.restart(-day)
			b.Confirm()
		}, -time.Hour},
		"returns to a node that has restarted ahead": {func(a, b *host) {
			a.restart(10 * time.Minute)
			a.Confirm()
			b.restart(0)
		}, 0},
		"joins empty": {func(_, b *host) {
			b.wallError = -day
			b.start(Record{})
			b.Yield()
		}, 0},
		"joins with data": {func(_, b *host) {
			b.wallError = -day
			b.start(Record{})
		}, -day},
	} {
		for _, isReversed := range []bool{false, true} {
			t.Run(name, func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					a, b := newHost(0), newHost(0)
					a.greet(b)
					if tc.prepare(a, b); isReversed {
						a, b = b, a
					}
					a.greet(b)
					a.expectError(t, tc.want)
					b.expectError(t, tc.want)
					if ra, rb := a.Read(), b.Read(); ra.Origin != rb.Origin || !a.IsConfirmed() || !b.IsConfirmed() {
						t.Errorf("the readings are %+v and %+v", ra, rb)
					}
				})
			})
		}
	}
}

func TestSlowHandshakeSetsNoClockBack(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a, reading := newHost(0), newHost(0).Read()
		time.Sleep(3 * time.Second)
		a.Compare("b", reading, 3*time.Second)
		a.expectError(t, 0)
	})
}

func TestDueTimeSurvivesASetBack(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a := newHost(0)
		before := a.Now().Add(time.Minute)
		a.greet(newHost(-day))
		for _, due := range []time.Time{before, a.Now().Add(time.Minute)} {
			if wait := a.Until(a.CorrectDue(due, time.Minute)); wait != time.Minute {
				t.Errorf("a pause of a minute takes %v", wait)
			}
		}
	})
}

func TestFormatsAreStable(t *testing.T) {
	const fields = "0000000000000001" + "fffffffffffffffe" + "0000000000000003" + "0000000000000004"
	record := Record{Time: time.Unix(0, 1), WallAhead: -2, Origin: 3, SetBack: 4}
	stored := record.Encode()
	if got, err := DecodeRecord(stored); err != nil || got != record || !strings.HasPrefix(hex.EncodeToString(stored), "01"+fields) {
		t.Errorf("%x is %+v, %v", stored, got, err)
	}
	stored[1] ^= 1
	if _, err := DecodeRecord(stored); err == nil {
		t.Error("a damaged record was accepted")
	}
	reading := Reading{Time: 1, Origin: anyOrigin - 1, Resumes: 3, SetBack: 4}
	if sent := reading.AppendTo(nil); hex.EncodeToString(sent) != fields || DecodeReading(append(sent, 9)) != reading || DecodeReading(sent[1:]) != (Reading{}) {
		t.Errorf("%x is %+v", sent, DecodeReading(sent))
	}
}

func FuzzDecodeRecord(f *testing.F) {
	f.Add(Record{Time: time.Unix(1, 0), Origin: 1}.Encode())
	f.Fuzz(func(t *testing.T, b []byte) {
		if r, err := DecodeRecord(b); err == nil && !bytes.Equal(r.Encode(), b) {
			t.Errorf("%x became %x", b, r.Encode())
		}
	})
}

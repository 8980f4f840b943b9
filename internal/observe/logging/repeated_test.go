package logging

import (
	"bytes"
	"log/slog"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

func TestLimitRepeated(t *testing.T) { synctest.Test(t, testLimitRepeated) }

func testLimitRepeated(t *testing.T) {
	var out bytes.Buffer
	h := LimitRepeated(slog.NewTextHandler(&out, nil))
	log := slog.New(h).With("part", "raft")
	for range 3600 { // half an hour with an unreachable member
		log.Error("failed to contact", "error", "refused")
		log.Warn("election timeout")
		log.Info("entering follower state")
		time.Sleep(500 * time.Millisecond)
	}
	for text, most := range map[string]int{"failed to contact": 35, "election timeout": 35, "entering follower state": 3600} {
		if n := strings.Count(out.String(), text); n > most || n < 30 {
			t.Errorf("%q %d times", text, n)
		}
	}
	if !strings.Contains(out.String(), "suppressed=119") && !strings.Contains(out.String(), "suppressed=120") {
		t.Error("what was left out is not counted")
	}
	time.Sleep(time.Hour)
	out.Reset()
	log.Error("failed to contact") // has the number of suppressed messages
	time.Sleep(time.Hour)
	for range limitAfter { // after a pause the first messages are written again
		log.Error("failed to contact")
	}
	if n := strings.Count(out.String(), "failed"); n != 1+limitAfter {
		t.Errorf("%d lines of a new story", n)
	}
}

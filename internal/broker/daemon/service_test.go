package daemon

import (
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

func TestLastWordsKeepTheEnd(t *testing.T) {
	var said lastWords
	for i := range 5000 {
		fmt.Fprintln(&said, "line", i)
	}
	if text := said.String(); len(text) != maxWords || !strings.HasSuffix(text, "line 4999\n") {
		t.Errorf("%d bytes, ending in %q", len(text), text[len(text)-20:])
	}
}

func TestWrongConfigurationIsNotRestarted(t *testing.T) {
	for code, want := range map[int]uint32{0: 0, 1: 1, ExitConfig: 0} {
		if got := serviceExitCode(code); got != want {
			t.Errorf("exit code %d becomes %d, want %d", code, got, want)
		}
	}
}

func TestServiceRunsWhenReadyOrAfterLimit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ReportReady(t.Context()) // not a service
		for delay, want := range map[time.Duration]time.Duration{time.Second: time.Second, time.Hour: time.Minute} {
			began := time.Now()
			ctx, ready := withReadiness(t.Context(), time.Minute)
			time.AfterFunc(delay, func() { ReportReady(ctx) })
			if <-ready; time.Since(began) != want {
				t.Errorf("a program that serves after %v runs after %v", delay, time.Since(began))
			}
			time.Sleep(time.Hour) // the other one of report and limit comes, too
		}
	})
}

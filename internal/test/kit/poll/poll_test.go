package poll

import (
	"context"
	"errors"
	"io"
	"testing"
	"testing/synctest"
	"time"
)

type recordingT struct{ hasFailed bool }

func (*recordingT) Helper()        {}
func (r *recordingT) Fatal(...any) { r.hasFailed = true }

func TestUntilFailsOnlyAfterPatience(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		for _, needed := range []time.Duration{0, Patience - time.Second, Patience + time.Second} {
			r, began := new(recordingT), time.Now()
			Until(r, "time passes", func() bool { return time.Since(began) >= needed })
			if r.hasFailed != (needed > Patience) {
				t.Errorf("a condition that takes %v: failed is %t", needed, r.hasFailed)
			}
		}
	})
}

func TestTimeoutKeepsTheErrorOfTheCheck(t *testing.T) {
	err := Within(0, func() error { return io.EOF })
	if !errors.Is(err, io.EOF) || !errors.Is(err, context.DeadlineExceeded) {
		t.Errorf("got %v", err)
	}
}

package sink

import (
	"fmt"
	"slices"
	"time"

	"github.com/mqadmin/mqadmin/internal/base/human"
	"github.com/mqadmin/mqadmin/internal/plugin/worker"
)

const (
	// maxWriteBytes limits one write, unless it has a single job.
	maxWriteBytes = 8 << 20
	// growthPause is the time after a reduction in which the limit does not grow. Without it, a target with a fixed limit would refuse every
	// sixth write.
	growthPause = 15 * time.Second
	// Each full and quick write raises the limit by one part in growthShare.
	growthShare = 8
	// A write is quick if it takes less than one part in quickShare of the timeout.
	quickShare = 8
)

// writeSize adapts the size of the writes to the line and to the limits of the target.
type writeSize struct {
	timeout   time.Duration
	bytes     int
	reducedAt time.Time
}

func newWriteSize(timeout time.Duration) writeSize {
	return writeSize{timeout: timeout, bytes: maxWriteBytes}
}

// recordWrite changes the limit. It returns the cause if the write has shown that the target is slower than the sink, and otherwise "".
func (s *writeSize) recordWrite(a *worker.Attempt, outcomes []Outcome, took time.Duration) (slowdown string) {
	failure := slices.IndexFunc(outcomes, isUnfinished)
	switch {
	case failure >= 0:
		if o := outcomes[failure]; len(a.Jobs) > 1 && mayBeDueToSize(o, took >= s.timeout) {
			s.halve(a)
			return fmt.Sprintf("%s has failed, so the writes are smaller now (%v)", describeWrite(a), o.Err)
		}
	case took > s.timeout/quickShare:
		if took > s.timeout/2 { // a planned stop would have to interrupt such a write, and a crash would repeat it
			s.halve(a)
		}
		return describeSlowWrite(a, took)
	case a.IsFull && time.Since(s.reducedAt) >= growthPause:
		s.bytes = min(s.bytes+s.bytes/growthShare+1, maxWriteBytes)
	}
	return ""
}

func isUnfinished(o Outcome) bool { return !o.IsFinal() }

// mayBeDueToSize excludes a target that has refused the connection or the login.
func mayBeDueToSize(o Outcome, isLate bool) bool {
	return o.Verdict == Unavailable && (o.IsTooLarge || isLate || !o.IsUnsent)
}

func (s *writeSize) halve(a *worker.Attempt) {
	s.bytes, s.reducedAt = min(s.bytes, measureWrite(a)/2), time.Now()
}

func measureWrite(a *worker.Attempt) (bytes int) {
	for _, job := range a.Jobs {
		bytes += job.Size()
	}
	return bytes
}

func describeWrite(a *worker.Attempt) string {
	return fmt.Sprintf("a write of %s and %d KB", human.Count(len(a.Jobs), "job"), (measureWrite(a)+1023)>>10)
}

func describeSlowWrite(a *worker.Attempt, took time.Duration) string {
	return fmt.Sprintf("%s has taken %v, so the line or the target is slow", describeWrite(a), took.Round(time.Second/10))
}

package meta

import (
	"testing"
	"time"
)

func TestTimelineMeasuresLagInBoundedMemory(t *testing.T) {
	const last = 100_000
	var line timeline
	for second := range int64(last + 11) { // one entry per second, and then ten idle seconds
		line.record(uint64(min(second, last)), time.Unix(second, 0))
	}
	if len(line) > maxMilestones {
		t.Errorf("the timeline has %d milestones", len(line))
	}
	for behind, want := range map[uint64]struct{ least, most float64 }{0: {0, 0}, 1: {10, 10}, 300: {309, 309}, 2000: {1800, 2009}} {
		if got := line.measureLag(last-behind, time.Unix(last+10, 0)).Seconds(); got < want.least || got > want.most {
			t.Errorf("%d entries behind: the lag is %v s, want %v", behind, got, want)
		}
	}
}

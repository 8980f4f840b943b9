package admin

import (
	"testing"
	"testing/synctest"
	"time"
)

func TestGroupsKeepTheRate(t *testing.T) {
	for _, tc := range []struct {
		rate              uint32
		write             time.Duration // the time that one group takes
		sessions, largest int
		took              time.Duration
	}{
		{1, 0, 3, 1, 2 * time.Second},
		{defaultCloseRate, 0, 50_000, 4, 24998 * time.Millisecond},
		{defaultCloseRate, 20 * time.Millisecond, 4004, 40, 2020 * time.Millisecond},
		{defaultCloseRate, time.Second, 404, 200, 3 * time.Second},
		{500_000, 0, 1001, maxDeleteGroup, 2 * time.Millisecond},
	} {
		synctest.Test(t, func(t *testing.T) {
			begin, sessions, largest := time.Now(), 0, 0
			err := forEachGroup(t.Context(), make([]selected, tc.sessions), tc.rate, func(group []selected) error {
				sessions, largest = sessions+len(group), max(largest, len(group))
				time.Sleep(tc.write)
				return nil
			})
			if took := time.Since(begin); err != nil || sessions != tc.sessions || largest != tc.largest || took != tc.took {
				t.Errorf("rate %d, write %v: %d sessions in groups of up to %d after %v, %v", tc.rate, tc.write, sessions, largest, took, err)
			}
		})
	}
}

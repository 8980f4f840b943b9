package admin

import (
	"testing"
	"testing/synctest"
	"time"
)

func TestGroupsKeepTheRate(t *testing.T) {
	for _, tc := range []struct {
		rate             uint32
		sessions, groups int
		took             time.Duration
	}{
		{1, 3, 3, 2 * time.Second},
		{defaultCloseRate, 50_000, 100, 24750 * time.Millisecond},
		{50_000, 1001, 3, 20 * time.Millisecond},
	} {
		synctest.Test(t, func(t *testing.T) {
			begin, sessions, groups := time.Now(), 0, 0
			err := forEachGroup(t.Context(), make([]selected, tc.sessions), tc.rate, func(group []selected) error {
				sessions, groups = sessions+len(group), groups+1
				return nil
			})
			if took := time.Since(begin); err != nil || sessions != tc.sessions || groups != tc.groups || took != tc.took {
				t.Errorf("rate %d: %d sessions in %d groups after %v, %v", tc.rate, sessions, groups, took, err)
			}
		})
	}
}

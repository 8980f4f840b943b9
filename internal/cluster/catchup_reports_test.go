package cluster

import "testing"

// A returning node keeps waiting between the moments at which the survivor and the node itself find the leader.
func TestOtherMemberIsServing(t *testing.T) {
	for name, c := range map[string]struct {
		reports journalReports
		voters  int
		want    bool
	}{
		"the survivor has no leader yet":     {journalReports{isOpen: true, hasServedAlone: true}, 2, true},
		"the survivor has the leader first":  {journalReports{isMerging: true}, 2, true},
		"both nodes are starting":            {journalReports{isOpen: true}, 2, false},
		"only the link to the leader is cut": {journalReports{isMerging: true}, 3, false},
	} {
		if got := c.reports.isOtherServing(c.voters); got != c.want {
			t.Errorf("%s: got %v, want %v", name, got, c.want)
		}
	}
}

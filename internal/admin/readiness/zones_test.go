package readiness

import (
	"slices"
	"strings"
	"testing"

	"github.com/mqadmin/mqadmin/internal/admin/finding"
)

func TestZonesThatTheClusterCannotLose(t *testing.T) {
	// Each letter is the zone of one member, and the first five members vote.
	for zones, want := range map[string][]string{
		"ab":      nil,
		"abc":     nil,
		"---":     nil,
		"aabbcaa": nil,
		"aaa":     nil, // only a remark
		"aab":     {`"a", which has 2 of the 3 votes`},
		"aabc":    {`"a", which has 2 of the 4 votes`},
		"aabb":    {`"a"`, `"b"`},
		"bbbac":   {`"b", which has 3 of the 5 votes`},
		"aaa--":   {`"a"`},
		"aaaaab":  {`"a", which has 5 of the 5 votes`},
	} {
		view := healthy(len(zones), 10)
		for i, m := range view.GetMembers() {
			m.Zone = strings.Trim(zones[i:i+1], "-")
		}
		if got := ListWarnings(view); !slices.EqualFunc(got, want, strings.Contains) {
			t.Errorf("%s: the warnings are %q", zones, got)
		}
	}
}

func TestZoneOfAWitnessIsReportedOnce(t *testing.T) {
	for zones, want := range map[string]Weakness{
		"aba": {Kind: finding.WitnessSharesZone, Weight: Risk},
		"aab": {Kind: finding.ZoneIndispensable, Weight: Remark},
		"aaa": {Kind: finding.ZoneIndispensable, Weight: Remark},
	} {
		view := healthy(3, 10)
		for i, m := range view.GetMembers() {
			m.Zone, m.Witness = zones[i:i+1], i == 2
		}
		if found := FindWeaknesses(view); len(found) != 1 || found[0].Kind != want.Kind || found[0].Weight != want.Weight {
			t.Errorf("%s: %v", zones, found)
		}
	}
}

package session

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/mqadmin/mqadmin/internal/mqtt/topic"
	"github.com/mqadmin/mqadmin/internal/test/suite"
)

func TestFilterSetMatchesAsItsFilters(t *testing.T) {
	for _, filters := range [][]string{nil, {"#"}, {"+/a", "+/a"}, {"a", "plant/+", "$SYS/#", "b/#"}} {
		set := NewFilterSet(filters)
		for _, name := range []string{"", "a", "b", "b/a", "plant", "plant/", "plant/1/2", "$SYS/a", "$x/a"} {
			want := slices.ContainsFunc(filters, func(filter string) bool { return topic.Match(filter, name) })
			if got := set.Matches(name); got != want {
				t.Errorf("%q and %q: got %v", filters, name, got)
			}
		}
	}
}

// A comparison with a filter allocates nothing and calls nothing that a test could count, so this test measures processor time.
func TestCostOfAFilterSetDoesNotGrowWithItsFilters(t *testing.T) {
	measure := func(count int) time.Duration {
		var filters []string
		for i := range count {
			filters = append(filters, fmt.Sprintf("plant/%d/+/status", i))
		}
		set := NewFilterSet(filters)
		return suite.CPUTime(t, func() {
			for range 50_000 {
				set.Matches("plant/other/oven/status")
			}
		})
	}
	if few, many := measure(5), measure(5000); many > 50*max(few, 10*time.Millisecond) {
		t.Errorf("the matches took %v with 5 filters, and %v with 5,000", few, many)
	}
}

package topic

import (
	"slices"
	"testing"
)

func TestOverlapsAgreesWithMatch(t *testing.T) {
	filters := []string{"#", "+", "a", "b", "a/#", "a/+", "+/b", "a/b", "a/", "a/b/#", "+/+/c", "$x", "$x/#"}
	names := []string{"a", "b", "a/", "a/b", "a/b/c", "$x"}
	for _, a := range filters {
		for _, b := range filters {
			want := slices.ContainsFunc(names, func(name string) bool { return Match(a, name) && Match(b, name) })
			if Overlaps(a, b) != want {
				t.Errorf("%s and %s: want %v", a, b, want)
			}
		}
	}
}

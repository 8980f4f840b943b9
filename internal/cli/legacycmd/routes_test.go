package legacycmd

import (
	"math/rand/v2"
	"regexp"
	"strings"
	"testing"

	"github.com/mqadmin/mqadmin/internal/mqtt/topic"
)

// TestMatchingFilters compares the expression with the broker's matching.
func TestMatchingFilters(t *testing.T) {
	if testing.Short() {
		t.Skip("slow; not with -short")
	}
	r := rand.New(rand.NewPCG(1, 2))
	join := func(from []string) string {
		levels := make([]string, 1+r.IntN(4))
		for i := range levels {
			levels[i] = from[r.IntN(len(from))]
		}
		return strings.Join(levels, "/")
	}
	matches := 0
	for range 20_000 {
		name := "a" + join([]string{"", "/a", "/b", "/", "/a.", "/$SYS"})
		if r.IntN(4) == 0 {
			name = "$SYS" + strings.TrimPrefix(name, "a")
		}
		filter := join([]string{"a", "b", "", "a.", "+", "$SYS"})
		switch r.IntN(3) {
		case 0:
			filter += "/#"
		case 1:
			filter = "#"
		}
		want := topic.Match(filter, name)
		if want {
			matches++
		}
		for _, share := range []string{"", "$share/g/"} {
			if got := regexp.MustCompile(matchingFilters(name)).MatchString(share + filter); got != want {
				t.Fatalf("%q matches %q: %v, want %v", share+filter, name, got, want)
			}
		}
	}
	if matches < 1000 {
		t.Errorf("only %d pairs match", matches)
	}
}

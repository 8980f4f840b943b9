package worker

import (
	"strconv"
	"testing"
)

func TestOnlyRecentIDsAreKept(t *testing.T) {
	var r recentIDs
	for i := range maxRecent + 1 {
		r.add(strconv.Itoa(i))
	}
	if r.has("0") || !r.has("1") || !r.has(strconv.Itoa(maxRecent)) || len(r.set) != maxRecent {
		t.Errorf("%d IDs are kept, and not the latest %d", len(r.set), maxRecent)
	}
}

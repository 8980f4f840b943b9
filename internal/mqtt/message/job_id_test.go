package message

import (
	"strings"
	"testing"
	"time"
)

// Users have stored these IDs, so the same message must get the same one in every release.
func TestFormatJobID(t *testing.T) {
	id, at := ID{Origin: 0xabcd_0000_0001, Incarnation: 2, Sequence: 3}, time.UnixMicro(0x6_0000_0000_0001)
	formatID := func(digest uint64, at time.Time) string { return JobID{at.UnixMicro(), digest}.String() }
	const want = "00060000000000019e3799b97f4a7c18"
	for _, id := range []ID{id, id.Renew(0x1234_5678_9abc)} {
		if got := formatID(id.Digest(), at); got != want {
			t.Errorf("the ID of %v is %s, want %s", id, got, want)
		}
	}
	if parsed, ok := ParseJobID(strings.ToUpper(want)); !ok || parsed.String() != want {
		t.Errorf("%s is read as %s", want, parsed)
	}
	for difference, other := range map[string]string{
		"time":        formatID(id.Digest(), at.Add(time.Microsecond)),
		"origin":      formatID(ID{Origin: id.Origin + 2, Incarnation: 2, Sequence: 1}.Digest(), at),
		"incarnation": formatID(ID{Origin: id.Origin, Incarnation: 3, Sequence: 2}.Digest(), at),
		"sequence":    formatID(ID{Origin: id.Origin, Incarnation: 2, Sequence: 4}.Digest(), at),
	} {
		if other == want {
			t.Errorf("a message with another %s has the same ID", difference)
		}
	}
}

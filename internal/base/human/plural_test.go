package human

import "testing"

func TestOnlyOneIsSingular(t *testing.T) {
	for _, c := range [][2]string{
		{Count(0, "job"), "0 jobs"},
		{Count(int64(1), "job"), "1 job"},
		{Count(uint64(1<<63), "job"), "9223372036854775808 jobs"},
		{CountAs(1, "copy is", "copies are"), "1 copy is"},
		{CountAs(2, "copy is", "copies are"), "2 copies are"},
		{Noun(21, "node"), "nodes"},
	} {
		if c[0] != c[1] {
			t.Errorf("got %q, want %q", c[0], c[1])
		}
	}
}

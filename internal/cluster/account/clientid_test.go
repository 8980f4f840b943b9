package account

import "testing"

func TestIDPattern(t *testing.T) {
	for _, c := range []struct {
		pattern, id string
		want        bool
	}{
		{"", "x", true},
		{"**", "x", true},
		{"ann", "ann", true},
		{"ann", "anna", false},
		{"ann-*", "ann-", true},
		{"ann-*", "ann-a/b", true},
		{"ann-*", "joann-1", false},
		{"*-a", "x-a-a", true},
		{"*-a", "x-ab", false},
		{"a*a", "a", false},
		{"a*b*c", "acbc", true},
		{"a*b*c", "acc", false},
		{"a?", "ab", false},
	} {
		if got := NewIDPattern(c.pattern).Matches(c.id); got != c.want {
			t.Errorf("%q matches %q: %v", c.pattern, c.id, got)
		}
	}
}

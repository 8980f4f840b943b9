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

func TestCommonIDPattern(t *testing.T) {
	for _, c := range []struct {
		pattern  CommonIDPattern
		user, id string
		want     bool
	}{
		{"%u", "ann", "ann", true},
		{"%u", "ann", "ann2", false},
		{"%u:*", "ann", "ann:1", true},
		{"%u:*", "ann", "bob:1", false},
		{"%u:*", "*", "ann:1", false},
		{"%u:*", "a*", "a*:1", true},
		{"%u:*", "%u", "%u:1", true},
		{"%u:*", "", ":1", false},
		{"*-%u-*%u", "ann", "x-ann-ann", true},
		{"%u*%u", "ann", "ann", false},
		{"dev-*", "", "dev-1", true},
		{"", "", "any", true},
	} {
		if got := c.pattern.Matches(c.id, c.user); got != c.want {
			t.Errorf("%+v: got %v", c, got)
		}
	}
}

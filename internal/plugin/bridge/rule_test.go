package bridge

import (
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
)

func TestParseRule(t *testing.T) {
	for line, want := range map[string]Rule{
		"lab/*":                        {Pattern: "lab/#", Out: true, QoS: 2, KeepsQoS: true},
		"lab/# in":                     {Pattern: "lab/#", In: true, QoS: 2, KeepsQoS: true},
		"lab/+/x both 2 retain":        {Pattern: "lab/+/x", In: true, Out: true, QoS: 2, Retain: true},
		"a 1":                          {Pattern: "a", Out: true, QoS: 1},
		"*  out  1  $empty  plant7":    {Pattern: "#", Out: true, QoS: 1, Remote: "plant7"},
		"a/* in 0 here/we there":       {Pattern: "a/#", In: true, Local: "here/we", Remote: "there"},
		"$share/g/a/# out 1":           {Pattern: "$share/g/a/#", Out: true, QoS: 1},
		"retain retain":                {Pattern: "retain", Out: true, QoS: 2, KeepsQoS: true, Retain: true},
		"a out 1 retain $empty $empty": {Pattern: "a", Out: true, QoS: 1, Retain: true},
	} {
		got, err := ParseRule(line)
		if diff := cmp.Diff(want, got); diff != "" || err != nil {
			t.Errorf("%q: %v\n%s", line, err, diff)
		}
	}
	for line, want := range map[string]string{
		"":                       "no topic",
		"$SYS/* in remote":       "both prefixes or neither",
		"a 3":                    "both prefixes or neither",
		"a out 1 a/+ b":          "wildcard",
		"a/#/b":                  "a/#/b: ",
		"$share/g/a out 1 x y":   "prefixes are not allowed",
		"a in 1 retain x y more": "both prefixes or neither",
	} {
		if _, err := ParseRule(line); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%q: %v, want %q", line, err, want)
		}
	}
}

func TestTranslate(t *testing.T) {
	for _, c := range []struct{ rule, local, remote string }{
		{"a/* both 1 L R", "L/a/1", "R/a/1"},
		{"a/* both 1 L R", "L/a", "R/a"},
		{"* both 1 $empty R/x", "a", "R/x/a"},
		{"* both 1 L $empty", "L/a/b", "a/b"},
		{"+/t both", "1/t", "1/t"},
		{"$share/g/a/# both", "a/b", "a/b"},
	} {
		r, err := ParseRule(c.rule)
		if err != nil {
			t.Fatal(err)
		}
		if got := r.toRemote(c.local); got != c.remote {
			t.Errorf("%s: %s goes out as %q, want %q", c.rule, c.local, got, c.remote)
		}
		if got := r.toLocal(c.remote); got != c.local {
			t.Errorf("%s: %s comes in as %q, want %q", c.rule, c.remote, got, c.local)
		}
		if r.toRemote("other/x/y") != "" && r.Pattern != "#" || r.toLocal("x/y/z") != "" && c.remote != "a/b" {
			t.Errorf("%s takes topics that are not its own", c.rule)
		}
	}
}

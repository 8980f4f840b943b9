package search

import (
	"context"
	"math"
	"strings"
	"testing"
)

type routeList []Route

func (l routeList) EachRoute(_ context.Context, mountpoint, _ string, fn func(Route) bool) error {
	for _, r := range l {
		if r.Mountpoint >= mountpoint && !fn(r) {
			break
		}
	}
	return nil
}

func TestDifferences(t *testing.T) {
	for _, c := range []struct{ filters, topic, want string }{
		{"jobs/#", "Jobs/invoice", "jobs/# CASE"},
		{"Küche/+", "KÜCHE/herd", "Küche/+ CASE"},
		{"a/b", "A/B", "a/b CASE"},
		{"jobs/#", "/jobs/invoice", "jobs/# SLASH"},
		{"/jobs/+", "jobs/invoice", "/jobs/+ SLASH"},
		{"jobs/+", "jobs/invoice/", "jobs/+ SLASH"},
		{"a/+/c", "a//b/c", "a/+/c SLASH"},
		{"a/b/", "a/b", "a/b/ SLASH"},
		{"room/1", "room1", "room/1 SLASH"},
		{"room1", "Room/1", "room1 CASE_AND_SLASH"},
		{"jobs/#", "/Jobs/invoice", "jobs/# CASE_AND_SLASH"},
		{"/A/b A/b a/+ a/b/", "a/b", "a/+ NONE"},
		{"/A/b a/b/ A/b", "a/b", "A/b CASE"},
		{"sensor/1/23", "sensor/12/3", ""},
		{"job/# jobs/+ jobs", "jobs/a/b", ""},
		{"a /+/b", "/", ""},
	} {
		var routes routeList
		for filter := range strings.FieldsSeq(c.filters) {
			routes = append(routes, Route{Filter: filter})
		}
		found, err := FindSimilar(t.Context(), routes, "", []string{c.topic, "other"}, math.MaxInt)
		got := ""
		if s := found[c.topic]; s != nil {
			got = s.GetFilter() + " " + strings.TrimPrefix(s.GetDifference().String(), "TOPIC_DIFFERENCE_")
		}
		if err != nil || got != c.want || found["other"] != nil {
			t.Errorf("%q among %q: got %q, want %q; %v, %v", c.topic, c.filters, got, c.want, found["other"], err)
		}
	}
}

func TestSearchStaysInItsMountpointAndLimit(t *testing.T) {
	routes := routeList{{Filter: "x"}, {Mountpoint: "m", Filter: "a"}, {Mountpoint: "m", Filter: "b"}, {Mountpoint: "n", Filter: "x"}}
	for limit, want := range map[int]int{1: 1, 100: 2} {
		if found, _ := FindSimilar(t.Context(), routes, "m", []string{"A", "B", "X"}, limit); len(found) != want || found["X"] != nil {
			t.Errorf("limit %d: %v", limit, found)
		}
	}
}

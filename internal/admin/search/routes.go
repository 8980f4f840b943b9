package search

import (
	"context"
	"slices"
	"strings"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/cluster/router"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/mqtt/topic"
)

// Route is a node with subscribers of a filter; those of a shared group if Group is not empty. Node is empty for a declared
// group without members.
type Route struct{ Mountpoint, Group, Filter, Node string }

// EachRoute calls fn with the routes of the cluster, from that mountpoint and filter on, until fn returns
// false. They are ordered by mountpoint, filter, group and node; those without a group come after those
// with one.
func (f *Finder) EachRoute(ctx context.Context, mountpoint, filter string, fn func(Route) bool) error {
	v := f.Meta.View()
	names := map[message.NodeID]string{}
	for _, m := range v.Members() {
		names[m.ID] = m.Name
	}
	var nodes []string
	f.Router.EachRoute(v.RoutesFrom, mountpoint, filter, func(r *router.ListedRoute) bool {
		nodes = nodes[:0]
		for _, id := range r.Nodes {
			name, ok := names[id]
			if !ok {
				name = id.String()
			}
			nodes = append(nodes, name)
		}
		if len(nodes) == 0 {
			nodes = append(nodes, "")
		}
		slices.Sort(nodes)
		for _, name := range nodes {
			if ctx.Err() != nil || !fn(Route{Mountpoint: r.Mountpoint, Group: r.Group, Filter: r.Filter, Node: name}) {
				return false
			}
		}
		return true
	})
	return ctx.Err()
}

// Routes has the topic filters of the cluster. Implemented by Finder.
type Routes interface {
	EachRoute(ctx context.Context, mountpoint, filter string, fn func(Route) bool) error
}

// FindSimilar returns, for each topic that has one, the subscription that it has narrowly missed: one that differs only in letter case or
// a slash. It reads the routes of the mountpoint once, and at most maxRoutes of them.
func FindSimilar(ctx context.Context, routes Routes, mountpoint string, topics []string, maxRoutes int) (map[string]*pb.SimilarSubscription, error) {
	f := newSimilarFinder(topics)
	read := 0
	err := routes.EachRoute(ctx, mountpoint, "", func(r Route) bool {
		if r.Mountpoint == mountpoint {
			f.compareRoute(r)
		}
		read++
		return r.Mountpoint <= mountpoint && read < maxRoutes
	})
	return f.found, err
}

// similarFinder has two indexes of the topics, which lead from a filter to the few topics that it may resemble.
type similarFinder struct {
	byLetters map[string][]string    // for filters without wildcards; see appendLetters
	byLevels  *topic.Store[[]string] // for the others; in lower case, and without empty levels
	letters   []byte                 // reused for each filter
	found     map[string]*pb.SimilarSubscription
}

func newSimilarFinder(topics []string) *similarFinder {
	f := &similarFinder{byLetters: map[string][]string{}, byLevels: topic.NewStore[[]string](), found: map[string]*pb.SimilarSubscription{}}
	for _, name := range topics {
		letters, levels := string(appendLetters(nil, name)), dropEmptyLevels(strings.ToLower(name))
		f.byLetters[letters] = append(f.byLetters[letters], name)
		if same, _ := f.byLevels.Get(levels); levels != "" {
			f.byLevels.Set(levels, append(same, name))
		}
	}
	return f
}

func (f *similarFinder) compareRoute(r Route) {
	if !topic.HasWildcard(r.Filter) {
		f.letters = appendLetters(f.letters[:0], r.Filter)
		f.compareTopics(r, f.byLetters[string(f.letters)])
		return
	}
	f.byLevels.MatchFilter(dropEmptyLevels(strings.ToLower(r.Filter)), func(_ string, topics []string) bool {
		f.compareTopics(r, topics)
		return true
	})
}

// compareTopics keeps the route for each topic that has no closer one. The API lists the differences in ascending order.
func (f *similarFinder) compareTopics(r Route, topics []string) {
	for _, name := range topics {
		d, isSimilar := findDifference(r.Filter, name)
		if best := f.found[name]; isSimilar && (best == nil || d < best.GetDifference()) {
			f.found[name] = &pb.SimilarSubscription{Filter: r.Filter, Group: r.Group, Difference: d}
		}
	}
}

func findDifference(filter, name string) (_ pb.TopicDifference, isSimilar bool) {
	lowerFilter, lowerName := strings.ToLower(filter), strings.ToLower(name)
	switch {
	case topic.Match(filter, name):
		return pb.TopicDifference_TOPIC_DIFFERENCE_NONE, true
	case topic.Match(lowerFilter, lowerName):
		return pb.TopicDifference_TOPIC_DIFFERENCE_CASE, true
	case differsInSlash(filter, name):
		return pb.TopicDifference_TOPIC_DIFFERENCE_SLASH, true
	}
	return pb.TopicDifference_TOPIC_DIFFERENCE_CASE_AND_SLASH, differsInSlash(lowerFilter, lowerName)
}

// differsInSlash accepts leading, trailing and doubled slashes, and one slash that is missing between two levels. A slash in
// another place is no mistake: sensor/1/23 and sensor/12/3 are two devices.
func differsInSlash(filter, name string) bool {
	filter, name = dropEmptyLevels(filter), dropEmptyLevels(name)
	return topic.Match(filter, name) || hasOneMoreSlash(filter, name) || hasOneMoreSlash(name, filter)
}

func hasOneMoreSlash(long, short string) bool {
	if len(long) != len(short)+1 {
		return false
	}
	i := 0
	for i < len(short) && long[i] == short[i] {
		i++
	}
	return long[i] == '/' && long[i+1:] == short[i:]
}

func dropEmptyLevels(s string) string {
	s = strings.Trim(s, "/")
	if !strings.Contains(s, "//") {
		return s
	}
	return strings.Join(slices.DeleteFunc(strings.Split(s, "/"), func(level string) bool { return level == "" }), "/")
}

// appendLetters appends s in lower case and without its slashes.
func appendLetters(b []byte, s string) []byte {
	for level := range strings.SplitSeq(strings.ToLower(s), "/") {
		b = append(b, level...)
	}
	return b
}

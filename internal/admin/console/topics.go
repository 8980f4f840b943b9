package console

import (
	"context"
	"math"
	"net/http"
	"regexp"
	"slices"
	"strings"

	"golang.org/x/sync/errgroup"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/admin/fanout"
	"github.com/mqadmin/mqadmin/internal/admin/readiness"
	"github.com/mqadmin/mqadmin/internal/base/callheader"
	"github.com/mqadmin/mqadmin/internal/mqtt/topic"
)

// topicPage describes a topic or a filter, or has one of the lists of all topics.
type topicPage struct {
	// Topic is the requested topic or filter. Without it, Show selects the list: routes, busiest or retained.
	Topic, Show string
	// Receivers are the sessions that receive its messages.
	Receivers sessionPage
	// IdleGroups are the declared groups that collect its messages, but have no members.
	IdleGroups []*pb.RouteRow
	Routes     []route
	RoutesSum  *pb.ShowRoutesSummary
	Activity   *pb.ShowActivityResponse
	Retained   []*pb.RetainedRow
	// RetainedSum counts them.
	RetainedSum *pb.ShowRetainedSummary
	Error       string
	// Addresses of further pages of each list; empty for none.
	MoreReceivers, MoreRoutes, MoreRetained string
}

// route is a filter with subscribers, and the nodes that they are on.
type route struct {
	*pb.RouteRow
	Nodes []string
	// Subscribers is 0 if they could not be counted in time.
	Subscribers int64
}

// addRoute adds a row, or its node to the same filter's.
func (p *topicPage) addRoute(row *pb.RouteRow) {
	if i := len(p.Routes) - 1; i >= 0 {
		if last := p.Routes[i]; last.GetTopic() == row.GetTopic() && last.GetGroup() == row.GetGroup() && last.GetMountpoint() == row.GetMountpoint() {
			p.Routes[i].Nodes = append(p.Routes[i].Nodes, row.GetNode())
			return
		}
	}
	p.Routes = append(p.Routes, route{RouteRow: row, Nodes: []string{row.GetNode()}})
}

// topics shows the receivers and retained messages of a topic, or one of the lists.
func (s *Console) topics(r *request) error {
	q := r.URL.Query()
	p := topicPage{Topic: q.Get("topic")}
	if q.Has("q") { // a link has the exact topic, but people paste spaces with it
		p.Topic = r.queryText("q")
	}
	var err error
	switch {
	case p.Topic != "":
		req := &pb.ShowSessionsRequest{
			Fields: []string{"client_id", "mountpoint", "node", "is_online", "topic", "qos"}, Limit: pageRows, PageOnly: true, PageToken: q.Get("receivers"),
		}
		selectSubscribers(req, p.Topic)
		if p.Receivers, err = r.showSessions(req); err == nil {
			err = p.findIdleGroups(r)
		}
		if err == nil {
			err = p.showRetained(r, q.Get("retained"))
		}
	case q.Get("show") == "busiest":
		p.Show = "busiest"
		p.Activity, err = pb.NewActivityServiceClient(r.conn).ShowActivity(r.Context(), &pb.ShowActivityRequest{Limit: pageRows})
	case q.Get("show") == "retained" || q.Has("retained"):
		p.Show, err = "retained", p.showRetained(r, q.Get("retained"))
	default:
		p.Show = "routes"
		if err = p.showRoutes(r, q.Get("routes")); err == nil {
			err = p.countSubscribers(r)
		}
	}
	if p.Error, err = separateMistake(err); err != nil {
		return err
	}
	more := func(list, token string) string {
		if token == "" {
			return ""
		}
		return pageURL("topics", list, token, "topic", p.Topic) + "#" + list
	}
	p.MoreReceivers = more("receivers", p.Receivers.Summary.GetNextPageToken())
	p.MoreRoutes = more("routes", p.RoutesSum.GetNextPageToken())
	p.MoreRetained = more("retained", p.RetainedSum.GetNextPageToken())
	s.render(r, http.StatusOK, "topics", "Topics", p)
	return nil
}

// selectSubscribers restricts a request to the subscriptions that match a topic, or at least one topic of a filter.
func selectSubscribers(req *pb.ShowSessionsRequest, filter string) {
	if !topic.HasWildcard(filter) || topic.ValidateFilter(filter, math.MaxInt) != nil { // the API explains an invalid one
		req.Receives = filter
		return
	}
	rest := "(/#)?"
	for _, level := range slices.Backward(strings.Split(innerFilter(filter), "/")) {
		switch level {
		case "#":
			rest = "(/.*)?"
		case "+":
			rest = "/(#|[^/#]*" + rest + ")"
		default:
			rest = `/(#|(\+|` + regexp.QuoteMeta(level) + ")" + rest + ")"
		}
	}
	expression := `^(\$share/[^/]+/)?` + strings.Replace(rest, "/", "", 1) + "$"
	req.Filters = append(req.Filters, &pb.Filter{Field: "topic", Operator: pb.Filter_OPERATOR_MATCH, Value: expression})
}

// parallelCounts is how many filters a page counts at the same time.
const parallelCounts = 4

// countSubscribers counts the subscribers of as many routes as it can within countTimeout.
func (p *topicPage) countSubscribers(r *request) error {
	view, _, err := r.showCluster()
	if err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(r.Context(), countTimeout)
	defer cancel()
	var group errgroup.Group
	group.SetLimit(parallelCounts)
	for i, route := range p.Routes {
		filter := route.GetTopic()
		if route.GetGroup() != "" {
			filter = "$share/" + route.GetGroup() + "/" + filter
		}
		group.Go(func() error {
			if n, ok := r.countSessions(ctx, route.GetTopic(), []*pb.Filter{
				requireEqual("topic", filter), requireEqual("mountpoint", route.GetMountpoint()),
			}, countDownDataNodes(view)); ok {
				p.Routes[i].Subscribers = n
			}
			return nil
		})
	}
	return group.Wait()
}

func (p *topicPage) showRoutes(r *request, token string) error {
	ctx, cancel := context.WithCancel(r.Context())
	defer cancel()
	stream, err := pb.NewRouteServiceClient(r.conn).ShowRoutes(ctx, &pb.ShowRoutesRequest{
		Fields: []string{"topic", "group", "node", "mountpoint"}, Limit: pageRows, PageToken: token,
	})
	return fanout.ReceiveAll(stream, err, func(resp *pb.ShowRoutesResponse) {
		for _, row := range resp.GetRows() {
			p.addRoute(row)
		}
		if resp.GetSummary() != nil {
			p.RoutesSum = resp.GetSummary()
		}
	})
}

func (p *topicPage) findIdleGroups(r *request) error {
	ctx, cancel := context.WithCancel(r.Context())
	defer cancel()
	stream, err := pb.NewRouteServiceClient(r.conn).ShowRoutes(ctx, &pb.ShowRoutesRequest{
		Fields: []string{"topic", "group", "mountpoint"}, Limit: math.MaxUint32, IncludeIdleGroups: true,
		Filters: []*pb.Filter{{Field: "node", Operator: pb.Filter_OPERATOR_NOT_MATCH, Value: "."}},
	})
	return fanout.ReceiveAll(stream, err, func(resp *pb.ShowRoutesResponse) {
		for _, row := range resp.GetRows() {
			if len(p.IdleGroups) < pageRows && (row.GetTopic() == p.Topic || topic.Match(row.GetTopic(), p.Topic)) {
				p.IdleGroups = append(p.IdleGroups, row)
			}
		}
	})
}

func retainedFields() []string {
	return []string{"topic", "mountpoint", "payload", "qos", "payload_size", "publisher", "stored_at", "expires_at"}
}

func (p *topicPage) showRetained(r *request, token string) error {
	ctx, cancel := context.WithCancel(r.Context())
	defer cancel()
	stream, err := pb.NewRetainServiceClient(r.conn).ShowRetained(callheader.WithPreview(ctx, shownPayload), &pb.ShowRetainedRequest{
		Fields: retainedFields(), Limit: pageRows, PageToken: token, TopicFilter: p.Topic,
	})
	return fanout.ReceiveAll(stream, err, func(resp *pb.ShowRetainedResponse) {
		p.Retained = append(p.Retained, resp.GetRows()...)
		if resp.GetSummary() != nil {
			p.RetainedSum = resp.GetSummary()
		}
	})
}

// countDownDataNodes returns the number of nodes whose sessions a list lacks.
func countDownDataNodes(view *pb.ShowClusterResponse) int {
	return len(slices.DeleteFunc(readiness.ListDataNodes(view), (*pb.Member).GetRunning))
}

// unmatched lists the most frequent topics whose messages had no subscriber.
func (s *Console) unmatched(r *request) error {
	resp, err := pb.NewUnmatchedServiceClient(r.conn).ShowUnmatched(r.Context(), &pb.ShowUnmatchedRequest{Limit: pageRows})
	if err != nil {
		return err
	}
	s.render(r, http.StatusOK, "unmatched", "Topics without a subscriber", resp)
	return nil
}

// describeDifference completes a sentence about a subscription that is similar to a topic.
func describeDifference(d pb.TopicDifference) string {
	switch d {
	case pb.TopicDifference_TOPIC_DIFFERENCE_NONE:
		return "matches, but was added later or has No Local"
	case pb.TopicDifference_TOPIC_DIFFERENCE_CASE:
		return "differs only in letter case"
	case pb.TopicDifference_TOPIC_DIFFERENCE_SLASH:
		return "differs only in a slash"
	default:
		return "differs only in letter case and a slash"
	}
}

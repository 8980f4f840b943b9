package console

import (
	"context"
	"net/http"
	"net/url"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/admin"
)

// topicPage describes a topic or a filter.
type topicPage struct {
	// Topic is the requested topic or filter.
	Topic string
	// Receivers are the sessions that receive its messages.
	Receivers sessionPage
	Routes    []route
	RoutesSum *pb.ShowRoutesSummary
	Retained  []*pb.RetainedRow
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
}

// addRoute adds a row, or its node to the same filter's.
func (p *topicPage) addRoute(row *pb.RouteRow) {
	if i := len(p.Routes) - 1; i >= 0 {
		if last := p.Routes[i]; last.GetTopic() == row.GetTopic() && last.GetGroup() == row.GetGroup() && last.GetMountpoint() == row.GetMountpoint() {
			p.Routes[i].Nodes = append(p.Routes[i].Nodes, row.GetNode())
			return
		}
	}
	p.Routes = append(p.Routes, route{row, []string{row.GetNode()}})
}

// topics shows the receivers of a topic, filters with subscribers, and retained messages.
func (s *Console) topics(r *request) error {
	q := r.URL.Query()
	p := topicPage{Topic: q.Get("topic")}
	more := func(list, token string) string {
		if token == "" {
			return ""
		}
		v := url.Values{list: {token}}
		if p.Topic != "" {
			v.Set("topic", p.Topic)
		}
		return Path + "topics?" + v.Encode() + "#" + list
	}
	var err error
	if p.Topic != "" {
		p.Receivers, err = r.showSessions(&pb.ShowSessionsRequest{
			Fields: []string{"client_id", "mountpoint", "node", "is_online", "topic", "qos"}, Receives: p.Topic, Limit: pageRows, PageOnly: true, PageToken: q.Get("receivers"),
		})
		p.MoreReceivers = more("receivers", p.Receivers.Summary.GetNextPageToken())
	} else {
		err = p.showRoutes(r, q.Get("routes"))
		p.MoreRoutes = more("routes", p.RoutesSum.GetNextPageToken())
	}
	if err == nil {
		err = p.showRetained(r, q.Get("retained"))
		p.MoreRetained = more("retained", p.RetainedSum.GetNextPageToken())
	}
	if err != nil && statusOfError(err) != http.StatusBadRequest {
		return err
	}
	if err != nil {
		p.Error = sentence(messageOf(err))
	}
	s.render(r, http.StatusOK, "topics", "Topics", p)
	return nil
}

func (p *topicPage) showRoutes(r *request, token string) error {
	ctx, cancel := context.WithCancel(r.Context())
	defer cancel()
	stream, err := pb.NewRouteServiceClient(r.conn).ShowRoutes(ctx, &pb.ShowRoutesRequest{
		Fields: []string{"topic", "group", "node", "mountpoint"}, Limit: pageRows, PageToken: token,
	})
	return receiveAll(stream, err, func(resp *pb.ShowRoutesResponse) {
		for _, row := range resp.GetRows() {
			p.addRoute(row)
		}
		if resp.GetSummary() != nil {
			p.RoutesSum = resp.GetSummary()
		}
	})
}

func (p *topicPage) showRetained(r *request, token string) error {
	ctx, cancel := context.WithCancel(r.Context())
	defer cancel()
	stream, err := pb.NewRetainServiceClient(r.conn).ShowRetained(admin.WithPreview(ctx, shownPayload), &pb.ShowRetainedRequest{
		Fields: []string{"topic", "mountpoint", "payload", "qos", "payload_size", "publisher", "expires_at"}, Limit: pageRows, PageToken: token, TopicFilter: p.Topic,
	})
	return receiveAll(stream, err, func(resp *pb.ShowRetainedResponse) {
		p.Retained = append(p.Retained, resp.GetRows()...)
		if resp.GetSummary() != nil {
			p.RetainedSum = resp.GetSummary()
		}
	})
}

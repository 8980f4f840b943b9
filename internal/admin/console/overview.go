package console

import (
	"context"
	"math"
	"net/http"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
)

// overviewPage is the cluster at a glance.
type overviewPage struct {
	Cluster  *pb.ShowClusterResponse
	Problems []problem
	Charts   []chart
	Nodes    []nodeLines
	// Sessions and Queued are of all members that answer.
	Sessions, Queued int64
}

// Members is the number of all members.
func (p overviewPage) Members() int64 { return int64(len(p.Cluster.GetMembers())) }

// Running is the number of members that run.
func (p overviewPage) Running() (n int) {
	for _, m := range p.Cluster.GetMembers() {
		if m.GetRunning() {
			n++
		}
	}
	return n
}

// nodeLines are the figures of one node.
type nodeLines struct {
	Node  string
	Lines []line
	// Error is why there are none.
	Error string
}

// overview shows problems and charts.
func (s *Console) overview(r *request) error {
	view, running, err := r.showCluster()
	if err != nil {
		return err
	}
	p := overviewPage{Cluster: view}
	for _, m := range view.GetMembers() {
		p.Sessions += m.GetSessions()
		p.Queued += m.GetQueued()
	}
	answers := askAll(r.Context(), running, func(ctx context.Context, name string) (state, error) { return s.stateOf(ctx, r, name) })
	byName := map[string][]line{}
	for _, m := range view.GetMembers() {
		n := nodeLines{Node: m.GetNode(), Error: "The node is down."}
		for _, a := range answers {
			if a.Node != m.GetNode() {
				continue
			}
			if n.Error = a.Error(); n.Error == "" && len(a.Value.lines) == 0 {
				n.Error = "The node's version does not record a history."
			}
			for _, l := range a.Value.lines {
				byName[l.Name] = append(byName[l.Name], l)
			}
			if n.Error == "" {
				n.Lines = a.Value.small()
			}
		}
		p.Nodes = append(p.Nodes, n)
	}
	p.Charts = charts(byName)
	p.Problems = problemsOf(view, answers, s.queuesNearLimit(r, p.Queued))
	s.render(r, http.StatusOK, "overview", "Overview", p)
	return nil
}

// charts are those of the cluster.
func charts(byName map[string][]line) []chart {
	total := func(label string, names ...string) line {
		var all []line
		for _, n := range names {
			all = append(all, byName[n]...)
		}
		return sum(label, all...)
	}
	return []chart{
		{ID: "messages", Title: "Messages", Unit: "/s", IsWide: true, Lines: []line{total("in", "mqtt_publish_received"), total("out", "mqtt_publish_sent")}},
		{ID: "online", Title: "Clients", Lines: []line{total("connected", "total_active_connections")}},
		{
			ID: "connects", Title: "Connection attempts", Unit: "/s",
			Lines: []line{total("attempts", "mqtt_connect_received"), total("refused", "mqtt_connack_refused")},
		},
		{ID: "waiting", Title: "Waiting messages", Lines: []line{total("in queues", "queue_message_waiting")}},
		{
			ID: "dropped", Title: "Dropped messages", Unit: "/s",
			Lines: []line{total("queue full", "queue_message_drop"), total("expired or session ended", "queue_message_expired", "queue_message_unhandled")},
		},
	}
}

// state is the part of a node's description for the overview.
type state struct {
	facts
	lines map[string]line
	// gauges show problems, see alarms.
	gauges map[string]int64
}

// small are the lines that a node has beside its name.
func (s state) small() []line {
	drops := sum("", s.lines["queue_message_drop"], s.lines["queue_message_expired"], s.lines["queue_message_unhandled"])
	return []line{s.lines["mqtt_publish_received"], s.lines["mqtt_publish_sent"], s.lines["total_active_connections"], s.lines["queue_message_waiting"], drops}
}

// recent is how many events a node counted within the last steps.
func (s state) recent(name string, steps int) int64 {
	n := 0.0
	values := s.lines[name].Values
	for _, v := range values[max(len(values)-steps, 0):] {
		if !math.IsNaN(v) {
			n += v * chartStep.Seconds()
		}
	}
	return int64(math.Round(n))
}

func (s *Console) stateOf(ctx context.Context, r *request, name string) (st state, err error) {
	names := factMetrics()
	for _, a := range alarms() {
		names = append(names, a.metric)
	}
	resp, err := pb.NewMetricsServiceClient(r.conn).ShowMetrics(ctx, &pb.ShowMetricsRequest{Names: names, History: true})
	if err != nil {
		return st, err
	}
	st.take(resp.GetMetrics())
	st.lines, st.gauges = linesOf(resp.GetHistory()), map[string]int64{}
	for _, m := range resp.GetMetrics() {
		st.gauges[m.GetName()] += m.GetValue()
	}
	st.Certificates, err = s.certificatesOf(ctx, r, name)
	return st, err
}

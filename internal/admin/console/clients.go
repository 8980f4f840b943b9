package console

import (
	"context"
	"net/http"
	"net/url"
	"regexp"
	"slices"
	"strings"
	"time"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
)

// pageRows is how many rows a list has on a page.
const pageRows = 50

// countTimeout is how long a page waits for a count. Counting many sessions is slow on purpose, so that it does not
// delay messages.
const countTimeout = time.Second

// clientSearch has the criteria of a search and its results.
type clientSearch struct {
	// Text is searched for in the field By: client, user, address or topic.
	Text, By string
	// State is online, offline or empty for both. Node is empty for all nodes.
	State, Node string
	// Order is the key of a column.
	Order        string
	IsDescending bool
	Nodes        []option
	Found        sessionPage
	// Total is the number of matching clients. If counting took too long, it is a lower bound and CountURL is set.
	Total    int64
	CountURL string
	Error    string
	// First and Next are addresses of other pages; empty for none.
	First, Next string
	// IsLive: asking again costs little.
	IsLive bool
	query  url.Values
}

// searchFields are the fields that a text is searched for in.
var searchFields = map[string]string{"client": "client_id", "user": "user", "address": "peer_host"}

// column is a column of the list of clients.
type column struct {
	key, field, Label string
	// isDescending is the direction of the first click.
	isDescending, IsNumber bool
	// URL sorts the list by the column. Sorted is the value of aria-sort, or empty.
	URL, Sorted string
}

func clientColumns() []column {
	return []column{
		{field: "client_id", Label: "Client"},
		{key: "state", field: "is_online", Label: "State", isDescending: true},
		{key: "user", field: "user", Label: "User"},
		{key: "address", field: "peer_host", Label: "Address"},
		{key: "node", field: "node", Label: "Node"},
		{key: "waiting", field: "queue_size", Label: "Queued", isDescending: true, IsNumber: true},
		{key: "dropped", field: "dropped_messages", Label: "Dropped", isDescending: true, IsNumber: true},
		{key: "connected", field: "session_started_at", Label: "Connected", isDescending: true},
		{key: "offline", field: "offline_since", Label: "Disconnected"},
	}
}

// Columns returns the headers of the list. A click on the sorted column reverses the order.
func (p *clientSearch) Columns() []column {
	columns := clientColumns()
	for i, c := range columns {
		if c.key == p.Order {
			c.isDescending, columns[i].Sorted = !p.IsDescending, "ascending"
			if p.IsDescending {
				columns[i].Sorted = "descending"
			}
		}
		direction := "asc"
		if c.isDescending {
			direction = "desc"
		}
		columns[i].URL = p.link("order", c.key, "dir", direction)
	}
	return columns
}

// Orders returns the columns as choices, for small screens, which do not show the headers.
func (p *clientSearch) Orders() (choices []option) {
	for _, c := range clientColumns() {
		choices = append(choices, option{c.key, c.Label, c.key == p.Order})
	}
	return choices
}

// IsFiltered reports whether the search leaves out any clients.
func (p *clientSearch) IsFiltered() bool { return p.Text != "" || p.State != "" || p.Node != "" }

// link returns the address of the first page of this search, with some parameters replaced.
func (p *clientSearch) link(namesAndValues ...string) string {
	var kept []string
	for _, name := range []string{"q", "by", "state", "node", "order", "dir"} {
		kept = append(kept, name, p.query.Get(name))
	}
	return pageURL("clients", append(kept, namesAndValues...)...)
}

// clientFields are those of a list of clients.
func clientFields() []string {
	return []string{
		"client_id", "mountpoint", "node", "user", "peer_host", "peer_port", "is_online", "queue_size", "dropped_messages", "session_started_at", "offline_since",
	}
}

// buildRequest returns the request for the search. It replaces invalid criteria with their defaults.
func (p *clientSearch) buildRequest() *pb.ShowSessionsRequest {
	req := &pb.ShowSessionsRequest{Fields: clientFields(), Limit: pageRows, PageOnly: true, PageToken: p.query.Get("page")}
	filter := func(field string, op pb.Filter_Operator, value string) {
		req.Filters = append(req.Filters, &pb.Filter{Field: field, Operator: op, Value: value})
	}
	switch field := searchFields[p.By]; {
	case p.Text == "":
	case p.By == "topic":
		selectSubscribers(req, p.Text)
	case field == "":
		p.By = "client"
		fallthrough
	default:
		filter(searchFields[p.By], pb.Filter_OPERATOR_MATCH, searchExpression(p.Text))
	}
	switch p.State {
	case "online":
		filter("is_online", pb.Filter_OPERATOR_EQUAL, "true")
	case "offline":
		filter("is_online", pb.Filter_OPERATOR_EQUAL, "false")
	default:
		p.State = ""
	}
	if p.Node != "" {
		filter("node", pb.Filter_OPERATOR_EQUAL, p.Node)
	}
	columns := clientColumns()
	c := columns[max(slices.IndexFunc(columns, func(c column) bool { return c.key == p.Order }), 0)]
	direction := p.query.Get("dir")
	p.Order, p.IsDescending = c.key, direction == "desc" || direction != "asc" && c.isDescending
	if c.key != "" || p.IsDescending { // the default order needs no sorting
		req.OrderBy = []*pb.Order{{Field: c.field, Descending: p.IsDescending}}
	}
	return req
}

// clients lists sessions.
func (s *Console) clients(r *request) error {
	q := r.URL.Query()
	p := &clientSearch{Text: r.queryText("q"), By: q.Get("by"), State: q.Get("state"), Node: q.Get("node"), Order: q.Get("order"), query: q}
	view, _, err := r.showCluster()
	if err != nil {
		return err
	}
	p.Nodes = listNodeOptions(view, p.Node)
	req := p.buildRequest()
	p.IsLive = !p.IsFiltered() && len(req.GetOrderBy()) == 0
	p.Found, err = r.showSessions(req)
	if p.Error, err = separateMistake(err); err != nil {
		return err
	}
	if p.Error == "" {
		p.countClients(r, view, req)
	}
	if p.Found.HasMore() {
		p.Next = p.link("page", p.Found.Summary.GetNextPageToken())
	}
	if q.Get("page") != "" {
		p.First = p.link()
	}
	s.render(r, http.StatusOK, "clients", "Clients", p)
	return nil
}

// countClients sets the total. It searches a second time only if neither the page nor the nodes provide the number.
func (p *clientSearch) countClients(r *request, view *pb.ShowClusterResponse, req *pb.ShowSessionsRequest) {
	summary := p.Found.Summary
	p.Total = int64(summary.GetBefore() + summary.GetShown())
	switch {
	case !p.Found.HasMore():
	case p.Text == "" && p.State == "":
		var sessions int64
		for _, m := range view.GetMembers() {
			if p.Node == "" || p.Node == m.GetNode() {
				sessions += m.GetSessions()
			}
		}
		p.Total = max(p.Total, sessions)
	default:
		ctx := r.Context()
		if !p.query.Has("count") {
			var cancel context.CancelFunc
			ctx, cancel = context.WithTimeout(ctx, countTimeout)
			defer cancel()
		}
		if total, ok := r.countSessions(ctx, req.GetReceives(), req.GetFilters(), len(summary.GetFailures())); ok {
			p.Total = max(p.Total, total)
		} else {
			p.CountURL = p.link("count", "all")
		}
	}
}

// countSessions returns the number of matching rows. It fails if more than the given number of nodes do not respond.
func (r *request) countSessions(ctx context.Context, receives string, filters []*pb.Filter, missingNodes int) (int64, bool) {
	req := &pb.ShowSessionsRequest{Fields: []string{"client_id"}, Limit: 1, Receives: receives, Filters: filters}
	found, err := newInternalRequest(ctx, r.conn).showSessions(req)
	return int64(found.Summary.GetTotal()), err == nil && len(found.Summary.GetFailures()) <= missingNodes && found.Summary.GetSkipped() == 0
}

// The searches of all pages use the following syntax.

// searchExpression is the regular expression of a text as people write it. A text in quotation marks must match exactly. Any other
// is found in any letter case, and anywhere unless it has a *, which stands for any characters.
func searchExpression(text string) string {
	if len(text) > 2 && text[0] == '"' && text[len(text)-1] == '"' {
		return "^" + regexp.QuoteMeta(text[1:len(text)-1]) + "$"
	}
	flags := ""
	if strings.ToLower(text) != strings.ToUpper(text) { // the nodes search faster without it
		flags = "(?i)"
	}
	parts := strings.Split(text, "*")
	for i, p := range parts {
		parts[i] = regexp.QuoteMeta(p)
	}
	switch {
	case len(parts) == 1:
		return flags + parts[0]
	case parts[len(parts)-1] == "":
		return flags + "^" + strings.Join(parts[:len(parts)-1], ".*")
	}
	return flags + "^" + strings.Join(parts, ".*") + "$"
}

// compileSearch is searchExpression for the lists that the console filters itself.
func compileSearch(text string) *regexp.Regexp {
	expression, err := regexp.Compile(searchExpression(strings.ToValidUTF8(text, "\uFFFD")))
	if err != nil { // the text is too long for an expression
		return matchesNothing
	}
	return expression
}

var (
	matchesNothing = regexp.MustCompile(`$.^`)
	searchTerm     = regexp.MustCompile(`"[^"]+"|\S+`)
)

// compileTerms returns an expression for each word, and for each text in quotation marks.
func compileTerms(text string) (terms []*regexp.Regexp) {
	for _, term := range searchTerm.FindAllString(text, -1) {
		terms = append(terms, compileSearch(term))
	}
	return terms
}

package console

import (
	"context"
	"net/http"
	"net/url"
	"regexp"
	"slices"
	"strings"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/admin"
)

// pageRows is how many rows a list has on a page.
const pageRows = 50

// clientSearch has the criteria of a search and its results.
type clientSearch struct {
	// Text is searched for in the field By: client, user, address or topic.
	Text, By string
	// State is online, offline or empty for both, Order a field.
	State, Order string
	Found        sessionPage
	Error        string
	// First and Next are addresses of other pages; empty for none.
	First, Next string
	// IsLive: asking again costs little.
	IsLive bool
}

// searchFields are the fields that a text is searched for in.
var searchFields = map[string]string{"client": "client_id", "user": "user", "address": "peer_host"}

// searchOrders are fields by which clients can be ordered, the greatest value first.
var searchOrders = map[string]string{"waiting": "queue_size", "dropped": "dropped_messages", "connected": "session_started_at"}

// clientFields are those of a list of clients.
func clientFields() []string {
	return []string{"client_id", "mountpoint", "node", "user", "peer_host", "peer_port", "is_online", "queue_size", "dropped_messages", "session_started_at", "offline_since"}
}

// clients lists sessions.
func (s *Console) clients(r *request) error {
	q := r.URL.Query()
	p := clientSearch{Text: q.Get("q"), By: q.Get("by"), State: q.Get("state"), Order: q.Get("order")}
	req := &pb.ShowSessionsRequest{Fields: clientFields(), Limit: pageRows, PageOnly: true, PageToken: q.Get("page")}
	filter := func(field string, op pb.Filter_Operator, value string) {
		req.Filters = append(req.Filters, &pb.Filter{Field: field, Operator: op, Value: value})
	}
	switch field := searchFields[p.By]; {
	case p.Text == "":
	case p.By == "topic":
		req.Receives = p.Text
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
	}
	if field, ok := searchOrders[p.Order]; ok {
		req.OrderBy = []*pb.Order{{Field: field, Descending: true}}
	}
	p.IsLive = len(req.GetFilters()) == 0 && len(req.GetOrderBy()) == 0 && len(q.Get("q")) < longestID
	found, err := r.showSessions(req)
	if err != nil && statusOfError(err) != http.StatusBadRequest {
		return err
	}
	if err != nil {
		p.Error = sentence(messageOf(err))
	}
	p.Found = found
	link := func(token string) string {
		v := url.Values{}
		for name, values := range q {
			if name != "page" && values[0] != "" {
				v.Set(name, values[0])
			}
		}
		if token != "" {
			v.Set("page", token)
		}
		return Path + "clients?" + v.Encode()
	}
	if found.HasMore() {
		p.Next = link(found.Summary.GetNextPageToken())
	}
	if q.Get("page") != "" {
		p.First = link("")
	}
	s.render(r, http.StatusOK, "clients", "Clients", p)
	return nil
}

// searchExpression is the regular expression of a text as people write it: found anywhere,
// with * for any characters, and from the beginning if it ends with one.
func searchExpression(text string) string {
	parts := strings.Split(text, "*")
	for i, p := range parts {
		parts[i] = regexp.QuoteMeta(p)
	}
	if len(parts) == 1 {
		return parts[0]
	}
	if parts[len(parts)-1] == "" { // abc* is looked up
		return "^" + strings.Join(parts[:len(parts)-1], ".*")
	}
	return "^" + strings.Join(parts, ".*") + "$"
}

// clientPage describes one client.
type clientPage struct {
	Mountpoint, ID string
	// Session has the fields of the session; Connections one row for each connection.
	Session     *pb.SessionRow
	Connections []*pb.SessionRow
	// Subscriptions and Messages are the first ones.
	Subscriptions   sessionPage
	Messages        []*pb.QueueRow
	HasMoreMessages bool
	// QueueError is why there are no messages.
	QueueError string
	// Losses are of a day, by reason; Events the latest.
	Losses []*pb.Loss
	Events []*pb.Event
	// Failures name members that did not answer.
	Failures []*pb.NodeFailure
	// Done confirms the last action on the client.
	Done string
}

// IsKnown reports whether there is a session.
func (p clientPage) IsKnown() bool { return p.Session != nil }

// IsElsewhere reports whether the session may be on a member that did not answer.
func (p clientPage) IsElsewhere() bool { return !p.IsKnown() && len(p.Failures) > 0 }

// FormerHosts returns the other nodes on which the client was, according to the events.
func (p clientPage) FormerHosts() (nodes []string) {
	for _, e := range p.Events {
		if e.GetType() == pb.EventType_EVENT_TYPE_CLIENT_CONNECTED && e.GetNode() != p.Session.GetNode() && !slices.Contains(nodes, e.GetNode()) {
			nodes = append(nodes, e.GetNode())
		}
	}
	return nodes
}

// InFlight is the number of messages that wait for the client's acknowledgement.
func (p clientPage) InFlight() (n int64) {
	for _, c := range p.Connections {
		n += c.GetWaitingAcks()
	}
	return n
}

// InFlightBytes is their size.
func (p clientPage) InFlightBytes() (n int64) {
	for _, c := range p.Connections {
		n += c.GetWaitingAcksBytes()
	}
	return n
}

// Waiting is the number of messages that were not sent yet.
func (p clientPage) Waiting() int64 {
	return p.Session.GetOfflineMessages() + p.Session.GetOnlineMessages()
}

// FormerNodes are the nodes that may have messages for it.
func (p clientPage) FormerNodes() []string {
	if p.Session.GetMissingNodes() == "" {
		return nil
	}
	return strings.Split(p.Session.GetMissingNodes(), ",")
}

// done are the texts behind a redirect.
var done = map[string]string{
	"disconnected": "The client was disconnected.",
	"deleted":      "The session was deleted, with its subscriptions and messages.",
	"nothing":      "There was no connection to close.",
	"purged":       "The queue was cleared.",
	"banned":       "The ban is now active on all nodes.",
	"unbanned":     "The ban was deleted.",
}

// client shows one client.
func (s *Console) client(r *request) error {
	p := clientPage{Done: done[r.URL.Query().Get("done")]}
	p.Mountpoint, p.ID = clientOf(r.URL.Query())
	ask := func(limit uint32, fields ...string) (sessionPage, error) {
		return r.showSessions(&pb.ShowSessionsRequest{Fields: fields, Limit: limit, PageOnly: true, Filters: []*pb.Filter{
			{Field: "client_id", Operator: pb.Filter_OPERATOR_EQUAL, Value: p.ID},
			{Field: "mountpoint", Operator: pb.Filter_OPERATOR_EQUAL, Value: p.Mountpoint},
		}})
	}
	found, err := ask(pageRows, "node", "is_online", "statename", "clean_session", "deliver_mode", "is_plugin", "queue_started_at", "offline_messages", "online_messages", "dropped_messages",
		"offline_since", "offline_reason", "missing_nodes", "user", "peer_host", "peer_port", "protocol", "waiting_acks", "waiting_acks_bytes", "session_started_at")
	if err != nil {
		return err
	}
	p.Failures = found.Summary.GetFailures()
	code := http.StatusNotFound
	if p.IsElsewhere() {
		code = http.StatusServiceUnavailable
	}
	if len(found.Rows) > 0 {
		code, p.Session = http.StatusOK, found.Rows[0]
		for _, row := range found.Rows {
			if row.PeerHost != nil {
				p.Connections = append(p.Connections, row)
			}
		}
		if p.Subscriptions, err = ask(2*pageRows, "topic", "qos", "rap", "no_local"); err != nil {
			return err
		}
		if err := p.showQueue(r); status.Code(err) != codes.NotFound { // it may have ended just now
			p.QueueError = sentence(messageOf(err))
		}
	}
	// A page is worth showing without these: an older member does not have them.
	p.Losses, _ = r.lossesOf(p.Mountpoint, p.ID)
	p.Events, _, _ = r.latestEvents(&pb.WatchEventsRequest{Limit: new(uint32(clientEvents)), ClientId: p.ID, Mountpoint: &p.Mountpoint})
	s.render(r, code, "client", name(p.ID), p)
	return nil
}

func (p *clientPage) showQueue(r *request) error {
	ctx, cancel := context.WithCancel(r.Context())
	defer cancel()
	stream, err := pb.NewQueueServiceClient(r.conn).ShowQueue(admin.WithPreview(ctx, shownPayload), &pb.ShowQueueRequest{
		ClientId: p.ID, Mountpoint: p.Mountpoint, Limit: pageRows, Fields: []string{"state", "qos", "topic", "payload", "payload_size"},
	})
	return receiveAll(stream, err, func(resp *pb.ShowQueueResponse) {
		p.Messages = append(p.Messages, resp.GetRows()...)
		p.HasMoreMessages = resp.GetSummary().GetNextPageToken() != ""
	})
}

// purge deletes the messages that wait for a client.
func (s *Console) purge(r *request) error {
	mountpoint, id := r.formText("mountpoint"), r.formText("id")
	if _, err := pb.NewQueueServiceClient(r.conn).PurgeQueue(r.Context(), &pb.PurgeQueueRequest{ClientId: id, Mountpoint: mountpoint}); err != nil {
		return err
	}
	http.Redirect(r.w, r.Request, clientURL(mountpoint, id)+"&done=purged", http.StatusSeeOther)
	return nil
}

// disconnect ends a client's connection, and its session if the form says so.
func (s *Console) disconnect(r *request) error {
	mountpoint, id, cleanup := r.formText("mountpoint"), r.formText("id"), r.PostForm.Get("cleanup") != ""
	resp, err := pb.NewSessionServiceClient(r.conn).DisconnectSession(r.Context(), &pb.DisconnectSessionRequest{ClientId: id, Mountpoint: mountpoint, Cleanup: cleanup})
	if err != nil {
		return err
	}
	what := "nothing"
	switch {
	case resp.GetCleaned():
		what = "deleted"
	case resp.GetDisconnected():
		what = "disconnected"
	}
	http.Redirect(r.w, r.Request, clientURL(mountpoint, id)+"&done="+what, http.StatusSeeOther)
	return nil
}

// at is a time in Unix milliseconds; 0 is none.
func at(ms int64) time.Time {
	if ms == 0 {
		return time.Time{}
	}
	return time.UnixMilli(ms)
}

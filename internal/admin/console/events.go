package console

import (
	"context"
	"net/http"
	"slices"
	"strings"
	"time"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/admin/fanout"
	"github.com/mqadmin/mqadmin/internal/admin/payloadlimit"
)

// eventPage has the recent events.
type eventPage struct {
	// Kind is a key of eventKinds, ClientID the id of a client; each may be empty for all.
	Kind, ClientID string
	// Search has words that each event must contain.
	Search  string
	Events  []*pb.Event
	Missing []string
}

// IsFull reports whether there may be earlier events.
func (p eventPage) IsFull() bool { return len(p.Events) == shownEvents }

// searchTimeout is how long the nodes may take to send all their events.
const searchTimeout = 15 * time.Second

// shownEvents is how many events the page has, and the page of a client.
const (
	shownEvents  = 200
	clientEvents = 10
)

// eventTextSize is the number of bytes that are fetched of each text in an event. A link with a longer client
// id would exceed the default limit of a request line anyway.
const eventTextSize = 8000

// eventKinds are groups of events that people ask for.
var eventKinds = []struct {
	key, label string
	types      []pb.EventType
}{
	{"", "All", nil},
	{"refused", "Refused clients", []pb.EventType{
		pb.EventType_EVENT_TYPE_CLIENT_REFUSED, pb.EventType_EVENT_TYPE_CLIENT_SLOWED, pb.EventType_EVENT_TYPE_CONNECTION_FAILED,
	}},
	{"denied", "Denied topics", []pb.EventType{pb.EventType_EVENT_TYPE_PUBLISH_DENIED, pb.EventType_EVENT_TYPE_SUBSCRIBE_DENIED}},
	{"clients", "Connections", []pb.EventType{
		pb.EventType_EVENT_TYPE_CLIENT_CONNECTED, pb.EventType_EVENT_TYPE_CLIENT_DISCONNECTED, pb.EventType_EVENT_TYPE_SESSION_TAKEN_OVER,
	}},
	{"cluster", "Cluster", []pb.EventType{
		pb.EventType_EVENT_TYPE_MEMBER_JOINED, pb.EventType_EVENT_TYPE_MEMBER_LEFT, pb.EventType_EVENT_TYPE_MEMBER_REACHED, pb.EventType_EVENT_TYPE_MEMBER_LOST,
		pb.EventType_EVENT_TYPE_LEADER_CHANGED, pb.EventType_EVENT_TYPE_LISTENER_STARTED, pb.EventType_EVENT_TYPE_LISTENER_STOPPED,
	}},
}

// Tabs are links to the other kinds.
func (p eventPage) Tabs() []tab {
	var out []tab
	for _, k := range eventKinds {
		out = append(out, tab{k.label, pageURL("events", "kind", k.key, "client", p.ClientID, "q", p.Search), k.key == p.Kind})
	}
	return out
}

// events shows the latest events, the newest first.
func (s *Console) events(r *request) error {
	q := r.URL.Query()
	p := eventPage{Kind: q.Get("kind"), ClientID: q.Get("client"), Search: r.queryText("q")}
	req := &pb.WatchEventsRequest{ClientId: p.ClientID}
	for _, k := range eventKinds {
		if k.key == p.Kind {
			req.Types = k.types
		}
	}
	var err error
	if p.Events, p.Missing, err = r.latestEvents(req, shownEvents, p.Search); err != nil {
		return err
	}
	s.render(r, http.StatusOK, "events", "Events", p)
	return nil
}

// latestEvents returns up to limit events that match a search, the newest first, and the members without an answer.
func (r *request) latestEvents(req *pb.WatchEventsRequest, limit int, search string) (events []*pb.Event, missing []string, err error) {
	terms, timeout := strings.Fields(strings.ToLower(search)), searchTimeout
	if len(terms) == 0 {
		req.Limit, timeout = new(uint32(limit)), fanout.NodeTimeout
	}
	ctx, cancel := context.WithTimeout(r.Context(), timeout)
	defer cancel()
	stream, err := pb.NewEventServiceClient(r.conn).WatchEvents(payloadlimit.With(ctx, eventTextSize), req)
	err = fanout.ReceiveAll(stream, err, func(resp *pb.WatchEventsResponse) {
		if e := resp.GetEvent(); e != nil && hasTerms(e, terms) {
			events = append(events, e)
			events = events[max(len(events)-limit, 0):]
		}
		if resp.GetMissingNode() != "" {
			missing = append(missing, resp.GetMissingNode())
		}
	})
	slices.Reverse(events)
	return events, missing, err
}

// hasTerms reports whether the row of an event has each of the terms, which are in lower case.
func hasTerms(e *pb.Event, terms []string) bool {
	row := strings.ToLower(strings.Join([]string{
		eventText(e.GetType()), strings.TrimPrefix(e.GetType().String(), "EVENT_TYPE_"),
		e.GetClientId(), e.GetUser(), e.GetTopic(), e.GetReason(), e.GetAddress(), e.GetMember(), e.GetNode(),
	}, " "))
	return !slices.ContainsFunc(terms, func(term string) bool { return !strings.Contains(row, term) })
}

// eventWords turns the name of an event type into the words of the console.
var eventWords = strings.NewReplacer("member_lost", "node unreachable", "member_reached", "node reachable", "member", "node", "_", " ")

// eventText is the kind of an event for people.
func eventText(t pb.EventType) string {
	text := strings.TrimPrefix(strings.TrimPrefix(t.String(), "EVENT_TYPE_"), "CLIENT_")
	return eventWords.Replace(strings.ToLower(text))
}

// eventState is the colour of an event.
func eventState(t pb.EventType) string {
	switch t {
	case pb.EventType_EVENT_TYPE_CLIENT_REFUSED, pb.EventType_EVENT_TYPE_MEMBER_LOST, pb.EventType_EVENT_TYPE_MESSAGES_DROPPED,
		pb.EventType_EVENT_TYPE_CONNECTION_FAILED:
		return "bad"
	case pb.EventType_EVENT_TYPE_CLIENT_SLOWED, pb.EventType_EVENT_TYPE_LISTENER_STOPPED, pb.EventType_EVENT_TYPE_MEMBER_LEFT, pb.EventType_EVENT_TYPE_BAN_ADDED,
		pb.EventType_EVENT_TYPE_PUBLISH_DENIED, pb.EventType_EVENT_TYPE_SUBSCRIBE_DENIED:
		return "warn"
	case pb.EventType_EVENT_TYPE_CLIENT_DISCONNECTED, pb.EventType_EVENT_TYPE_BAN_ENDED:
		return ""
	default:
		return "ok"
	}
}

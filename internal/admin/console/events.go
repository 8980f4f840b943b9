package console

import (
	"cmp"
	"context"
	"net"
	"net/http"
	"regexp"
	"slices"
	"strings"
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/admin/fanout"
	"github.com/mqadmin/mqadmin/internal/base/callheader"
)

// eventPage has the recent events.
type eventPage struct {
	// Kind is a key of eventKinds, ClientID the id of a client; each may be empty for all.
	Kind, ClientID string
	// Search has words that each event must contain.
	Search  string
	Events  []*pb.Event
	Missing []string
	// Oldest is the time of the oldest event that was read. IsFull: the nodes may have earlier ones.
	Oldest time.Time
	IsFull bool
}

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
	if n := len(p.Events); n > 0 {
		p.Oldest, p.IsFull = p.Events[n-1].GetTime().AsTime(), n == shownEvents
	}
	p.Events = foldRefusals(p.Events)
	s.render(r, http.StatusOK, "events", "Events", p)
	return nil
}

// latestEvents returns up to limit events that match a search, the newest first, and the members without an answer.
func (r *request) latestEvents(req *pb.WatchEventsRequest, limit int, search string) (events []*pb.Event, missing []string, err error) {
	terms, timeout := compileTerms(search), searchTimeout
	if len(terms) == 0 {
		req.Limit, timeout = new(uint32(limit)), fanout.NodeTimeout
	}
	ctx, cancel := context.WithTimeout(r.Context(), timeout)
	defer cancel()
	stream, err := pb.NewEventServiceClient(r.conn).WatchEvents(callheader.WithPreview(ctx, eventTextSize), req)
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

// hasTerms reports whether each of the terms matches a field of an event.
func hasTerms(e *pb.Event, terms []*regexp.Regexp) bool {
	fields := []string{
		eventText(e.GetType()), strings.TrimPrefix(e.GetType().String(), "EVENT_TYPE_"),
		e.GetClientId(), e.GetUser(), e.GetTopic(), e.GetReason(), e.GetAddress(), e.GetMember(), e.GetNode(),
	}
	return !slices.ContainsFunc(terms, func(term *regexp.Regexp) bool { return !slices.ContainsFunc(fields, term.MatchString) })
}

// foldRefusals counts equal refusals and denials in the newest of them. It ignores the client IDs where a node has done so. The events are
// ordered from the newest to the oldest.
func foldRefusals(events []*pb.Event) (folded []*pb.Event) {
	kinds := []pb.EventType{pb.EventType_EVENT_TYPE_CLIENT_REFUSED, pb.EventType_EVENT_TYPE_PUBLISH_DENIED, pb.EventType_EVENT_TYPE_SUBSCRIBE_DENIED}
	type cause [7]string
	type rowKey struct {
		cause    cause
		clientID string
	}
	findCause := func(e *pb.Event) cause {
		host, _, _ := net.SplitHostPort(e.GetAddress()) // empty for a client without an address
		return cause{e.GetType().String(), e.GetNode(), e.GetMountpoint(), e.GetUser(), e.GetTopic(), e.GetReason(), host}
	}
	hasManyClients, newest := map[cause]bool{}, map[rowKey]*pb.Event{}
	for _, e := range events {
		hasManyClients[findCause(e)] = hasManyClients[findCause(e)] || e.GetOtherClients()
	}
	for _, e := range events {
		key := rowKey{findCause(e), e.GetClientId()}
		if hasManyClients[key.cause] {
			key.clientID = ""
		}
		row := newest[key]
		if row == nil || !slices.Contains(kinds, e.GetType()) {
			folded, newest[key] = append(folded, e), e
			continue
		}
		row.Repeats += e.GetRepeats() + 1
		row.OtherClients = hasManyClients[key.cause]
		row.LastRepeatTime, row.Time = findLastTime(row), e.GetTime()
	}
	slices.SortStableFunc(folded, func(a, b *pb.Event) int { return findLastTime(b).AsTime().Compare(findLastTime(a).AsTime()) })
	return folded
}

func findLastTime(e *pb.Event) *timestamppb.Timestamp {
	return cmp.Or(e.GetLastRepeatTime(), e.GetTime())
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

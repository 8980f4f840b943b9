package console

import (
	"context"
	"net/http"
	"net/url"
	"slices"
	"strings"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/admin"
)

// eventPage has the recent events.
type eventPage struct {
	// Kind is a key of eventKinds, ClientID the id of a client; each may be empty for all.
	Kind, ClientID string
	Events         []*pb.Event
	Missing        []string
}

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
	{"refused", "Refused clients", []pb.EventType{pb.EventType_EVENT_TYPE_CLIENT_REFUSED, pb.EventType_EVENT_TYPE_CLIENT_SLOWED}},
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
		v := url.Values{}
		for name, value := range map[string]string{"kind": k.key, "client": p.ClientID} {
			if value != "" {
				v.Set(name, value)
			}
		}
		out = append(out, tab{k.label, Path + "events?" + v.Encode(), k.key == p.Kind})
	}
	return out
}

// events shows the latest events, the newest first.
func (s *Console) events(r *request) error {
	p := eventPage{Kind: r.URL.Query().Get("kind"), ClientID: r.URL.Query().Get("client")}
	req := &pb.WatchEventsRequest{Limit: new(uint32(shownEvents)), ClientId: p.ClientID}
	for _, k := range eventKinds {
		if k.key == p.Kind {
			req.Types = k.types
		}
	}
	var err error
	if p.Events, p.Missing, err = r.latestEvents(req); err != nil {
		return err
	}
	s.render(r, http.StatusOK, "events", "Events", p)
	return nil
}

// latestEvents returns events, the newest first, and the members without an answer.
func (r *request) latestEvents(req *pb.WatchEventsRequest) (events []*pb.Event, missing []string, err error) {
	ctx, cancel := context.WithTimeout(r.Context(), memberTimeout)
	defer cancel()
	stream, err := pb.NewEventServiceClient(r.conn).WatchEvents(admin.WithPreview(ctx, eventTextSize), req)
	err = receiveAll(stream, err, func(resp *pb.WatchEventsResponse) {
		if resp.GetEvent() != nil {
			events = append(events, resp.GetEvent())
		}
		if resp.GetMissingNode() != "" {
			missing = append(missing, resp.GetMissingNode())
		}
	})
	slices.Reverse(events)
	return events, missing, err
}

// eventText is the kind of an event for people.
func eventText(t pb.EventType) string {
	text := strings.TrimPrefix(strings.TrimPrefix(t.String(), "EVENT_TYPE_"), "CLIENT_")
	return strings.NewReplacer("member_lost", "node unreachable", "member_reached", "node reachable", "member", "node", "_", " ").Replace(strings.ToLower(text))
}

// eventState is the colour of an event.
func eventState(t pb.EventType) string {
	switch t {
	case pb.EventType_EVENT_TYPE_CLIENT_REFUSED, pb.EventType_EVENT_TYPE_MEMBER_LOST, pb.EventType_EVENT_TYPE_MESSAGES_DROPPED,
		pb.EventType_EVENT_TYPE_CONNECTION_FAILED:
		return "bad"
	case pb.EventType_EVENT_TYPE_CLIENT_SLOWED, pb.EventType_EVENT_TYPE_LISTENER_STOPPED, pb.EventType_EVENT_TYPE_MEMBER_LEFT, pb.EventType_EVENT_TYPE_BAN_ADDED:
		return "warn"
	case pb.EventType_EVENT_TYPE_CLIENT_DISCONNECTED, pb.EventType_EVENT_TYPE_BAN_ENDED:
		return ""
	default:
		return "ok"
	}
}

package console

import (
	"regexp"
	"strconv"
	"strings"
	"testing"

	"google.golang.org/grpc"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
)

// eventLog is an API with a denial, which many connections follow.
type eventLog struct{ *api }

func (eventLog) WatchEvents(r *pb.WatchEventsRequest, s grpc.ServerStreamingServer[pb.WatchEventsResponse]) error {
	events := []*pb.Event{{Type: pb.EventType_EVENT_TYPE_PUBLISH_DENIED, ClientId: "oven", User: "ann", Topic: "Plant/7", Address: "192.0.2.1:5"}}
	for i := range 2 * shownEvents {
		events = append(events, &pb.Event{Type: pb.EventType_EVENT_TYPE_CLIENT_CONNECTED, ClientId: "dev-" + strconv.Itoa(i)})
	}
	if r.Limit != nil {
		events = events[len(events)-int(r.GetLimit()):]
	}
	for _, e := range events {
		s.Send(&pb.WatchEventsResponse{Event: e})
	}
	return nil
}

func TestSearchCoversAllKeptEvents(t *testing.T) {
	v := enter(t, newConsole(eventLog{&api{}}, keyRing(), 1), "guest")
	for query, want := range map[string]string{
		"": "200 from dev-399", "dev": "200 from dev-399", "DEV-39": "11 from dev-399",
		"plant/7": "1 from oven", "publish+denied+ann": "1 from oven", "192.0.2.": "1 from oven", "oven+connected": "0 from ",
	} {
		_, page := v.page("events?q=" + query)
		clients, first := regexp.MustCompile(`<bdi>([^<]*)</bdi></a>`).FindAllStringSubmatch(page, -1), ""
		if len(clients) > 0 {
			first = clients[0][1]
		}
		if got := strconv.Itoa(len(clients)) + " from " + first; got != want || first == "oven" && !strings.Contains(page, "<bdi>Plant/7</bdi>") {
			t.Errorf("%q finds %s, want %s with its topic", query, got, want)
		}
	}
}

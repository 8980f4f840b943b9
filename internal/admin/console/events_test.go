package console

import (
	"regexp"
	"strconv"
	"strings"
	"testing"

	"google.golang.org/grpc"
	"google.golang.org/protobuf/types/known/timestamppb"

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
		"dev-39*": "11 from dev-399", "ev-39*": "0 from ", "%22dev-39%22": "1 from dev-39",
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

func TestEqualRefusalsAreOneRow(t *testing.T) {
	refusal := func(second int64, user, address string, repeats uint64) *pb.Event {
		return &pb.Event{Time: &timestamppb.Timestamp{Seconds: second}, Type: pb.EventType_EVENT_TYPE_CLIENT_REFUSED, User: user, Address: address, Repeats: repeats}
	}
	rows := foldRefusals([]*pb.Event{refusal(3, "a", "192.0.2.1:3", 90), refusal(2, "b", "192.0.2.1:2", 0), refusal(1, "a", "192.0.2.1:1", 0)})
	if len(rows) != 2 || rows[0].GetRepeats() != 91 || rows[0].GetTime().GetSeconds() != 1 || rows[0].GetLastRepeatTime().GetSeconds() != 3 {
		t.Errorf("got %v", rows)
	}
}

func TestRefusalsWithChangingClientIDsAreOneRow(t *testing.T) {
	refusal := func(id, user string) *pb.Event {
		return &pb.Event{Type: pb.EventType_EVENT_TYPE_CLIENT_REFUSED, ClientId: id, User: user}
	}
	counting := refusal("c", "loop")
	counting.Repeats, counting.OtherClients = 90, true
	rows := foldRefusals([]*pb.Event{refusal("d", "loop"), counting, refusal("b", "loop"), refusal("x", "ann"), refusal("y", "ann")})
	if len(rows) != 3 || rows[0].GetRepeats() != 92 || !rows[0].GetOtherClients() {
		t.Errorf("got %v", rows)
	}
}

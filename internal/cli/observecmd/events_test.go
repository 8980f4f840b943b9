package observecmd

import (
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/cli/output"
	"github.com/mqadmin/mqadmin/internal/test/clitest"
)

func TestEventsOutput(t *testing.T) {
	at := timestamppb.New(time.Unix(1_800_000_000, 5e6))
	var req *pb.WatchEventsRequest
	api := &clitest.API{WatchingAPI: clitest.WatchingAPI{WatchEventsFunc: func(r *pb.WatchEventsRequest, send func(*pb.WatchEventsResponse)) error {
		req = r
		send(&pb.WatchEventsResponse{Event: &pb.Event{
			Time: at, Type: pb.EventType_EVENT_TYPE_CLIENT_REFUSED, Node: "a@h", ClientId: "c\x1b[2J", User: "u", Address: "192.0.2.7:5", Reason: "wrong\npassword",
		}})
		send(&pb.WatchEventsResponse{Live: true})
		send(&pb.WatchEventsResponse{Lost: 3})
		send(&pb.WatchEventsResponse{Event: &pb.Event{Time: at, Type: pb.EventType_EVENT_TYPE_MEMBER_LOST, Node: "a@h", Member: "b@h"}})
		return nil
	}}}
	for _, format := range output.Formats() {
		f, stdout, stderr := clitest.Factory(t, api)
		f.Format = format
		err := clitest.Execute(t, newEvents(f), "--follow", "type=client_refused,member_lost", "client-id=c", "--user=u", "node=a@h", "--limit=0", "--since=1h")
		if err != nil {
			t.Error(err)
		}
		clitest.Golden(t, "events."+format, stdout.String())
		if !strings.Contains(stderr.String(), "3 events were skipped") {
			t.Errorf("%s", stderr)
		}
	}
	if len(req.GetTypes()) != 2 || req.GetClientId() != "c" || req.Mountpoint == nil || req.GetUser() != "u" || req.GetNode() != "a@h" || !req.GetFollow() ||
		req.Limit == nil || time.Since(req.GetSince().AsTime()) < time.Hour {
		t.Errorf("%v", req)
	}
}

package admin

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/observe/unmatched"
)

func newTally(publisher, topics string) *unmatched.Tally {
	tally := unmatched.New()
	for topic := range strings.FieldsSeq(topics) {
		tally.Add(&message.Message{Topic: topic, Publisher: publisher})
	}
	return tally
}

func TestUnmatchedMessagesOfAllMembers(t *testing.T) {
	n2 := start(t, &fake{}, func(c *Config) { c.Unmatched = newTally("there", "b b c") }, as(memberID))
	n3 := startOlder(t)
	conn := start(t, &fake{}, func(c *Config) { c.Unmatched, c.Peers = newTally("here", "a a b"), fakePeers{"n2": n2, "n3": n3} }, as(adminID))
	for want, req := range map[string]*pb.ShowUnmatchedRequest{
		"6 false [n3] [n3] b=3 a=2 c=1": {},
		"6 true [n3] [n3] b=3":          {Limit: 1},
		"3 false [] [] a=2 b=1":         {LocalOnly: true},
	} {
		resp, err := pb.NewUnmatchedServiceClient(conn).ShowUnmatched(t.Context(), req)
		got := fmt.Sprint(resp.GetTotal(), resp.GetTruncated(), resp.GetMissingNodes(), resp.GetOutdatedNodes())
		for _, row := range resp.GetTopics() {
			got += fmt.Sprintf(" %s=%d", row.GetTopic(), row.GetMessages())
		}
		if err != nil || got != want {
			t.Errorf("%v: got %q, want %q: %v", req, got, want, err)
		}
	}
}

func TestTraceOfATopicNamesOlderMembers(t *testing.T) {
	n2 := startOlder(t)
	conn := start(t, &fake{}, func(c *Config) { c.Traces, c.Peers = newFakeTraces(0), fakePeers{"n2": n2} }, as(adminID))
	stream, err := pb.NewTraceServiceClient(conn).TraceTopic(t.Context(), &pb.TraceTopicRequest{Topic: "#"})
	if err != nil {
		t.Fatal(err)
	}
	notice, err := stream.Recv()
	if err != nil || notice.GetNode() != "n2" || !notice.GetMissing() || !notice.GetOutdated() || !strings.Contains(notice.GetText(), "too old") {
		t.Fatal(notice, err)
	}
	if greeting, err := stream.Recv(); err != nil || !greeting.GetStarted() {
		t.Error(greeting, err)
	}
}

func TestTraceOfATopicIsRefused(t *testing.T) {
	withTraces := func(c *Config) { c.Traces = newFakeTraces(0) }
	operator := start(t, &fake{}, withTraces, as(Identity{Name: "operator", Role: pb.Role_ROLE_OPERATOR}))
	viewer := start(t, &fake{}, withTraces, as(Identity{Name: "viewer", Role: pb.Role_ROLE_VIEWER}))
	var got []codes.Code
	for _, filter := range []string{"a/#", "", "a/#/b", "$share/g/a", "viewer"} {
		client := pb.NewTraceServiceClient(operator)
		if filter == "viewer" {
			client = pb.NewTraceServiceClient(viewer)
		}
		stream, err := client.TraceTopic(t.Context(), &pb.TraceTopicRequest{Topic: filter})
		if err == nil {
			_, err = stream.Recv()
		}
		got = append(got, status.Code(err))
	}
	if want := []codes.Code{codes.OK, codes.InvalidArgument, codes.InvalidArgument, codes.InvalidArgument, codes.PermissionDenied}; !slices.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
}

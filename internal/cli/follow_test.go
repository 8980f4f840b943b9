package cli

import (
	"context"
	"io"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/durationpb"
	"google.golang.org/protobuf/types/known/timestamppb"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/cli/command"
)

// failingNode answers each stream with one response. The first stream then fails, and the second cannot be opened.
type failingNode struct {
	grpc.ClientConnInterface
	grpc.ClientStream
	response    proto.Message
	lastRequest proto.Message
	calls       int
	hasAnswered bool
}

func (n *failingNode) NewStream(context.Context, *grpc.StreamDesc, string, ...grpc.CallOption) (grpc.ClientStream, error) {
	n.calls++
	n.hasAnswered = false
	if n.calls == 2 {
		return nil, status.Error(codes.Unavailable, "no address answers")
	}
	return n, nil
}

func (n *failingNode) CloseSend() error { return nil }

func (n *failingNode) SendMsg(m any) error {
	n.lastRequest = m.(proto.Message)
	return nil
}

func (n *failingNode) RecvMsg(m any) error {
	switch {
	case !n.hasAnswered:
		n.hasAnswered = true
		proto.Merge(m.(proto.Message), n.response)
		return nil
	case n.calls == 1:
		return status.Error(codes.Unavailable, "the node is silent")
	}
	return io.EOF
}

func TestStreamsContinueOnAnotherAddress(t *testing.T) {
	for _, c := range []struct {
		line           string
		response, rest proto.Message
	}{
		{
			"events --follow --limit 1", &pb.WatchEventsResponse{Event: &pb.Event{ClientId: "marker", Time: timestamppb.New(time.Unix(9, 0))}},
			&pb.WatchEventsRequest{Follow: true, Since: timestamppb.New(time.Unix(9, 1))},
		},
		{
			"sub t --count 2 --for 10s -o api", &pb.WatchMessagesResponse{Messages: []*pb.ReceivedMessage{{Topic: "marker"}}},
			&pb.WatchMessagesRequest{Topic: "t", Count: 1, Duration: durationpb.New(9 * time.Second)},
		},
		{"trace client client-id=c", &pb.TraceClientResponse{Text: "marker"}, nil},
	} {
		synctest.Test(t, func(t *testing.T) {
			runOn := func(addresses string) (code int, output string, last proto.Message) {
				var out strings.Builder
				node := &failingNode{response: c.response}
				code = Run(t.Context(), strings.Fields("mqadmin "+c.line+" --address "+addresses), System{
					Out: &out, Err: &out, Getenv: func(string) string { return "" },
					Dial: func(context.Context) (grpc.ClientConnInterface, error) { return node, nil },
				})
				return code, out.String(), node.lastRequest
			}
			if code, out, _ := runOn("a:1"); code != command.ExitUnreachable {
				t.Errorf("%s with one address: exit %d: %s", c.line, code, out)
			}
			code, out, last := runOn("a:1,b:1")
			if code != 0 || strings.Count(out, "marker") != 2 || c.rest != nil && !proto.Equal(last, c.rest) {
				t.Errorf("%s: exit %d after the request %v: %s", c.line, code, last, out)
			}
		})
	}
}

package admin

import (
	"context"
	"fmt"

	"google.golang.org/grpc"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/timestamppb"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/admin/search"
	"github.com/mqadmin/mqadmin/internal/admin/trace"
	"github.com/mqadmin/mqadmin/internal/cluster/apierror"
	"github.com/mqadmin/mqadmin/internal/engine/hook"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/mqtt/topic"
)

// maxTracedRoutes limits the search for a similar subscription, which a trace repeats for each unmatched message.
const maxTracedRoutes = 5000

func (v traceService) TraceTopic(req *pb.TraceTopicRequest, stream grpc.ServerStreamingServer[pb.TraceTopicResponse]) error {
	if err := checkTracedFilter(req.GetTopic()); err != nil {
		return err
	}
	o, err := readTraceLimits(req, req.TruncPayload)
	if err != nil {
		return err
	}
	o.ID.Mountpoint, o.Filter = req.GetMountpoint(), req.GetTopic()
	t := topicTrace{s: v.s, options: o, request: proto.CloneOf(req)}
	t.request.LocalOnly = true
	if req.GetLocalOnly() {
		return t.runHere(stream.Context(), stream.Send)
	}
	return traceCluster(stream.Context(), v.s, t, stream.Send)
}

func checkTracedFilter(filter string) error {
	if filter == "" {
		return missing("topic", "the topic is missing")
	}
	if err := topic.ValidateFilter(filter, 0); err != nil {
		return apierror.New(pb.ErrorReason_ERROR_REASON_INVALID_ARGUMENT, "invalid topic filter: "+err.Error(), "argument", "topic")
	}
	if _, inner, isShared := topic.SplitShare(topic.ExpandQueue(filter)); isShared {
		return apierror.New(pb.ErrorReason_ERROR_REASON_INVALID_ARGUMENT,
			fmt.Sprintf("messages are published without $share/GROUP/ or $queue/, so trace the topic %q", inner), "argument", "topic")
	}
	return nil
}

// topicTrace is the traceSubject for the messages of a topic.
type topicTrace struct {
	s       *Server
	options trace.Options
	request *pb.TraceTopicRequest // for the other members
}

func (t topicTrace) runHere(ctx context.Context, send func(*pb.TraceTopicResponse) error) error {
	return t.s.runTrace(ctx, t.options, func(e trace.Event) error {
		line := &pb.TraceTopicResponse{Time: timestamppb.New(e.At), Node: t.s.cfg.Name, Text: e.Text, Started: e.Existing != nil}
		if e.Message != nil {
			line.Message = trace.ConvertRecord(e.Message)
			t.addCause(ctx, line.Message)
			line.Text, line.Details = trace.Summarize(line.Message), trace.ExplainFate(line.Message)
		}
		return send(line)
	})
}

// addCause adds the rule that has denied a message, or a subscription that it nearly matches. Both searches are too slow for the router.
func (t topicTrace) addCause(ctx context.Context, m *pb.TracedMessage) {
	mountpoint := t.options.ID.Mountpoint
	switch {
	case m.GetFate() == pb.MessageFate_MESSAGE_FATE_UNMATCHED:
		found, _ := search.FindSimilar(ctx, t.s.cfg.Routes, mountpoint, []string{m.GetTopic()}, maxTracedRoutes) // it fails only when the trace ends
		m.Similar = found[m.GetTopic()]
	case m.GetReason() == hook.DeniedCause:
		client := &hook.Client{ID: message.SessionID{Mountpoint: mountpoint, ClientID: m.GetClientId()}, Username: m.GetUser(), HasUsername: m.GetUser() != ""}
		m.Rule = describeDenyRule(t.s.cfg.Access.CheckAccess(client, true, m.GetTopic()))
	}
}

// describeDenyRule returns "" if the rule was deleted in the meantime.
func describeDenyRule(check *pb.CheckAccessResponse) string {
	rule := check.GetRule()
	if check.GetAllowed() || rule == nil {
		return ""
	}
	subject := "all clients"
	if rule.GetUser() != "" {
		subject = fmt.Sprintf("user %q", rule.GetUser())
	}
	text := fmt.Sprintf("the rule %s %q for %s", rule.GetAccess(), rule.GetTopic(), subject)
	if check.GetFile() != "" {
		text += fmt.Sprintf(", in line %d of %s", check.GetLine(), check.GetFile())
	}
	return text
}

func (t topicTrace) openOn(ctx context.Context, conn grpc.ClientConnInterface) (grpc.ServerStreamingClient[pb.TraceTopicResponse], error) {
	return pb.NewTraceServiceClient(conn).TraceTopic(ctx, t.request)
}

func (topicTrace) setNode(line *pb.TraceTopicResponse, node string) { line.Node = node }

func (topicTrace) hasFound(*pb.TraceTopicResponse) bool { return false }

func (topicTrace) newNotice(node, text string, failure error) *pb.TraceTopicResponse {
	return &pb.TraceTopicResponse{Time: timestamppb.Now(), Node: node, Text: text, Missing: failure != nil, Outdated: isOutdated(failure)}
}

package admin

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/timestamppb"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/admin/fanout"
	"github.com/mqadmin/mqadmin/internal/admin/groupspec"
	"github.com/mqadmin/mqadmin/internal/admin/groupstats"
	"github.com/mqadmin/mqadmin/internal/engine/group/groupinfo"
	"github.com/mqadmin/mqadmin/internal/mqtt/topic"
)

// This file has ReadHistory, and the parts that it shares with CopyHistory.

// The limits of one node's part of a page. The last two keep a call short although its filter matches few messages.
const (
	maxHistoryPageBytes = 1 << 20
	maxSearchedMessages = 20_000
	maxSearchedBytes    = 32 << 20
)

// CheckNewHistory implements impact.Groups.
func (v groupService) CheckNewHistory(ctx context.Context, k groupinfo.Key) error {
	g, _, err := v.readFigures(ctx, k)
	if g.GetMembers() > 0 {
		return invalidArgument("name", fmt.Sprintf("the group %.200q has members, which would get no more jobs; give the history another name", k))
	}
	return err
}

func (v groupService) findHistory(ctx context.Context, req groupspec.Named) (groupScope, error) {
	g, err := v.findGroup(ctx, req)
	if err == nil && !groupstats.IsHistory(g.figures) {
		err = invalidArgument("name", fmt.Sprintf(`the group %.200q is not a history; "group add" with history=7d declares one`, g.Key))
	}
	return g, err
}

// readHistorySelection returns the period and the topic filter of a request.
func readHistorySelection(filter *string, since, until *timestamppb.Timestamp) (groupinfo.Period, string, error) {
	if filter != nil && *filter == "" {
		return groupinfo.Period{}, "", invalidArgument("message_topic", "message_topic is empty; omit it to select all messages")
	}
	s, err := groupspec.Selector{MessageTopic: filter, Since: since, Until: until}.ToSelection()
	return groupinfo.Period{Since: s.Since, Until: s.Until}, s.Topic, explainFieldError(err)
}

// watchTakenOver returns a function that lists the nodes which this one has stood in for since the call.
func (s *Server) watchTakenOver() func() []string {
	before := s.cfg.ListTakenOver()
	return func() []string {
		return slices.DeleteFunc(s.cfg.ListTakenOver(), func(node string) bool { return !slices.Contains(before, node) })
	}
}

// omitTakenOver removes the failures of the nodes whose part another node has read.
func omitTakenOver(failures []*pb.NodeFailure, takenOver []string) []*pb.NodeFailure {
	return slices.DeleteFunc(failures, func(f *pb.NodeFailure) bool { return slices.Contains(takenOver, f.GetNode()) })
}

// ReadHistory has page tokens of the form POSITION.END. END is the time of the first request, without which the list of a busy history
// might never end.
func (v groupService) ReadHistory(ctx context.Context, req *pb.ReadHistoryRequest) (*pb.ReadHistoryResponse, error) {
	if req.GetLocalOnly() {
		return v.readOwnHistory(ctx, req)
	}
	period, _, err := readHistorySelection(req.MessageTopic, req.GetSince(), req.GetUntil())
	if err != nil {
		return nil, err
	}
	local, end := proto.CloneOf(req), time.Now()
	if req.GetPageToken() != "" {
		if local.PageToken, end, err = parseHistoryToken(req.GetPageToken()); err != nil {
			return nil, err
		}
		local.Until = cmp.Or(req.GetUntil(), timestamppb.New(end))
	}
	g, err := v.findHistory(ctx, req)
	if err != nil {
		return nil, err
	}
	local.Name, local.Topic, local.Mountpoint = g.Name, g.Filter, g.Mountpoint
	local.LocalOnly, g.isLong = true, true
	parts, failures, err := askPartitions(ctx, v.s, g, local, v.readOwnHistory)
	if err != nil {
		return nil, err
	}
	resp := mergeHistoryPages(parts, groupPageSize(req.GetLimit()))
	resp.Failures = omitTakenOver(failures, resp.GetTakenOverNodes())
	if resp.GetNextPageToken() != "" {
		resp.NextPageToken += "." + strconv.FormatInt(end.UnixMicro(), 16)
	}
	if req.GetPageToken() == "" {
		resp.Warnings = v.listDoubts(ctx, g, period)
		resp.Incomplete = len(resp.GetWarnings()) > 0
	}
	if l := limitsOf(ctx); l.MaxBytes > 0 && proto.Size(resp) > l.MaxBytes {
		return nil, l.Refuse("the messages", "request fewer rows, or use the operator role")
	}
	return resp, nil
}

func parseHistoryToken(token string) (position string, end time.Time, _ error) {
	position, digits, _ := strings.Cut(token, ".")
	micros, err := strconv.ParseInt(digits, 16, 64)
	if err != nil {
		return "", end, invalidArgument("page_token", "the page token is not from a list of the messages of a history")
	}
	return position, time.UnixMicro(micros), nil
}

// mergeHistoryPages returns the messages that precede every position at which a node has stopped.
func mergeHistoryPages(parts []*pb.ReadHistoryResponse, size int) *pb.ReadHistoryResponse {
	sum := &pb.ReadHistoryResponse{}
	for _, part := range parts {
		sum.Messages = append(sum.Messages, part.GetMessages()...)
		sum.TakenOverNodes = append(sum.TakenOverNodes, part.GetTakenOverNodes()...)
		if next := part.GetNextPageToken(); next != "" {
			sum.NextPageToken = min(next, cmp.Or(sum.GetNextPageToken(), next))
		}
	}
	slices.SortFunc(sum.Messages, func(a, b *pb.HistoryMessage) int { return strings.Compare(a.GetPosition(), b.GetPosition()) })
	// The two sides of a cut can both have a message.
	sum.Messages = slices.CompactFunc(sum.Messages, func(a, b *pb.HistoryMessage) bool { return a.GetPosition() == b.GetPosition() })
	if next := sum.GetNextPageToken(); next != "" {
		sum.Messages = slices.DeleteFunc(sum.Messages, func(m *pb.HistoryMessage) bool { return m.GetPosition() >= next })
	}
	if len(sum.GetMessages()) > size {
		sum.Messages, sum.NextPageToken = sum.GetMessages()[:size], sum.GetMessages()[size].GetPosition()
	}
	return sum
}

// readOwnHistory takes and returns a position as the page token.
func (v groupService) readOwnHistory(ctx context.Context, req *pb.ReadHistoryRequest) (*pb.ReadHistoryResponse, error) {
	period, filter, err := readHistorySelection(req.MessageTopic, req.GetSince(), req.GetUntil())
	if err != nil {
		return nil, err
	}
	resp, listTakenOver := &pb.ReadHistoryResponse{}, v.s.watchTakenOver()
	var searched, searchedBytes, bytes int
	err = v.s.cfg.Groups.ReadHistory(ctx, groupspec.KeyOf(req), period, filter, req.GetPageToken(), func(m groupinfo.HistoryMessage) bool {
		isSelected := filter == "" || topic.Match(filter, m.Message.Topic)
		isFull := len(resp.GetMessages()) == groupPageSize(req.GetLimit()) || bytes >= maxHistoryPageBytes
		if isSelected && isFull || searched == maxSearchedMessages || searchedBytes >= maxSearchedBytes {
			resp.NextPageToken = m.Position
			return false
		}
		searched, searchedBytes = searched+1, searchedBytes+m.Message.Size()
		if isSelected {
			resp.Messages, bytes = append(resp.Messages, v.describeHistoryMessage(m)), bytes+m.Message.Size()
		}
		return true
	})
	resp.TakenOverNodes = listTakenOver()
	return resp, err
}

func (v groupService) describeHistoryMessage(h groupinfo.HistoryMessage) *pb.HistoryMessage {
	m := h.Message
	out := &pb.HistoryMessage{
		Id: m.FindJobID(int64(h.ReceivedAt)).String(), AcceptedAt: timestamp(h.Accepted), Node: v.s.cfg.Name, Topic: m.Topic, Payload: m.Payload,
		Qos: uint32(m.QoS), Retain: m.Retain, ClientId: m.Publisher, Properties: describeProperties(m.Properties), Position: h.Position,
	}
	if m.Expires != 0 {
		out.ExpiresAt = timestamp(v.s.cfg.Clock.ToWall(time.UnixMilli(m.Expires)))
	}
	return out
}

// MaxSkew is the largest difference between two clocks that is not reported.
const MaxSkew = time.Second

// MeasureSkew returns the least difference between two clocks that explains a reading. A slow call is not a skew.
func MeasureSkew(sent, received, reading time.Time) time.Duration {
	return min(reading.Sub(sent), 0) + max(reading.Sub(received), 0)
}

// listDoubts returns the reasons why a history may lack messages of a period.
func (v groupService) listDoubts(ctx context.Context, g groupScope, period groupinfo.Period) []string {
	doubts := groupstats.WarnOfReach(g.figures, period.Since, v.s.cfg.Declarations.FindHistoryStart(g.Key))
	if period == (groupinfo.Period{}) {
		return doubts
	}
	// A node that does not answer is among the failures of the call itself.
	answers := fanout.Ask(v.s.listNodes(allDataNodes()), func(name string) (string, error) {
		sent := time.Now()
		pong, err := askNode(ctx, v.s, target{failed: g.failed}, name, &pb.PingNodeRequest{}, nodeService{s: v.s}.PingNode)
		return judgeClock(pong, sent, period), err
	})
	for _, a := range answers {
		if a.Err == nil && a.Value != "" {
			doubts = append(doubts, a.Value)
		}
	}
	return doubts
}

// judgeClock returns "" unless the clock of a node may select the wrong messages. Each node dates all its messages by its present clock.
func judgeClock(pong *pb.PingNodeResponse, sent time.Time, period groupinfo.Period) string {
	now := time.Now()
	if skew := MeasureSkew(sent, now, pong.GetTime().AsTime()); skew.Abs() > MaxSkew {
		return fmt.Sprintf("the clock of %s differs by %s from that of the node that was asked, so its messages may be dated wrongly",
			pong.GetNode(), skew.Abs().Round(time.Second))
	}
	if steppedAt := now.Add(-pong.GetClockStepAge().AsDuration()); pong.GetClockStep() != nil && steppedAt.After(period.Since) {
		return fmt.Sprintf("the clock of %s was set by %s during the period, so its earlier messages may be dated wrongly",
			pong.GetNode(), pong.GetClockStep().AsDuration().Abs().Round(time.Second))
	}
	return ""
}

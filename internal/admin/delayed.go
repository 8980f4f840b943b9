package admin

import (
	"cmp"
	"context"
	"fmt"
	"math"
	"slices"
	"strings"
	"time"

	"google.golang.org/protobuf/proto"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/admin/fanout"
	"github.com/mqadmin/mqadmin/internal/engine/group/groupinfo"
	"github.com/mqadmin/mqadmin/internal/engine/session"
	"github.com/mqadmin/mqadmin/internal/mqtt/topic"
)

const delayedDeleted = "delayed_messages_deleted"

type delayedService struct {
	pb.UnsafeDelayedServiceServer // a new method must not compile until written
	s                             *Server
}

// readSelection refuses a selector that is present and empty, because an unset variable in a script would select every message.
func (v delayedService) readSelection(filter, id *string, mountpoint string) (s groupinfo.DelayedSelection, err error) {
	s.Mountpoint = mountpoint
	if filter != nil {
		s.Topic = *filter
		if err := topic.ValidateFilter(s.Topic, 0); err != nil {
			return s, invalidArgument("topic", fmt.Sprintf("invalid topic filter: %v", err))
		}
		if strings.HasPrefix(s.Topic, session.DelayPrefix) || topic.IsShared(s.Topic) || topic.HasQueuePrefix(s.Topic) {
			return s, invalidArgument("topic", "the topic must be a filter without $delayed/N/, $share/NAME/ or $queue/")
		}
	}
	if id != nil {
		s.ID = *id
		if _, ok := groupinfo.ParseDelayedID(s.ID); !ok {
			return s, invalidArgument("id", fmt.Sprintf(`%.80q is not the id of a delayed message; "mqadmin delayed show" lists them`, s.ID))
		}
	}
	return s, nil
}

// askForDelayed sends a request with local_only to all nodes. They may have to read all their messages, so the deadline is the caller's.
func askForDelayed[Req proto.Message, Resp partialResponse](ctx context.Context, s *Server, req Req,
	local func(context.Context, Req) (Resp, error),
) (parts []Resp, failures []*pb.NodeFailure, err error) {
	asking, cancel := leaveTimeToAnswer(ctx)
	defer cancel()
	answers, err := askNodes(asking, s, target{all: true, skipsWitnesses: true, isLong: true}, req, local)
	parts, failures = fanout.Split(answers)
	for _, part := range parts {
		failures = append(failures, part.GetFailures()...)
	}
	return parts, failures, cmp.Or(err, ctx.Err())
}

func (v delayedService) ShowDelayed(ctx context.Context, req *pb.ShowDelayedRequest) (*pb.ShowDelayedResponse, error) {
	s, err := v.readSelection(req.Topic, req.Id, req.GetMountpoint())
	if err != nil {
		return nil, err
	}
	if _, ok := groupinfo.ParseDelayedID(req.GetPageToken()); !ok && req.GetPageToken() != "" {
		return nil, invalidArgument("page_token", "the page token is not from this list")
	}
	list := v.listAll
	if req.GetLocalOnly() {
		list = v.listOwn
	}
	resp, err := list(ctx, req, s)
	if l := limitsOf(ctx); err == nil && l.MaxBytes > 0 && proto.Size(resp) > l.MaxBytes {
		return nil, l.Refuse("the delayed messages", "request fewer rows, or use the operator role")
	}
	return resp, err
}

func (v delayedService) listAll(ctx context.Context, req *pb.ShowDelayedRequest, _ groupinfo.DelayedSelection) (*pb.ShowDelayedResponse, error) {
	local := proto.CloneOf(req)
	local.LocalOnly = true
	parts, failures, err := askForDelayed(ctx, v.s, local, v.ShowDelayed)
	if err != nil {
		return nil, err
	}
	resp := &pb.ShowDelayedResponse{Failures: failures}
	var rows []*pb.DelayedMessage
	for _, part := range parts {
		rows = append(rows, part.GetMessages()...)
		resp.Waiting += part.GetWaiting()
	}
	slices.SortStableFunc(rows, func(a, b *pb.DelayedMessage) int { return strings.Compare(a.GetId(), b.GetId()) })
	rows = slices.CompactFunc(rows, func(a, b *pb.DelayedMessage) bool { return a.GetId() == b.GetId() }) // it is moving between nodes
	if size := groupPageSize(req.GetLimit()); len(rows) > size {
		rows, resp.NextPageToken = rows[:size], rows[size].GetId()
	}
	resp.Messages = rows
	return resp, nil
}

// listOwn returns one message more than fits on the page, whose id is the token of the next page.
func (v delayedService) listOwn(ctx context.Context, req *pb.ShowDelayedRequest, s groupinfo.DelayedSelection) (*pb.ShowDelayedResponse, error) {
	maxPayload := jobPreviewBytes
	if s.ID != "" {
		maxPayload = math.MaxInt
	}
	rows, err := v.s.cfg.Delayed.ListDelayed(ctx, s, req.GetPageToken(), groupPageSize(req.GetLimit())+1, maxPayload)
	if err != nil {
		return nil, err
	}
	resp := &pb.ShowDelayedResponse{Waiting: uint64(v.s.cfg.Delayed.CountDelayed())}
	for _, d := range rows {
		resp.Messages = append(resp.Messages, v.describe(d))
	}
	return resp, nil
}

func (v delayedService) describe(d groupinfo.Delayed) *pb.DelayedMessage {
	m := d.Message
	row := &pb.DelayedMessage{
		Id: d.ID, Topic: m.Topic, Mountpoint: m.Mountpoint, DueAt: timestamp(d.Due), AcceptedAt: timestamp(d.Accepted), State: string(d.State),
		Qos: uint32(m.QoS), Retain: m.Retain, Publisher: m.Publisher, Node: v.s.cfg.Name, Payload: m.Payload, PayloadSize: int64(d.PayloadSize),
	}
	if m.Expires != 0 {
		row.ExpiresAt = timestamp(v.s.cfg.Clock.ToWall(time.UnixMilli(m.Expires)))
	}
	return row
}

func (v delayedService) DeleteDelayed(ctx context.Context, req *pb.DeleteDelayedRequest) (*pb.DeleteDelayedResponse, error) {
	s, err := v.readSelection(req.Topic, req.Id, req.GetMountpoint())
	if err != nil {
		return nil, err
	}
	if req.GetLocalOnly() {
		ctx, cancel := leaveTimeToAnswer(ctx)
		defer cancel()
		n, err := v.s.cfg.Delayed.DeleteDelayed(ctx, s, req.GetDryRun())
		return &pb.DeleteDelayedResponse{Effect: newEffect(req, counts{delayedDeleted: n}), Failures: groupService{s: v.s}.describeOwnFailure(err)}, nil
	}
	local := proto.CloneOf(req)
	local.LocalOnly = true
	parts, failures, err := askForDelayed(ctx, v.s, local, v.DeleteDelayed)
	deleted := 0
	for _, part := range parts {
		deleted += int(part.GetEffect().GetCounts()[delayedDeleted])
	}
	return &pb.DeleteDelayedResponse{Effect: newEffect(req, counts{delayedDeleted: deleted}), Failures: failures}, err
}

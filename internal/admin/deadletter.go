package admin

import (
	"cmp"
	"context"
	"iter"
	"math"
	"strings"
	"time"

	"google.golang.org/protobuf/proto"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/admin/groupspec"
	"github.com/mqadmin/mqadmin/internal/admin/groupstats"
	"github.com/mqadmin/mqadmin/internal/base/human"
	"github.com/mqadmin/mqadmin/internal/engine/group/groupinfo"
	"github.com/mqadmin/mqadmin/internal/engine/session"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
)

// This file has the calls that list, replay and delete dead letters.

// maxListedProperties is the size in bytes up to which a list has the properties of a dead letter.
const maxListedProperties = 4096

func (v groupService) ShowDeadLetters(ctx context.Context, req *pb.ShowDeadLettersRequest) (*pb.ShowDeadLettersResponse, error) {
	list := v.listGroupDeadLetters
	if req.GetLocalOnly() {
		list = v.listOwnDeadLetters
	}
	resp, err := list(ctx, req)
	if err != nil {
		return nil, err
	}
	return resp, checkListSize(ctx, resp)
}

func checkListSize(ctx context.Context, resp proto.Message) error {
	if l := limitsOf(ctx); l.MaxBytes > 0 && proto.Size(resp) > l.MaxBytes {
		return l.Refuse("the jobs", "request fewer rows, or use the operator role")
	}
	return nil
}

func (v groupService) readListSelection(req *pb.ShowDeadLettersRequest) (groupinfo.Selection, error) {
	s, err := v.readSelection(groupspec.Selector{
		Reason: req.Reason, Outcome: req.Outcome, MessageTopic: req.MessageTopic, Since: req.GetSince(), Until: req.GetUntil(),
	})
	s.ID = req.GetId()
	return s, err
}

func (v groupService) listGroupDeadLetters(ctx context.Context, req *pb.ShowDeadLettersRequest) (*pb.ShowDeadLettersResponse, error) {
	if _, err := v.readListSelection(req); err != nil {
		return nil, err
	}
	g, err := v.findGroup(ctx, req)
	if err != nil {
		return nil, err
	}
	return v.collectDeadLetters(ctx, g, req)
}

// collectDeadLetters merges one page from all nodes. The group in the request is ignored.
func (v groupService) collectDeadLetters(ctx context.Context, g groupScope, req *pb.ShowDeadLettersRequest) (*pb.ShowDeadLettersResponse, error) {
	local := proto.CloneOf(req)
	local.Name, local.Topic, local.Mountpoint, local.LocalOnly = g.Name, g.Filter, g.Mountpoint, true
	parts, failures, err := askPartitions(ctx, v.s, g, local, v.listOwnDeadLetters)
	var letters []*pb.GroupJob
	for _, part := range parts {
		letters = append(letters, part.GetDeadLetters()...)
	}
	size, next := groupPageSize(req.GetLimit()), ""
	if letters = groupstats.FirstJobs(letters, size+1); len(letters) > size {
		letters, next = letters[:size], letters[size].GetId()
	}
	for _, j := range letters {
		j.Group, j.GroupTopic, j.Mountpoint = g.Name, g.Filter, g.Mountpoint
	}
	return &pb.ShowDeadLettersResponse{DeadLetters: letters, NextPageToken: next, Failures: failures}, err
}

// listOwnDeadLetters returns one dead letter more than fits on the page, whose id is the token of the next page.
func (v groupService) listOwnDeadLetters(ctx context.Context, req *pb.ShowDeadLettersRequest) (*pb.ShowDeadLettersResponse, error) {
	s, err := v.readListSelection(req)
	if err != nil {
		return nil, err
	}
	resp := &pb.ShowDeadLettersResponse{}
	err = v.visitSelected(ctx, groupspec.KeyOf(req), s, req.GetPageToken(), func(d *groupinfo.DeadLetter) bool {
		resp.DeadLetters = append(resp.DeadLetters, v.describeDetails(d, s.ID != ""))
		return len(resp.GetDeadLetters()) <= groupPageSize(req.GetLimit())
	})
	return resp, err
}

// describeDetails describes a dead letter, or a job in another state, which has no reason.
func (v groupService) describeDetails(d *groupinfo.DeadLetter, isWhole bool) *pb.GroupJob {
	maxPayload := jobPreviewBytes
	if isWhole {
		maxPayload = math.MaxInt
	}
	j := v.describeJob(d.Job, maxPayload)
	if d.Reason != "" {
		j.Reason, j.DeadAt, j.Outcome = d.Reason, timestamp(d.Died), groupinfo.FindOutcome(d.Reason, d.Error)
	}
	j.JobKey = strings.Clone(d.FindKey())
	if d.IsUnchecked {
		j.KeyStatus = string(session.KeyUnchecked)
	}
	if d.Message.Expires != 0 {
		j.ExpiresAt = timestamp(v.s.cfg.Clock.ToWall(time.UnixMilli(d.Message.Expires)))
	}
	j.Properties = describeProperties(d.Message.Properties)
	if !isWhole && proto.Size(j.GetProperties()) > maxListedProperties {
		j.Properties, j.PropertiesOmitted = nil, true
	}
	return j
}

// describeProperties copies the values, which may share their memory with the payload.
func describeProperties(p *message.Properties) *pb.MessageProperties {
	if p == nil {
		return nil
	}
	out := &pb.MessageProperties{ResponseTopic: strings.Clone(p.ResponseTopic)}
	if p.HasFormat {
		out.PayloadFormat = new(uint32(p.PayloadFormat))
	}
	if p.ContentType != "" || p.EmptyContentType {
		out.ContentType = new(strings.Clone(p.ContentType))
	}
	if p.HasCorrelation {
		out.CorrelationData = append([]byte{}, p.CorrelationData...)
	}
	for _, u := range p.User {
		out.UserProperties = append(out.UserProperties, &pb.UserProperty{Name: strings.Clone(u.Name), Value: strings.Clone(u.Value)})
	}
	return out
}

// SearchDeadLetters has page tokens of the form GROUP.ID, where GROUP is a token of ShowGroups.
func (v groupService) SearchDeadLetters(ctx context.Context, req *pb.SearchDeadLettersRequest) (*pb.SearchDeadLettersResponse, error) {
	page := &pb.ShowDeadLettersRequest{
		Id: req.GetId(), Reason: req.Reason, Outcome: req.Outcome, MessageTopic: req.MessageTopic, Since: req.GetSince(), Until: req.GetUntil(),
	}
	if _, err := v.readListSelection(page); err != nil {
		return nil, err
	}
	firstGroup, firstID, _ := strings.Cut(req.GetPageToken(), ".")
	resp, size := &pb.SearchDeadLettersResponse{}, groupPageSize(req.GetLimit())
	for k, err := range v.eachGroupWithDeadLetters(ctx, req, firstGroup, &resp.Failures) {
		if err != nil {
			return nil, err
		}
		room, token := size-len(resp.GetDeadLetters()), formatGroupToken(k)
		page.Limit, page.PageToken = uint32(max(room, 1)), ""
		if token == firstGroup {
			page.PageToken = firstID
		}
		part, err := v.collectDeadLetters(ctx, groupScope{Key: k, failed: resp.GetFailures()}, page)
		if err != nil {
			return nil, err
		}
		letters, next := part.GetDeadLetters(), part.GetNextPageToken()
		if room == 0 && len(letters) > 0 { // a full page has a token only if another dead letter follows
			letters, next = nil, letters[0].GetId()
		}
		resp.DeadLetters, resp.Failures = append(resp.DeadLetters, letters...), part.GetFailures()
		if next != "" {
			resp.NextPageToken = token + "." + next
			break
		}
	}
	return resp, checkListSize(ctx, resp)
}

// eachGroupWithDeadLetters yields the selected groups from a page token on, ordered by key. It lists no more groups than the caller
// needs, and adds the nodes that do not answer to failures.
func (v groupService) eachGroupWithDeadLetters(ctx context.Context, req *pb.SearchDeadLettersRequest, token string,
	failures *[]*pb.NodeFailure,
) iter.Seq2[groupinfo.Key, error] {
	return func(yield func(groupinfo.Key, error) bool) {
		limit := uint32(groupPageSize(req.GetLimit())) + 1 // enough for the page and its token if each group has a dead letter
		for hasMore := true; hasMore; hasMore = token != "" {
			resp, err := v.ShowGroups(ctx, &pb.ShowGroupsRequest{Topic: req.GetTopic(), Mountpoint: req.GetMountpoint(), Limit: limit, PageToken: token})
			if err != nil {
				yield(groupinfo.Key{}, err)
				return
			}
			*failures = addFailures(*failures, resp.GetFailures())
			for _, g := range resp.GetGroups() {
				if g.GetDeadLetters() > 0 && !yield(groupspec.KeyOf(g), nil) {
					return
				}
			}
			token, limit = resp.GetNextPageToken(), min(limit+limit/2+1, maxGroupRows)
		}
	}
}

// readSelection checks the selectors of a request.
func (v groupService) readSelection(selector groupspec.Selector) (groupinfo.Selection, error) {
	s, err := selector.ToSelection()
	return s, explainFieldError(err)
}

// visitSelected calls visit with the selected dead letters of this node whose id is at least from, until it returns false.
func (v groupService) visitSelected(ctx context.Context, k groupinfo.Key, s groupinfo.Selection, from string, visit func(*groupinfo.DeadLetter) bool) error {
	err := v.s.cfg.Groups.DeadLetters(k, s, cmp.Or(s.ID, from), func(d groupinfo.DeadLetter) bool {
		if s.Matches(&d) && !visit(&d) {
			return false
		}
		return s.ID == "" && ctx.Err() == nil
	})
	return cmp.Or(err, ctx.Err())
}

func (v groupService) ReplayDeadLetters(ctx context.Context, req *pb.ReplayDeadLettersRequest) (*pb.ReplayDeadLettersResponse, error) {
	s, err := v.readSelection(groupspec.Selector{
		ID: req.Id, Reason: req.Reason, Outcome: req.Outcome, MessageTopic: req.MessageTopic, Since: req.GetSince(), Until: req.GetUntil(),
	})
	if err != nil {
		return nil, err
	}
	if req.GetLocalOnly() {
		return v.replayOwnDeadLetters(ctx, req, s), nil
	}
	g, err := v.findGroup(ctx, req)
	if err != nil {
		return nil, err
	}
	local := proto.CloneOf(req)
	local.Topic, local.Mountpoint, local.LocalOnly = g.Filter, g.Mountpoint, true
	sum, err := changePartitions(ctx, v.s, g, local, v.ReplayDeadLetters)
	sum.warnOfUnreplayed()
	return &pb.ReplayDeadLettersResponse{Effect: sum.effect, Failures: sum.failures, Skipped: sum.skipped, Left: sum.left}, err
}

func (s partitionSum) warnOfUnreplayed() {
	if s.skipped > 0 {
		s.warn(`skipped %s whose message has expired; expired dead letters stay until "dead-letter delete"`, human.Count(s.skipped, "dead letter"))
	}
	s.warnOfLeft("dead letter")
}

func (v groupService) replayOwnDeadLetters(ctx context.Context, req partitionRequest, s groupinfo.Selection) *pb.ReplayDeadLettersResponse {
	ctx, cancel := leaveTimeToAnswer(ctx)
	defer cancel()
	replay := v.s.cfg.Groups.ReplayDeadLetters
	if req.GetDryRun() {
		replay = v.planReplay
	}
	n, err := replay(ctx, groupspec.KeyOf(req), s)
	return &pb.ReplayDeadLettersResponse{
		Effect: newEffect(req, counts{"dead_letters_replayed": n.Done}), Failures: v.describeOwnFailure(err), Skipped: uint64(n.Skipped), Left: uint64(n.Left),
	}
}

// planReplay returns the result that a replay would have if the group had room.
func (v groupService) planReplay(ctx context.Context, k groupinfo.Key, s groupinfo.Selection) (n groupinfo.Transfer, err error) {
	now := v.s.cfg.Clock.Millis()
	err = v.visitSelected(ctx, k, s, "", func(d *groupinfo.DeadLetter) bool {
		if d.Message.Expired(now) {
			n.Skipped++
		} else {
			n.Done++
		}
		return true
	})
	return n, err
}

func (v groupService) DeleteDeadLetters(ctx context.Context, req *pb.DeleteDeadLettersRequest) (*pb.DeleteDeadLettersResponse, error) {
	s, err := v.readSelection(groupspec.Selector{
		ID: req.Id, Reason: req.Reason, Outcome: req.Outcome, MessageTopic: req.MessageTopic, Since: req.GetSince(), Until: req.GetUntil(),
	})
	if err != nil {
		return nil, err
	}
	if req.GetLocalOnly() {
		n, err := v.deleteOwnDeadLetters(ctx, groupspec.KeyOf(req), s, req.GetDryRun())
		return &pb.DeleteDeadLettersResponse{Effect: newEffect(req, counts{deadLettersDeleted: n}), Failures: v.describeOwnFailure(err)}, nil
	}
	g, err := v.findGroup(ctx, req)
	if err != nil {
		return nil, err
	}
	local := proto.CloneOf(req)
	local.Topic, local.Mountpoint, local.LocalOnly = g.Filter, g.Mountpoint, true
	sum, err := changePartitions(ctx, v.s, g, local, v.DeleteDeadLetters)
	return &pb.DeleteDeadLettersResponse{Effect: sum.effect, Failures: sum.failures}, err
}

func (v groupService) deleteOwnDeadLetters(ctx context.Context, k groupinfo.Key, s groupinfo.Selection, isDryRun bool) (n int, err error) {
	switch {
	case !isDryRun:
		return v.s.cfg.Groups.DeleteDeadLetters(ctx, k, s)
	case s.ID == "" && !s.HasFilters():
		return int(v.readOwnFigures(k).GetDeadLetters()), nil
	}
	err = v.visitSelected(ctx, k, s, "", func(*groupinfo.DeadLetter) bool {
		n++
		return true
	})
	return n, err
}

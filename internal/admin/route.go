package admin

import (
	"cmp"
	"context"
	"maps"
	"math"
	"slices"
	"strings"

	"google.golang.org/grpc"
	"google.golang.org/protobuf/types/known/timestamppb"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/admin/fanout"
	"github.com/mqadmin/mqadmin/internal/admin/search"
	"github.com/mqadmin/mqadmin/internal/observe/unmatched"
)

type routeService struct {
	pb.UnsafeRouteServiceServer // a new method must not compile until written
	s                           *Server
}

func (rs routeService) ShowRoutes(req *pb.ShowRoutesRequest, stream grpc.ServerStreamingServer[pb.ShowRoutesResponse]) error {
	return rs.s.lists.ShowRoutes(stream.Context(), limitsOf(stream.Context()), req, stream.Send)
}

type unmatchedService struct {
	pb.UnsafeUnmatchedServiceServer // a new method must not compile until written
	s                               *Server
}

const defaultUnmatchedRows = 100

// ShowUnmatched sums all rows of all members, so that small counts on many nodes add up. Every node knows all routes, so
// only this one searches for similar subscriptions.
func (v unmatchedService) ShowUnmatched(ctx context.Context, req *pb.ShowUnmatchedRequest) (*pb.ShowUnmatchedResponse, error) {
	allRows := &pb.ShowUnmatchedRequest{Limit: unmatched.MaxTopics, LocalOnly: true, CountsOnly: true}
	answers, err := askNodes(ctx, v.s, target{all: !req.GetLocalOnly(), skipsWitnesses: true}, allRows, v.listOwnTopics)
	if err != nil {
		return nil, err
	}
	resp := sumUnmatched(answers)
	if limit := cmp.Or(req.GetLimit(), defaultUnmatchedRows); uint32(len(resp.Topics)) > limit {
		resp.Topics, resp.Truncated = resp.Topics[:limit], true
	}
	if req.GetCountsOnly() {
		return resp, nil
	}
	return resp, v.addSimilar(ctx, resp.GetTopics())
}

func (v unmatchedService) listOwnTopics(context.Context, *pb.ShowUnmatchedRequest) (*pb.ShowUnmatchedResponse, error) {
	r := v.s.cfg.Unmatched.Report()
	resp := &pb.ShowUnmatchedResponse{Total: r.Total, Since: timestamppb.New(r.Since), Truncated: r.IsTruncated}
	for _, row := range r.Rows {
		resp.Topics = append(resp.Topics, &pb.UnmatchedTopic{
			Topic: strings.ToValidUTF8(row.Topic, "\uFFFD"), Mountpoint: strings.ToValidUTF8(row.Mountpoint, "\uFFFD"),
			ClientId: strings.ToValidUTF8(row.ClientID, "\uFFFD"), Messages: row.Messages, Approximate: row.IsApproximate, Last: timestamppb.New(row.Last),
		})
	}
	return resp, nil
}

// sumUnmatched returns the topics of all members, the most frequent first.
func sumUnmatched(answers []fanout.Answer[*pb.ShowUnmatchedResponse]) *pb.ShowUnmatchedResponse {
	sum := &pb.ShowUnmatchedResponse{Failures: fanout.ListFailures(answers)}
	rows := map[unmatched.Key]*pb.UnmatchedTopic{}
	for _, a := range answers {
		if isOutdated(a.Err) {
			sum.OutdatedNodes = append(sum.OutdatedNodes, a.Node)
		}
		if a.Err != nil {
			sum.MissingNodes = append(sum.MissingNodes, a.Node)
			continue
		}
		sum.Total += a.Value.GetTotal()
		sum.Truncated = sum.GetTruncated() || a.Value.GetTruncated()
		if since := a.Value.GetSince(); sum.Since == nil || since.AsTime().Before(sum.Since.AsTime()) {
			sum.Since = since
		}
		for _, row := range a.Value.GetTopics() {
			key := unmatched.Key{Mountpoint: row.GetMountpoint(), Topic: row.GetTopic()}
			rows[key] = mergeUnmatched(row, rows[key])
		}
	}
	sum.Topics = slices.SortedFunc(maps.Values(rows), func(a, b *pb.UnmatchedTopic) int {
		return cmp.Or(cmp.Compare(b.GetMessages(), a.GetMessages()), cmp.Compare(a.GetTopic(), b.GetTopic()), cmp.Compare(a.GetMountpoint(), b.GetMountpoint()))
	})
	return sum
}

// mergeUnmatched adds other, which may be nil, to row.
func mergeUnmatched(row, other *pb.UnmatchedTopic) *pb.UnmatchedTopic {
	row.Messages += other.GetMessages()
	row.Approximate = row.GetApproximate() || other.GetApproximate()
	if other != nil && other.GetLast().AsTime().After(row.GetLast().AsTime()) {
		row.Last, row.ClientId = other.GetLast(), other.GetClientId()
	}
	return row
}

func (v unmatchedService) addSimilar(ctx context.Context, rows []*pb.UnmatchedTopic) error {
	topics := map[string][]string{} // by mountpoint
	for _, row := range rows {
		topics[row.GetMountpoint()] = append(topics[row.GetMountpoint()], row.GetTopic())
	}
	for mountpoint, names := range topics {
		found, err := search.FindSimilar(ctx, v.s.cfg.Routes, mountpoint, names, math.MaxInt)
		if err != nil {
			return err
		}
		for _, row := range rows {
			if row.GetMountpoint() == mountpoint {
				row.Similar = found[row.GetTopic()]
			}
		}
	}
	return nil
}

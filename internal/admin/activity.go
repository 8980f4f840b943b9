package admin

import (
	"cmp"
	"context"
	"slices"
	"strings"
	"sync"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/admin/fanout"
	"github.com/mqadmin/mqadmin/internal/cluster/apierror"
)

type activityService struct {
	pb.UnsafeActivityServiceServer // a new method must not compile until written
	s                              *Server
}

// Defaults and bounds of ShowActivity.
const (
	defaultActivityPeriod = time.Second
	maxActivityPeriod     = 10 * time.Second
	defaultActivityRows   = 10
	maxActivityRows       = 100
)

func (as activityService) ShowActivity(ctx context.Context, req *pb.ShowActivityRequest) (*pb.ShowActivityResponse, error) {
	period := defaultActivityPeriod
	if req.GetPeriod() != nil {
		period = req.GetPeriod().AsDuration()
	}
	if period <= 0 || period > maxActivityPeriod {
		return nil, apierror.New(pb.ErrorReason_ERROR_REASON_INVALID_ARGUMENT, "the measuring period must be greater than 0 and at most 10s", "argument", "period")
	}
	limit := int(min(cmp.Or(req.GetLimit(), defaultActivityRows), maxActivityRows))
	if req.GetLocalOnly() {
		return as.s.cfg.MeasureActivity(ctx, period, limit), nil
	}
	var groups *pb.ShowGroupsResponse
	var groupsErr error
	var wg sync.WaitGroup
	wg.Go(func() { // at the same time, so that a silent member delays the answer only once
		groups, groupsErr = groupService{s: as.s}.ShowGroups(ctx, &pb.ShowGroupsRequest{Ranked: true, Limit: uint32(limit)})
	})
	allRows := &pb.ShowActivityRequest{Period: durationpb.New(period), Limit: maxActivityRows, LocalOnly: true} // a topic may be busy on all nodes
	answers, err := askNodes(ctx, as.s, target{all: true}, allRows, func(ctx context.Context, _ *pb.ShowActivityRequest) (*pb.ShowActivityResponse, error) {
		return as.s.cfg.MeasureActivity(ctx, period, limit), nil
	})
	answers = omitFailedWitnesses(as.s, answers)
	wg.Wait()
	if err := cmp.Or(err, groupsErr); err != nil {
		return nil, err
	}
	sum := addActivity(answers, limit)
	sum.Groups = groups.GetGroups()
	return sum, nil
}

// addActivity makes the answers of all members one. Only topics can be in several.
func addActivity(answers []fanout.Answer[*pb.ShowActivityResponse], limit int) *pb.ShowActivityResponse {
	nodes, failures := fanout.Split(answers)
	sum := &pb.ShowActivityResponse{Failures: failures}
	topics := map[[2]string]*pb.TopicActivity{}
	for _, node := range nodes {
		sum.Nodes = append(sum.Nodes, node.GetNodes()...)
		sum.Clients = append(sum.Clients, node.GetClients()...)
		sum.Queues = append(sum.Queues, node.GetQueues()...)
		for _, t := range node.GetTopics() {
			key := [2]string{t.GetMountpoint(), t.GetTopic()}
			if known := topics[key]; known != nil {
				known.Received += t.GetReceived()
				continue
			}
			topics[key] = t
			sum.Topics = append(sum.Topics, t)
		}
	}
	slices.SortFunc(sum.Clients, func(a, b *pb.ClientActivity) int {
		return cmp.Or(cmp.Compare(b.GetReceived()+b.GetSent(), a.GetReceived()+a.GetSent()), strings.Compare(a.GetClientId(), b.GetClientId()))
	})
	slices.SortFunc(sum.Topics, func(a, b *pb.TopicActivity) int {
		return cmp.Or(cmp.Compare(b.GetReceived(), a.GetReceived()), strings.Compare(a.GetTopic(), b.GetTopic()))
	})
	slices.SortFunc(sum.Queues, func(a, b *pb.QueueLength) int {
		return cmp.Or(cmp.Compare(b.GetWaiting(), a.GetWaiting()), strings.Compare(a.GetClientId(), b.GetClientId()))
	})
	sum.Clients = sum.Clients[:min(limit, len(sum.Clients))]
	sum.Topics = sum.Topics[:min(limit, len(sum.Topics))]
	sum.Queues = sum.Queues[:min(limit, len(sum.Queues))]
	return sum
}

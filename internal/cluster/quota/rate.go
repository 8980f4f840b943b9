package quota

import (
	"context"
	"sync"
	"time"

	"google.golang.org/grpc"

	"github.com/mqadmin/mqadmin/internal/base/cadence"
	"github.com/mqadmin/mqadmin/internal/base/latch"
	"github.com/mqadmin/mqadmin/internal/base/ratelimit"
	"github.com/mqadmin/mqadmin/internal/cluster/account"
	"github.com/mqadmin/mqadmin/internal/cluster/clusterpb"
)

// Every node has a bucket with the whole rate of a user, and takes the messages of all nodes from it: its own at once, and the
// others when they are reported. So one client can use the whole rate, and what several nodes let through in excess between two
// reports delays their next messages. A lost report only lets the user publish more.

const (
	reportInterval = 200 * time.Millisecond
	reportTimeout  = time.Second
)

// userRate has the limit in it, so that a changed limit begins with a full bucket for which nobody waits.
type userRate struct {
	user  string
	limit int32
}

type rates struct {
	buckets ratelimit.Table[userRate]
	inUse   chan struct{} // capacity 1: unreported is not empty

	mu         sync.Mutex        // guards unreported
	unreported map[string]uint32 // by user
}

// addToReport counts a message that has passed on this node.
func (r *rates) addToReport(user string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.unreported == nil {
		r.unreported = map[string]uint32{}
		latch.Signal(r.inUse)
	}
	r.unreported[user]++
}

// collectReport returns the messages since the last call.
func (r *rates) collectReport() (report []*clusterpb.UserMessages) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for user, count := range r.unreported {
		report = append(report, &clusterpb.UserMessages{User: []byte(user), Count: count})
	}
	r.unreported = nil
	return report
}

// TryMessage implements session.Quotas.
func (k *Keeper) TryMessage(user string) error {
	limit := k.findLimit(user, account.MessageRate)
	if limit == 0 {
		return nil
	}
	if k.rates.buckets.Open(userRate{user, limit}).TryTake(int(limit)) {
		k.rates.addToReport(user)
		return nil
	}
	h := hit{user, account.MessageRate, limit}
	k.recordHit(h)
	return k.explainHit(h)
}

// AwaitMessage implements session.Quotas.
func (k *Keeper) AwaitMessage(ctx context.Context, user string) bool {
	limit := k.findLimit(user, account.MessageRate)
	if limit == 0 {
		return true
	}
	hasPassed := k.rates.buckets.Open(userRate{user, limit}).Wait(ctx, int(limit))
	if hasPassed {
		k.rates.addToReport(user)
	}
	return hasPassed
}

// Run reports the messages of this node until ctx ends. It sleeps while no user with a limited rate publishes.
func (k *Keeper) Run(ctx context.Context) {
	var calls sync.WaitGroup
	defer calls.Wait()
	for cadence.Sleep(ctx, reportInterval) {
		if users := k.rates.collectReport(); len(users) > 0 {
			k.sendReport(ctx, &clusterpb.ReportMessagesRequest{Users: users}, &calls)
		}
		select {
		case <-k.rates.inUse:
		case <-ctx.Done():
		}
	}
}

// sendReport does not wait, so that a slow member does not delay the reports to the others.
func (k *Keeper) sendReport(ctx context.Context, req *clusterpb.ReportMessagesRequest, calls *sync.WaitGroup) {
	for _, node := range k.peers.Linked() {
		calls.Go(func() {
			ctx, cancel := context.WithTimeout(ctx, reportTimeout)
			defer cancel()
			if conn, err := k.peers.Conn(ctx, node); err == nil {
				_, _ = clusterpb.NewQuotaServiceClient(conn).ReportMessages(ctx, req) // a repetition could count the messages twice
			}
		})
	}
}

// RegisterGRPC adds the call that receives reports to the server of the cluster port.
func (k *Keeper) RegisterGRPC(r grpc.ServiceRegistrar) {
	clusterpb.RegisterQuotaServiceServer(r, service{k: k})
}

type service struct {
	clusterpb.UnsafeQuotaServiceServer
	k *Keeper
}

func (s service) ReportMessages(_ context.Context, req *clusterpb.ReportMessagesRequest) (*clusterpb.ReportMessagesResponse, error) {
	for _, u := range req.GetUsers() {
		user := string(u.GetUser())
		if limit := s.k.findLimit(user, account.MessageRate); limit > 0 {
			s.k.rates.buckets.Open(userRate{user, limit}).Add(int(limit), int(u.GetCount()))
		}
	}
	return &clusterpb.ReportMessagesResponse{}, nil
}

package quota

import (
	"context"
	"sync"
	"time"

	"google.golang.org/grpc"

	"github.com/mqadmin/mqadmin/internal/base/cadence"
	"github.com/mqadmin/mqadmin/internal/base/latch"
	"github.com/mqadmin/mqadmin/internal/cluster/account"
	"github.com/mqadmin/mqadmin/internal/cluster/clusterpb"
)

// Every node has a bucket with the whole rate of a user, and takes the messages of all nodes from it: its own at once, and the
// others when they are reported. So one client can use the whole rate, and what several nodes let through in excess between two
// reports delays their next messages. A lost report only lets the user publish more.

const (
	// burst is the time whose messages a user may publish at once.
	burst          = time.Second
	reportInterval = 200 * time.Millisecond
	reportTimeout  = time.Second
)

// bucket is the rate of one user. Unlike rate.Limiter, it can take more than a burst in one step.
type bucket struct {
	limit int32
	// fullAt is when the rate will have covered all counted messages.
	fullAt     time.Time
	unreported uint32
}

// predictFull returns fullAt after n further messages.
func (b *bucket) predictFull(n uint32, now time.Time) time.Time {
	return now.Add(max(b.fullAt.Sub(now), 0) + time.Duration(n)*time.Second/time.Duration(b.limit))
}

type rates struct {
	mu     sync.Mutex // guards byUser and its values
	byUser map[string]*bucket
	inUse  chan struct{} // capacity 1: byUser is not empty
}

// openBucket returns the bucket of a user. A changed limit begins with a full one. r.mu is held.
func (r *rates) openBucket(user string, limit int32) *bucket {
	b := r.byUser[user]
	if b == nil || b.limit != limit {
		b = &bucket{limit: limit}
		r.byUser[user] = b
		latch.Signal(r.inUse)
	}
	return b
}

// takeMessage returns how long a message of this node has to wait. It counts the message unless it has to wait and cannot.
func (r *rates) takeMessage(user string, limit int32, canWait bool) time.Duration {
	r.mu.Lock()
	defer r.mu.Unlock()
	b, now := r.openBucket(user, limit), time.Now()
	fullAt := b.predictFull(1, now)
	wait := max(fullAt.Sub(now)-burst, 0)
	if wait == 0 || canWait {
		b.fullAt = fullAt
		b.unreported++
	}
	return wait
}

// takeReported counts the messages of another node.
func (r *rates) takeReported(user string, limit int32, n uint32) {
	r.mu.Lock()
	defer r.mu.Unlock()
	b := r.openBucket(user, limit)
	b.fullAt = b.predictFull(n, time.Now())
}

// collectReport returns the messages since the last call, and deletes the buckets that are full.
func (r *rates) collectReport() (report []*clusterpb.UserMessages) {
	r.mu.Lock()
	defer r.mu.Unlock()
	now := time.Now()
	for user, b := range r.byUser {
		if b.unreported > 0 {
			report = append(report, &clusterpb.UserMessages{User: []byte(user), Count: b.unreported})
			b.unreported = 0
		}
		if b.fullAt.Before(now) {
			delete(r.byUser, user)
		}
	}
	if len(r.byUser) > 0 {
		latch.Signal(r.inUse)
	}
	return report
}

// CountMessage implements session.Quotas.
func (k *Keeper) CountMessage(user string) time.Duration {
	limit := k.findLimit(user, account.MessageRate)
	if limit == 0 {
		return 0
	}
	wait := k.rates.takeMessage(user, limit, true)
	if wait > 0 {
		k.recordHit(hit{user, account.MessageRate, limit})
	}
	return wait
}

// TryMessage implements session.Quotas.
func (k *Keeper) TryMessage(user string) error {
	limit := k.findLimit(user, account.MessageRate)
	if limit == 0 {
		return nil
	}
	if wait := k.rates.takeMessage(user, limit, false); wait == 0 {
		return nil
	}
	h := hit{user, account.MessageRate, limit}
	k.recordHit(h)
	return k.explainHit(h)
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
			s.k.rates.takeReported(user, limit, u.GetCount())
		}
	}
	return &clusterpb.ReportMessagesResponse{}, nil
}

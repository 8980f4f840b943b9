package failover

import (
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	"github.com/mqadmin/mqadmin/internal/base/cadence"
	"github.com/mqadmin/mqadmin/internal/base/fields"
	"github.com/mqadmin/mqadmin/internal/cluster/clusterpb"
	"github.com/mqadmin/mqadmin/internal/cluster/failover/phase"
	"github.com/mqadmin/mqadmin/internal/cluster/meta/state"
	"github.com/mqadmin/mqadmin/internal/engine/queue"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
)

// A publisher that has lost its node sends its unacknowledged QoS 2 messages again. That node may have accepted them after its replica
// ended. The groups therefore store the jobs of such a message, but dispatch them only when every node has denied having it, or is
// accounted for.

// abandonedRetention is how long after the last outage this node can still answer for the packet identifiers that clients have left open.
const abandonedRetention = time.Minute

// MayHaveAccepted implements group.Failover.
func (f *Failover) MayHaveAccepted(publisher message.SessionID) bool {
	s, isRegistered := f.cfg.Meta.Session(publisher)
	return slices.ContainsFunc(f.listUnaccounted(), func(m *state.Member) bool {
		r, _ := f.cfg.Meta.Replica(m.ID)
		mayHaveServedUnseen := r.MayGoAlone || f.cfg.Settings.RegistersAlone()
		return mayHaveServedUnseen || isRegistered && s.AwaitsNode(m.ID)
	})
}

// listUnaccounted returns the data nodes for which nobody can answer at present.
func (f *Failover) listUnaccounted() []*state.Member {
	return slices.DeleteFunc(slices.Clone(f.cfg.Meta.DataNodes()), func(m *state.Member) bool {
		return m.ID == f.cfg.Self || m.Joining || f.cfg.Port.IsUp(m.ID) || f.IsAccounted(m.ID)
	})
}

// followResent runs until the node stops.
func (f *Failover) followResent() {
	ctx, lastOutage := f.cfg.Context(), time.Now()
	for ctx.Err() == nil {
		changed := f.tracker.changes.Next()
		if f.cfg.Groups.HasResent() && f.Phase().ServesClients() && len(f.listUnaccounted()) == 0 {
			f.settleResent(ctx)
		}
		if len(f.cfg.ListLinkedDataNodes())+1 < len(f.cfg.Meta.DataNodes()) {
			lastOutage = time.Now()
		} else if time.Since(lastOutage) > abandonedRetention {
			f.cfg.Queues.ForgetAbandoned()
		}
		select {
		case <-changed:
		case <-cadence.After(ctx, retryInterval):
		case <-ctx.Done():
		}
	}
}

// settleResent asks all nodes about the resent jobs. It changes nothing unless each one has answered or is accounted for.
func (f *Failover) settleResent(ctx context.Context) {
	jobs := f.cfg.Groups.ListResent()
	if len(jobs) == 0 {
		return
	}
	req := &clusterpb.FindAcceptedRequest{}
	for _, job := range jobs {
		req.Attempts = append(req.Attempts, job.AppendBinary(nil))
	}
	var mu sync.Mutex
	asked, err := f.callLinked(ctx, func(ctx context.Context, node message.NodeID) error {
		resp, err := f.restartClientOf(node).FindAccepted(ctx, req)
		mu.Lock()
		defer mu.Unlock()
		for i, isAccepted := range resp.GetAccepted()[:min(len(resp.GetAccepted()), len(jobs))] {
			jobs[i].IsRepeat = jobs[i].IsRepeat || isAccepted
		}
		return err
	})
	isMissed := func(m *state.Member) bool {
		return m.ID != f.cfg.Self && !m.Joining && !slices.Contains(asked, m.ID) && !f.IsAccounted(m.ID)
	}
	if err == nil && !slices.ContainsFunc(f.cfg.Meta.DataNodes(), isMissed) {
		f.cfg.Groups.SettleResent(jobs)
	}
}

// FindAccepted answers a node that has resent jobs.
func (s restartService) FindAccepted(ctx context.Context, req *clusterpb.FindAcceptedRequest) (*clusterpb.FindAcceptedResponse, error) {
	cfg := &s.f.cfg
	if _, err := cfg.CheckCaller(ctx); err != nil {
		return nil, err
	}
	if err := s.f.Await(ctx, phase.Phase.HandsOverQueues); err != nil {
		return nil, err
	}
	resp := &clusterpb.FindAcceptedResponse{}
	for _, encoded := range req.GetAttempts() {
		r := fields.Reader{Rest: encoded}
		isAccepted, err := cfg.Queues.HasAccepted(queue.ReadAttempt(&r))
		if err := errors.Join(r.Err, err); err != nil {
			return nil, err
		}
		resp.Accepted = append(resp.Accepted, isAccepted)
	}
	// The caller deletes its versions. This node still drops a batch that it has not answered, if its replica was used.
	return resp, cfg.Txns.Flush(ctx)
}

package handover

import (
	"context"
	"slices"
	"sync"

	"github.com/mqadmin/mqadmin/internal/cluster/clusterpb"
	"github.com/mqadmin/mqadmin/internal/cluster/meta/state"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/mqtt/ticket"
)

// This file replaces package gaps while a member may run release 0.6, which lacks the call FlushOutboxes. The next release can delete
// it, together with the call FlushOutbox.

// IsUnfinalized reports whether that is so.
func IsUnfinalized(m Metadata) bool { return !m.HasLevel(state.LevelV07) }

// flushOutboxes asks the reachable members for the entries that wait there for a session, so that the client gets them in the order
// of their tickets. The returned function waits for the answers, for at most remote_enqueue_timeout. Only the order depends on them.
//
// A member without a backlog for this node is not asked again until a link changes or a session moves here.
func (r *Receiver) flushOutboxes(ctx context.Context, s *state.Session) (await func()) {
	if !IsUnfinalized(r.cfg.Metadata) {
		return func() {}
	}
	ctx, cancel := context.WithTimeout(ctx, r.cfg.Settings.EnqueueTimeout())
	r.mu.Lock()
	flushed := r.flushed
	nodes := slices.DeleteFunc(slices.Clone(r.cfg.Metadata.Members()), func(m *state.Member) bool {
		isFlushed := flushed[m.ID] && s.Previous == r.cfg.Self
		return m.ID == r.cfg.Self || m.Witness || isFlushed
	})
	r.mu.Unlock()
	return func() {
		defer cancel()
		var asking sync.WaitGroup
		for _, m := range nodes {
			asking.Go(func() {
				isFlushed := r.flushOn(ctx, m.ID, s)
				r.mu.Lock()
				defer r.mu.Unlock()
				flushed[m.ID] = isFlushed
			})
		}
		_ = r.cfg.Outboxes.Flush(ctx, s.ID)
		r.cfg.StandIns.FlushOutbox(ctx, s.ID)
		asking.Wait()
	}
}

// flushOn reports whether the node has no backlog for this one.
func (r *Receiver) flushOn(ctx context.Context, node message.NodeID, s *state.Session) bool {
	if !r.cfg.Nodes.IsUp(node) {
		return false
	}
	ctx, stop := context.WithCancel(ctx)
	defer stop()
	go r.stopWhenDown(ctx, node, stop)
	resp, err := r.cfg.Nodes.TransferClient(node).FlushOutbox(ctx, &clusterpb.FlushOutboxRequest{Claim: claimOf(s)})
	r.cfg.Txns.Observe(ticket.Time(resp.GetClock()))
	return err == nil && !resp.GetHasBacklog()
}

func (r *Receiver) forgetFlushes() {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.flushed = map[message.NodeID]bool{}
}

package replica

import (
	"context"

	"github.com/mqadmin/mqadmin/internal/cluster/clusterpb"
	"github.com/mqadmin/mqadmin/internal/cluster/replica/protocol"
	"github.com/mqadmin/mqadmin/internal/storage/msgstore"
)

// A node that starts alone keeps its store, although the last write before its crash may be only there, or only in the replica. If that
// write has moved a job, the two sides have the job under different names. This file lets the holder find such jobs when it is back.

// parting is the end of a series of logs, as the first process after the crash has found it. It is stored with the exposure, and ends
// with it. The zero value stands for none.
type parting struct {
	log uint64
	at  msgstore.Position
}

// FindUnconfirmed returns the groups from before the crash that the replica may lack.
func (p *Primary) FindUnconfirmed() msgstore.Positions {
	if parted := p.exposure.parting.Load(); parted.log != 0 {
		return findTail(p.cfg.Store.Lineage().Copied, parted.at)
	}
	return msgstore.Positions{}
}

// findTail returns the groups that follow a position in a store that was opened at another one. A crash can leave the first half
// of a further group, whose position the next process skips.
func findTail(after, openedAt msgstore.Position) msgstore.Positions {
	return msgstore.Positions{After: after, Until: openedAt + 1}
}

// addParting completes a request of a store that may be kept.
func (p *Primary) addParting(req *clusterpb.HoldRequest) (err error) {
	parted := p.exposure.parting.Load()
	req.PartedLog, req.PartedAt = parted.log, uint64(parted.at)
	if parted.log != 0 && req.GetLog() == 0 {
		req.KeptSegments, err = p.cfg.Host.DescribeSegments()
	}
	return err
}

// findFirstPosition returns the position at which a store was first opened after the last group of a log. A later start has another
// position, which says nothing about that group.
func findFirstPosition(req *clusterpb.HoldRequest, log uint64) msgstore.Position {
	if req.GetPartedLog() != 0 && protocol.IsSameSeries(req.GetPartedLog(), log) {
		return msgstore.Position(req.GetPartedAt())
	}
	return msgstore.Position(req.GetFirstPosition())
}

// awaitParting returns when the holder has had its chance to name the jobs that both sides have moved, or is out of reach. Until
// then, no such job may leave its queue.
func (p *Primary) awaitParting(ctx context.Context) error {
	isOver := p.await(ctx, func() bool {
		r, _ := p.cfg.Metadata.Replica(p.cfg.Self)
		isPending := p.exposure.parting.Load().log != 0 && !p.hasAskedHolder.Load()
		return !isPending || !p.cfg.canAsk(r.Holder) || !p.cfg.Port.IsUp(r.Holder)
	})
	if !isOver {
		return ctx.Err()
	}
	return nil
}

// findTakenTwice returns the jobs that this node has taken from the replica, although a write that only the store has had moved them.
// control is held.
func (h *held) findTakenTwice(req *clusterpb.HoldRequest, t Takeover) ([]byte, error) {
	isParted := req.GetLog() == 0 && req.GetPartedLog() != 0 && protocol.IsSameSeries(req.GetPartedLog(), t.Log)
	if !isParted || msgstore.Position(req.GetPartedAt()) < t.Position {
		return nil, nil
	}
	var jobs []byte
	err := h.readCheckpoint(req.GetStore(), "taken", func(dir string) error {
		found, err := h.cfg.Host.FindTakenTwice(h.node, dir, req.GetKeptSegments())
		if err == nil {
			jobs = found
		}
		return err
	})
	if err == nil && len(jobs) > 0 {
		err = h.cfg.Host.ConfirmRescue() // the caller deletes its versions
	}
	return jobs, err
}

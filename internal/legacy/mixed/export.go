package mixed

import (
	"context"
	"sync"

	"github.com/mqadmin/mqadmin/internal/cluster/clusterpb"
	"github.com/mqadmin/mqadmin/internal/cluster/handover"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/mqtt/ticket"
)

// exports hands queues over to old nodes.
//
// An old node stores the number that confirms a part, and may use it after this node has restarted or was upgraded. So only the
// numbers that this process has issued for the unchanged queue count. Any other number starts the transfer again.
type exports struct {
	transfers clusterpb.TransferServiceServer

	mu      sync.Mutex
	cursors map[message.SessionID]map[uint64]cursor // by the number that confirms a part
}

// cursor is the end of a page.
type cursor struct {
	until ticket.Time
	token uint64
}

// answerPull returns the next part, and deletes the queue when the caller has confirmed all of it.
func (x *exports) answerPull(ctx context.Context, req *clusterpb.PullRequest) (*clusterpb.PullResponse, error) {
	claim := &clusterpb.Claim{Mountpoint: req.GetSession().GetMountpoint(), ClientId: req.GetSession().GetClientId(), Epoch: req.GetEpoch()}
	id, confirmed := handover.SessionOf(claim), req.GetConfirmed()
	x.mu.Lock()
	from, isKnown := x.cursors[id][confirmed]
	x.mu.Unlock()
	resp, err := x.transfers.ReadQueue(ctx, &clusterpb.ReadQueueRequest{Claim: claim, After: uint64(from.until), Limit: req.GetLimit()})
	if err != nil || resp.GetEnded() {
		return &clusterpb.PullResponse{Last: true, Ended: resp.GetEnded()}, err
	}
	page, err := handover.DecodePage(resp.GetPage())
	if err != nil {
		return nil, err
	}
	if isKnown && from.token != page.Token {
		x.forget(id)
		return x.answerPull(ctx, req)
	}
	if confirmed > 0 || page.IsSplitBrain { // an old node would take a new message with an outdated identifier for a repetition
		page.Inbound = nil
	}
	part := encodePart(&page)
	if part.Next = confirmed; isEmpty(part) && len(page.Inbound) == 0 {
		if _, err = x.transfers.DeleteQueue(ctx, &clusterpb.DeleteQueueRequest{Claim: claim, Token: page.Token}); err == nil {
			x.forget(id)
		}
		return part, err
	}
	part.Next += uint64(page.Span.Until-page.Span.After) + 1
	x.remember(id, part.GetNext(), cursor{page.Span.Until, page.Token})
	return part, nil
}

func (x *exports) remember(id message.SessionID, next uint64, c cursor) {
	x.mu.Lock()
	defer x.mu.Unlock()
	if x.cursors == nil {
		x.cursors = map[message.SessionID]map[uint64]cursor{}
	}
	if x.cursors[id] == nil {
		x.cursors[id] = map[uint64]cursor{}
	}
	x.cursors[id][next] = c
}

func (x *exports) forget(id message.SessionID) {
	x.mu.Lock()
	defer x.mu.Unlock()
	delete(x.cursors, id)
}

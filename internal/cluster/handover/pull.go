package handover

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/mqadmin/mqadmin/internal/base/cadence"
	"github.com/mqadmin/mqadmin/internal/cluster/clusterpb"
	"github.com/mqadmin/mqadmin/internal/cluster/meta/state"
	"github.com/mqadmin/mqadmin/internal/engine/queue"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/mqtt/ticket"
)

// sourceState is the result of asking a source.
type sourceState int

const (
	// missing: the source may have messages that the owner lacks.
	missing sourceState = iota
	// deleted: the owner has merged the queue, and the source has deleted it.
	deleted
	// ended: the client ended the session on the source before it connected to the owner.
	ended
	// copied: the source is unreachable, and the owner has merged the queue in its replica.
	copied
)

// lastTenure returns the last source entry of a node. A node that owned the session several times has one queue but several entries.
func lastTenure(s *state.Session, node message.NodeID) (last state.Source) {
	for _, src := range s.Sources {
		if src.Node == node {
			last = src
		}
	}
	return last
}

// listSources returns the sources other than self, each once, in the order of their first tenures.
func listSources(s *state.Session, self message.NodeID) (nodes []message.NodeID) {
	for _, src := range s.Sources {
		if src.Node != self && !slices.Contains(nodes, src.Node) {
			nodes = append(nodes, src.Node)
		}
	}
	return nodes
}

func claimOf(s *state.Session) *clusterpb.Claim {
	return &clusterpb.Claim{Mountpoint: s.ID.Mountpoint, ClientId: s.ID.ClientID, Epoch: s.Epoch.Index}
}

// pullWhileUp is pullQueue, but gives up when a source with a replica becomes unreachable. A call to a node that has lost its power
// would otherwise hang for longer than the client waits.
func (t *transfer) pullWhileUp(ctx context.Context, s *state.Session, node message.NodeID) (sourceState, error) {
	if !t.r.hasReplica(node) {
		return t.pullQueue(ctx, s, node)
	}
	ctx, stop := context.WithCancel(ctx)
	defer stop()
	go t.r.stopWhenDown(ctx, node, stop)
	result, err := t.pullQueue(ctx, s, node)
	if status.Code(err) == codes.Unavailable {
		cadence.Pause(ctx, linkLag)
	}
	return result, err
}

// linkLag is how long the link to a node that has ended can outlast the connection for calls.
const linkLag = 500 * time.Millisecond

// pullQueue merges the queue on a source, has the source delete it, and removes the source from the session.
func (t *transfer) pullQueue(ctx context.Context, s *state.Session, node message.NodeID) (sourceState, error) {
	r := t.r
	q, err := r.mergePages(ctx, s, node, node)
	switch {
	case err != nil:
		return missing, err
	case q.last.GetEnded() && !r.hasContinuedWithout(s.ID, lastTenure(s, node)):
		r.mergeEnded(ctx, s.ID, q.last.GetPage())
		return ended, nil
	}
	t.markDrained(node)
	if _, err := r.cfg.Nodes.TransferClient(node).DeleteQueue(ctx, &clusterpb.DeleteQueueRequest{Claim: claimOf(s), Token: q.token}); err != nil {
		return missing, err
	}
	t.markAlmostDone(node)
	return deleted, r.removeSource(ctx, s, node)
}

// mergedQueue is the result of mergePages.
type mergedQueue struct {
	last  *clusterpb.ReadQueueResponse
	token uint64
	jobs  []ticket.ID
}

// mergePages merges all pages of the queue on a source. server is the source itself, or the holder of its replica.
func (r *Receiver) mergePages(ctx context.Context, s *state.Session, source, server message.NodeID) (mergedQueue, error) {
	p := pull{r: r, session: s, source: source, server: r.findServer(server)}
	p.request = &clusterpb.ReadQueueRequest{Claim: claimOf(s), Limit: uint32(min(r.cfg.PageEntries, firstPageEntries))}
	if server != source {
		p.request.ReplicaOf = uint64(source)
	}
	for {
		if isLast, err := p.mergeNext(ctx); isLast || err != nil {
			return p.mergedQueue, err
		}
	}
}

// pull is one reading of a queue, from its first page to its last.
type pull struct {
	mergedQueue
	r       *Receiver
	session *state.Session
	source  message.NodeID
	server  *server
	request *clusterpb.ReadQueueRequest // for the next page
}

// mergeNext reads and merges one page, as soon as there is memory for it.
func (p *pull) mergeNext(ctx context.Context) (isLast bool, err error) {
	releaseEntries, err := p.server.entries.take(ctx, int(p.request.GetLimit())*entryBytes)
	if err != nil {
		return false, err
	}
	defer releaseEntries()
	page, err := p.readPage(ctx)
	if err != nil || p.last.GetEnded() {
		return true, err
	}
	releasePayloads, err := p.server.payloads.take(ctx, p.r.countUnloaded(&page))
	if err != nil {
		return false, err
	}
	defer releasePayloads()
	if err := p.r.fillPage(ctx, p.server, p.request, &page); err != nil {
		return false, err
	}
	p.countPage(&page)
	p.request.After = uint64(page.Span.Until)
	p.request.Limit = min(pageGrowth*p.request.GetLimit(), uint32(p.r.cfg.PageEntries))
	if page.IsLast && p.isFromReplica() && ctx.Err() == nil {
		ctx = p.r.ctx // if the session ends during the write, pullCopy still has to record which jobs have ended with it
	}
	return page.IsLast, p.mergePage(ctx, page)
}

func (p *pull) readPage(ctx context.Context) (page queue.Page, err error) {
	p.last, err = p.r.requestPage(ctx, p.server.id, p.request)
	if err != nil || p.last.GetEnded() {
		return page, err
	}
	page, err = DecodePage(p.last.GetPage())
	if err != nil {
		return page, err
	}
	if p.token != 0 && p.token != page.Token {
		return page, queue.ErrChanged
	}
	p.token = page.Token
	p.r.cfg.Txns.Observe(ticket.Time(p.last.GetClock()))
	if p.isFromReplica() {
		page.IsSplitBrain = !p.last.GetExact()
	}
	return page, nil
}

func (p *pull) isFromReplica() bool { return p.server.id != p.source }

// countPage records the jobs of a page, and counts the messages from a replica.
func (p *pull) countPage(page *queue.Page) {
	if p.isFromReplica() {
		p.r.copied.Add(len(page.Entries))
	}
	if p.isFromReplica() && page.IsSplitBrain {
		p.r.uncertain.Add(len(page.Entries))
	}
	for i := range page.Entries {
		if e := &page.Entries[i].Entry; !e.Job.DispatchID.IsZero() {
			p.jobs = append(p.jobs, e.Ticket.ID)
		}
	}
}

// requestPage calls again if the connection had failed unnoticed.
func (r *Receiver) requestPage(ctx context.Context, node message.NodeID, req *clusterpb.ReadQueueRequest) (*clusterpb.ReadQueueResponse, error) {
	if node == r.cfg.Self {
		return r.cfg.StandIns.ReadQueue(ctx, node, req)
	}
	resp, err := r.cfg.Nodes.TransferClient(node).ReadQueue(ctx, req)
	if status.Code(err) == codes.Unavailable && r.cfg.Nodes.IsUp(node) {
		return r.cfg.Nodes.TransferClient(node).ReadQueue(ctx, req)
	}
	return resp, err
}

func (p *pull) mergePage(ctx context.Context, page queue.Page) error {
	r, s, source := p.r, p.session, p.source
	now, ok := r.cfg.Metadata.Session(s.ID) // the client may be told meanwhile to discard its messages in flight
	if !ok || !now.HasEpoch(s.Epoch) {
		return queue.ErrNotOwner
	}
	if now.HasForgottenNode(source) {
		for i := range page.Entries {
			page.Entries[i].Entry = queue.ResetDelivery(page.Entries[i].Entry)
		}
	}
	r.recordSplitBrain(s.ID)
	r.cfg.Queues.MergeHistory(s.ID, page.History)
	if err := r.cfg.Queues.Merge(ctx, s.ID, page); err != nil {
		return err
	}
	r.moved.Add(len(page.Entries))
	if t := r.findTransfer(s); t != nil {
		t.recordInbound(source)
		mayBeOutdated := p.isFromReplica() && page.IsSplitBrain && !r.cfg.Failover.IsAccounted(source)
		t.advanceFrontier(source, &page, mayBeOutdated)
	}
	return nil
}

// removeSource removes the tenures of a node from the session. It is no error if the session has ended or has another registration.
func (r *Receiver) removeSource(ctx context.Context, s *state.Session, node message.NodeID) error {
	for _, src := range s.Sources {
		if src.Node != node {
			continue
		}
		_, err := r.cfg.Metadata.RemoveSource(ctx, s.ID, src)
		if err != nil && !errors.Is(err, state.ErrStaleEpoch) && !errors.Is(err, state.ErrNoSession) && !errors.Is(err, state.ErrSuperseded) {
			return fmt.Errorf("could not record in the metadata that a queue has finished moving: %w", err)
		}
	}
	return nil
}

package handover

import (
	"context"
	"errors"
	"fmt"
	"maps"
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

// The messages of a source that is down are fetched from the replica of its store.

// StandIns serve the queues of nodes that are down. Implemented by standin.Service.
type StandIns interface {
	// ReadQueue answers a request for a replica that this node holds. The code NotFound means that it has no usable one.
	ReadQueue(ctx context.Context, owner message.NodeID, req *clusterpb.ReadQueueRequest) (*clusterpb.ReadQueueResponse, error)
}

// FindReplica returns the replica from which the messages of an unreachable node can be fetched, or could be if its holder were reachable.
func FindReplica(m Metadata, node message.NodeID) (state.Replica, bool) {
	r, ok := m.Replica(node)
	if !ok {
		return r, false
	}
	_, isMember := m.Member(node)
	_, hasHolder := m.Member(r.Holder)
	return r, hasHolder && (!r.Behind || !isMember)
}

// askReplica handles a source that is unreachable. It returns errNoReplica if the caller has to wait for the source itself.
func (r *Receiver) askReplica(ctx context.Context, id message.SessionID, node message.NodeID) error {
	s, ok := r.cfg.Metadata.Session(id) // an earlier tenure on the same node may have been fetched just now
	if !ok || s.Owner != r.cfg.Self || !s.HasSource(node) {
		return errNoReplica
	}
	replica, ok := FindReplica(r.cfg.Metadata, node)
	if ok && s.NeedsReplica(replica) {
		if !r.cfg.isReachable(replica.Holder) {
			return fmt.Errorf("the node is down, and so is %s, which holds the second copy of its messages", r.cfg.Metadata.NameOf(replica.Holder))
		}
		// The holder may not know yet that the node was removed. If it really has no replica, it drops the record.
		if err := r.pullCopy(ctx, s, node, replica.Holder); status.Code(err) != codes.NotFound || !r.cfg.Metadata.IsMember(node) {
			return err
		}
	}
	if s.AwaitsNode(node) {
		return errNoReplica
	}
	return nil
}

var errNoReplica = errors.New("the node has no current second copy")

// pullCopy merges the queue in the replica of a source, and records that in the metadata.
func (r *Receiver) pullCopy(ctx context.Context, s *state.Session, node, holder message.NodeID) error {
	merged, err := r.mergePages(ctx, s, node, holder)
	if err != nil {
		return err
	}
	last, jobs := merged.last, state.NewJobSet(merged.jobs...)
	q := state.CopiedQueue{Node: node, Store: last.GetStore(), Log: last.GetLog(), Exact: last.GetExact(), Jobs: jobs}
	if err := r.cfg.Metadata.CopySource(ctx, s.ID, lastTenure(s, node).Epoch, q); err != nil {
		return fmt.Errorf("could not record in the metadata that a queue was fetched from its second copy: %w", err)
	}
	return nil
}

// findSilentUntil returns queue.OpenRequest.SilentUntil: the latest stamp at which one of the tenures of listSilent ended, or 0.
func (r *Receiver) findSilentUntil(s *state.Session, drained []message.NodeID) (until uint64) {
	for _, src := range r.listSilent(s, drained) {
		until = max(until, src.UntilStamp)
	}
	return until
}

// listSilent returns the tenures whose nodes may have delivered messages without this node knowing. It leaves out this node, the
// drained sources, those that were read from an exact replica, and those that are accounted for.
func (r *Receiver) listSilent(s *state.Session, drained []message.NodeID) []state.Source {
	return slices.DeleteFunc(slices.Clone(s.Sources), func(src state.Source) bool {
		q, _ := s.CopiedFrom(src.Node)
		isCopiedExactly := src.Copied && q.Exact
		hasAnswered := src.Node == r.cfg.Self || slices.Contains(drained, src.Node) || isCopiedExactly
		return hasAnswered || r.cfg.Failover.IsAccounted(src.Node)
	})
}

// ExpectsMessages reports whether a session has a source whose queue can be fetched now, from that node or from its replica.
func (r *Receiver) ExpectsMessages(s *state.Session) bool {
	return slices.ContainsFunc(listSources(s, r.cfg.Self), func(node message.NodeID) bool {
		replica, ok := FindReplica(r.cfg.Metadata, node)
		canReadCopy := ok && s.NeedsReplica(replica) && r.cfg.isReachable(replica.Holder)
		return canReadCopy || r.cfg.isReachable(node)
	})
}

func (r *Receiver) hasReplica(node message.NodeID) bool {
	_, ok := FindReplica(r.cfg.Metadata, node)
	return ok
}

// watchReplicas calls Retry from now on whenever FindReplica may have another result, as when the replica of a removed node is
// dropped. One goroutine does so for all transfers.
func (r *Receiver) watchReplicas() {
	known := r.listUsableReplicas()
	hasChanged := func() bool { return !maps.Equal(known, r.listUsableReplicas()) }
	r.cfg.Tasks.Go(func() {
		for r.cfg.Metadata.Changes().Await(r.ctx, hasChanged) {
			known = r.listUsableReplicas()
			r.Retry()
		}
	})
}

// listUsableReplicas returns the holder for each node that FindReplica accepts.
func (r *Receiver) listUsableReplicas() map[message.NodeID]message.NodeID {
	holders := map[message.NodeID]message.NodeID{}
	for _, replica := range r.cfg.Metadata.Replicas() {
		if r.hasReplica(replica.Node) {
			holders[replica.Node] = replica.Holder
		}
	}
	return holders
}

// stopWhenDown calls stop if a node becomes unreachable before ctx ends.
func (r *Receiver) stopWhenDown(ctx context.Context, node message.NodeID, stop func()) {
	for changed := r.nextRetry(); r.cfg.isReachable(node); changed = r.nextRetry() {
		select {
		case <-changed:
		case <-ctx.Done():
			return
		}
	}
	stop()
}

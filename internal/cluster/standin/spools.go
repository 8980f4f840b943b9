package standin

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sync/semaphore"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/mqadmin/mqadmin/internal/base/cadence"
	"github.com/mqadmin/mqadmin/internal/cluster/clusterpb"
	"github.com/mqadmin/mqadmin/internal/cluster/meta/state"
	"github.com/mqadmin/mqadmin/internal/cluster/peer"
	"github.com/mqadmin/mqadmin/internal/cluster/spool"
	"github.com/mqadmin/mqadmin/internal/engine/queue"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
)

// This file adds to the queues of a stand-in the messages that the members have spooled for its node. A member whose
// spool cannot be read forwards these messages to the new owner later, so only their order suffers.

const (
	// A page of a spool has up to pageFrames frames, and ends after pageBytes.
	pageFrames = 512
	pageBytes  = 2 << 20
)

// spoolReaders has the progress in the spool of each member.
type spoolReaders struct {
	mu      sync.Mutex
	readers map[message.NodeID]*spoolReader
}

type spoolReader struct {
	// last is the sequence up to which all frames are in the queues.
	last atomic.Uint64

	reading *semaphore.Weighted // guards the fields below
	// complete is an index. All messages that the member has matched before it are in the queues.
	complete uint64
	failedAt time.Time
}

func (s *spoolReaders) find(member message.NodeID) *spoolReader {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.readers == nil {
		s.readers = map[message.NodeID]*spoolReader{}
	}
	if s.readers[member] == nil {
		s.readers[member] = &spoolReader{reading: semaphore.NewWeighted(1)}
	}
	return s.readers[member]
}

// listRead returns the last sequence that was read from each member.
func (s *spoolReaders) listRead() map[uint64]uint64 {
	s.mu.Lock()
	defer s.mu.Unlock()
	read := map[uint64]uint64{}
	for member, r := range s.readers {
		if last := r.last.Load(); last > 0 {
			read[uint64(member)] = last
		}
	}
	return read
}

// readSpools reads from all reachable members the messages that they matched before an index. With index 0, which a move without
// a quorum has, it reads all that they have.
func (in *standIn) readSpools(ctx context.Context, index uint64) {
	var wg sync.WaitGroup
	for _, m := range in.s.cfg.Meta.Members() {
		if m.ID == in.s.cfg.Self || m.ID != in.node && in.s.cfg.Port.IsUp(m.ID) {
			wg.Go(func() { in.readSpool(ctx, m, index) })
		}
	}
	wg.Wait()
}

func (in *standIn) readSpool(ctx context.Context, member *state.Member, index uint64) {
	r, began := in.spools.find(member.ID), time.Now()
	if r.reading.Acquire(ctx, 1) != nil {
		return
	}
	defer r.reading.Release(1)
	if index != 0 && r.complete >= index || r.failedAt.After(began) { // clients that wait together share a failure
		return
	}
	var complete uint64
	for isFirst, more := true, true; more && ctx.Err() == nil; isFirst = false {
		page, err := in.readPage(member.ID, r.last.Load()+1, index)
		if err != nil {
			r.failedAt = time.Now()
			in.s.cfg.Logger.Warn("messages that a node has stored for an unreachable node will arrive late", "node", member.Name, "error", err)
			return
		}
		if n := len(page.GetFrames()); n > 0 {
			r.last.Store(page.GetFrames()[n-1].GetSequence())
		}
		if isFirst {
			complete = page.GetComplete()
		}
		if more = page.GetMore(); !more {
			r.complete = complete
		}
	}
}

// readPage reads one page and adds its messages to the queues. It is not cancelled with the client that asked for it, because
// other sessions need the page too.
func (in *standIn) readPage(member message.NodeID, from, index uint64) (page *clusterpb.ReadSpoolResponse, err error) {
	cfg := &in.s.cfg
	req := &clusterpb.ReadSpoolRequest{Node: uint64(in.node), From: from, Index: index}
	if member == cfg.Self {
		page, err = in.s.readOwnSpool(in.ctx, req)
	} else {
		page, err = in.s.readRemoteSpool(in.ctx, member, req)
	}
	if err != nil || len(page.GetFrames()) == 0 {
		return page, err
	}
	if err := in.enqueuePage(page); err != nil {
		in.end() // the queues have a part of the page, which another attempt would add again
		return nil, err
	}
	return page, nil
}

func (s *Service) readRemoteSpool(ctx context.Context, member message.NodeID, req *clusterpb.ReadSpoolRequest) (*clusterpb.ReadSpoolResponse, error) {
	ctx, cancel := s.cfg.Port.WhileUp(ctx, member)
	defer cancel()
	conn, err := s.cfg.Port.Conn(ctx, member)
	if err != nil {
		return nil, err
	}
	page, err := clusterpb.NewStandInServiceClient(conn).ReadSpool(ctx, req)
	if err != nil || len(page.GetFrames()) == 0 {
		return page, err
	}
	return page, s.cfg.Meta.WaitApplied(ctx, page.GetApplied()) // otherwise this node might not know a recipient
}

// enqueuePage adds the messages of a page to the queues of their recipients, and waits until the store has them.
func (in *standIn) enqueuePage(page *clusterpb.ReadSpoolResponse) error {
	view := in.s.cfg.Meta.View()
	var stored sync.WaitGroup
	var failure atomic.Pointer[error]
	onStored := func(err error) {
		if err != nil {
			failure.Store(&err)
		}
		stored.Done()
	}
	for _, f := range page.GetFrames() {
		frame, err := peer.DecodeSpooled(peer.Spooled{Seq: f.GetSequence(), Frame: f.GetFrame()})
		if err != nil || !spool.IsCopyable(frame) { // the member handles these frames
			continue
		}
		for id, d := range in.s.cfg.Router.ListSpooled(view, in.node, frame) {
			stored.Add(1)
			in.enqueue(view, id, d, onStored)
		}
	}
	stored.Wait()
	if err := failure.Load(); err != nil {
		return *err
	}
	return nil
}

// enqueue adds a message to the queue of a session. The node may have failed before it had a queue for the session.
func (in *standIn) enqueue(view *state.View, id message.SessionID, d queue.Delivery, done func(error)) {
	s, _ := view.Session(id)
	if s.Owner != in.node && !s.HasSource(in.node) {
		done(nil)
		return
	}
	if !in.queues.HasQueue(id) {
		if _, err := in.queues.Open(queue.OpenRequest{ID: id, Epoch: s.Epoch, Durable: true, Expiry: message.NeverExpires, Options: unlimited}); err != nil {
			done(err)
			return
		}
	}
	d.MayRepeat, d.RefuseIfOffline = true, false // the node may have stored the message, and failed before it answered
	in.queues.Deliver(id, d, done)
}

// readOwnSpool returns a page of this node's spool for a node that is down.
func (s *Service) readOwnSpool(ctx context.Context, req *clusterpb.ReadSpoolRequest) (*clusterpb.ReadSpoolResponse, error) {
	node := message.NodeID(req.GetNode())
	resp := &clusterpb.ReadSpoolResponse{Complete: max(req.GetIndex(), s.cfg.Meta.Applied())}
	if err := s.awaitSpooled(ctx, node, resp.GetComplete()); err != nil {
		return nil, err
	}
	page, err := s.cfg.Spool.Read(node, req.GetFrom(), pageFrames)
	if err != nil {
		return nil, err
	}
	resp.More, resp.Applied = peer.IsFullPage(page, pageFrames), s.cfg.Meta.Applied()
	size := 0
	for _, f := range page {
		if size >= pageBytes {
			resp.More = true
			break
		}
		resp.Frames, size = append(resp.Frames, &clusterpb.ReadSpoolResponse_Frame{Sequence: f.Seq, Frame: f.Frame}), size+len(f.Frame)
	}
	return resp, nil
}

// awaitSpooled waits until the messages for a node that were matched before index are in its spool.
func (s *Service) awaitSpooled(ctx context.Context, node message.NodeID, index uint64) error {
	if err := s.cfg.Router.AwaitSent(ctx, index); err != nil {
		return err
	}
	waiting, cancel := context.WithTimeout(ctx, silenceTimeout)
	defer cancel()
	if !cadence.Await(waiting, silencePoll, func() bool { return s.cfg.Port.AwaitSpooling(waiting, node) }) {
		return status.Error(codes.FailedPrecondition, "it can still reach the node")
	}
	return s.cfg.Store.CommitAndWait(ctx, s.cfg.Store.NewBatch())
}

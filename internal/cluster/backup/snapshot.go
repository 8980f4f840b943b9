package backup

import (
	"context"
	"errors"
	"io"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/mqadmin/mqadmin/internal/cluster/clusterpb"
	"github.com/mqadmin/mqadmin/internal/engine/queue"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/storage/msgstore"
)

// This file is the part of each node in a backup: it takes a snapshot of the message store and sends its content.

// maxPause limits how long a message store stops writing, even if the coordinator fails.
const maxPause = time.Second

// A message that is in two places at once is at the front of a spool or redispatch queue, because these are emptied in
// order. The head is that front part.
const (
	headMessages = 20_000
	headBytes    = 32 << 20
)

// Snapshot performs the steps that the coordinator asks for.
func (n nodeService) Snapshot(stream clusterpb.BackupService_SnapshotServer) error {
	if err := n.checkCaller(stream.Context()); err != nil {
		return err
	}
	sender := &snapshotSender{s: n.s, store: n.s.cfg.Store, stream: stream, next: &clusterpb.SnapshotResponse{}}
	defer sender.close()
	for {
		req, err := stream.Recv()
		if errors.Is(err, io.EOF) {
			return nil
		}
		if err == nil {
			sender.pacer = newPacer(req.GetBytesPerSecond())
			err = sender.performStep(stream.Context(), req)
		}
		if err == nil {
			sender.next.End = true
			err = sender.flush()
		}
		if err != nil {
			return err
		}
	}
}

// snapshotSender is the state of one Snapshot call.
type snapshotSender struct {
	s        *Service
	stream   clusterpb.BackupService_SnapshotServer
	store    *msgstore.Store // of this node, or the copy in copyDir
	copyDir  string
	snapshot *msgstore.Snapshot
	next     *clusterpb.SnapshotResponse // the response that is being filled
	pacer    pacer
}

func (d *snapshotSender) closeSnapshot() {
	if d.snapshot != nil {
		d.snapshot.Close()
		d.snapshot = nil
	}
}

func (d *snapshotSender) performStep(ctx context.Context, req *clusterpb.SnapshotRequest) error {
	switch step := req.GetStep(); {
	case step == clusterpb.SnapshotStep_SNAPSHOT_STEP_PREPARE_COPY:
		return d.openCopy(message.NodeID(req.GetCopyOf()))
	case step == clusterpb.SnapshotStep_SNAPSHOT_STEP_PREPARE:
		d.next.Current = d.s.isCurrent()
		_, err := d.s.cfg.Store.HasMessages() // Store.Err would also refuse a full disk, which can still be read
		return err
	case step == clusterpb.SnapshotStep_SNAPSHOT_STEP_PAUSE:
		d.closeSnapshot()
		ctx, cancel := context.WithTimeout(ctx, maxPause)
		defer cancel()
		d.snapshot, _ = d.store.Pause(ctx, maxPause)
		d.next.TimedOut = d.snapshot == nil
		return nil
	case step == clusterpb.SnapshotStep_SNAPSHOT_STEP_RESUME:
		d.next.TimedOut = d.snapshot == nil || !d.snapshot.Resume()
		return nil
	case d.snapshot == nil:
		return status.Error(codes.FailedPrecondition, "no snapshot has been taken")
	case step == clusterpb.SnapshotStep_SNAPSHOT_STEP_COUNT:
		return d.snapshot.Queues(func(q msgstore.SnapshotQueue) error {
			d.next.Messages += uint64(q.Messages)
			return ctx.Err()
		})
	case step == clusterpb.SnapshotStep_SNAPSHOT_STEP_QUEUES:
		return d.sendQueues(false, false)
	case step == clusterpb.SnapshotStep_SNAPSHOT_STEP_TRANSIT_HEADS, step == clusterpb.SnapshotStep_SNAPSHOT_STEP_TRANSIT:
		onlyHeads := step == clusterpb.SnapshotStep_SNAPSHOT_STEP_TRANSIT_HEADS
		if err := d.sendQueues(true, onlyHeads); err != nil {
			return err
		}
		return d.sendSpools(onlyHeads)
	}
	return status.Errorf(codes.Unimplemented, "unknown step %d", req.GetStep())
}

// isCurrent reports whether the committed metadata has all sessions of this node.
func (s *Service) isCurrent() bool {
	select {
	case <-s.cfg.Reconciled:
		st := s.cfg.Meta.Status()
		return st.Quorum && !st.Provisional && !st.Joining && !st.Merging
	default:
		return false
	}
}

// head counts the messages that were sent from the front of a spool or queue.
type head struct{ messages, bytes int }

// add counts a message, and reports whether the next one still belongs to the head.
func (h *head) add(size int) bool {
	h.messages, h.bytes = h.messages+1, h.bytes+size
	return h.messages < headMessages && h.bytes < headBytes
}

// sendQueues sends either the redispatch queues or all others.
func (d *snapshotSender) sendQueues(redispatch, onlyHeads bool) error {
	return d.snapshot.Queues(func(q msgstore.SnapshotQueue) error {
		if isRedispatch := queue.SessionOfStored(q.ID).ClientID == ""; isRedispatch != redispatch {
			return nil
		}
		var page *clusterpb.QueuePage
		var sent head
		return d.snapshot.ReadQueue(q, func(s msgstore.Stored) (bool, error) {
			if page == nil || len(d.next.GetQueues()) == 0 {
				page = &clusterpb.QueuePage{
					Queue: encodeID(q.ID), EpochCluster: uint64(q.Epoch.Cluster), EpochGeneration: q.Epoch.Generation, EpochIndex: q.Epoch.Index,
				}
				d.next.Queues = append(d.next.Queues, page)
			}
			e := s.Entry
			page.Entries = append(page.Entries, &clusterpb.Entry{
				Sequence: s.Seq, Message: s.Message.AppendBinary(make([]byte, 0, s.Message.Size())), State: uint32(e.State),
				Qos: uint32(e.QoS), Retain: e.Retain, SubscriptionIds: e.SubscriptionIDs, Group: e.Group, Filter: e.Filter,
			})
			return !onlyHeads || sent.add(s.Message.Size()), d.throttle(s.Message.Size())
		})
	})
}

func (d *snapshotSender) sendSpools(onlyHeads bool) error {
	return nil
}

// throttle is called for each message that was added to the response. It sends the response before each pause.
func (d *snapshotSender) throttle(size int) error {
	return d.pacer.addRecord(d.stream.Context(), size, func() error {
		if len(d.next.GetQueues())+len(d.next.GetFrames()) == 0 { // a large message takes several pauses
			return nil
		}
		return d.flush()
	})
}

func (d *snapshotSender) flush() error {
	resp := d.next
	d.next = &clusterpb.SnapshotResponse{}
	return d.stream.Send(resp)
}

package backup

import (
	"cmp"
	"context"
	"errors"
	"io"
	"slices"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/mqadmin/mqadmin/internal/cluster/clusterpb"
	"github.com/mqadmin/mqadmin/internal/engine/group"
	"github.com/mqadmin/mqadmin/internal/engine/outbox"
	"github.com/mqadmin/mqadmin/internal/engine/queue"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/storage/msgstore"
)

// This file is the part of each node in a backup: it takes a snapshot of the message store and sends its content.

// maxPause limits how long a message store stops writing, even if the coordinator fails.
const maxPause = time.Second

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
		return d.summarize(ctx)
	case step == clusterpb.SnapshotStep_SNAPSHOT_STEP_QUEUES:
		return d.sendSessions()
	case step == clusterpb.SnapshotStep_SNAPSHOT_STEP_JOBS:
		return d.sendJobs()
	case step == clusterpb.SnapshotStep_SNAPSHOT_STEP_KEYS:
		return d.sendKeys()
	}
	return status.Errorf(codes.Unimplemented, "unknown step %d", req.GetStep())
}

// isCurrent reports whether the committed metadata has all sessions of this node.
func (s *Service) isCurrent() bool {
	select {
	case <-s.cfg.Reconciled:
		st := s.cfg.Meta.Status()
		return st.IsCurrent()
	default:
		return false
	}
}

// throttle is called for each record that was added to the response. It sends the response before each pause.
func (d *snapshotSender) throttle(size int) error {
	return d.pacer.addRecord(d.stream.Context(), size, func() error {
		if len(d.next.GetRecords()) == 0 { // a large message takes several pauses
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

func isOutbox(q msgstore.SnapshotQueue, kind outbox.Kind) bool {
	t, ok := outbox.ParseName(q.ID)
	return ok && t.Kind == kind
}

func sessionOf(q msgstore.SnapshotQueue) message.SessionID {
	if t, ok := outbox.ParseName(q.ID); ok {
		return t.Session
	}
	return queue.SessionOfStored(q.ID)
}

func (d *snapshotSender) summarize(ctx context.Context) error {
	var jobs group.Summary
	err := d.snapshot.Queues(func(q msgstore.SnapshotQueue) error {
		if !isOutbox(q, outbox.ToCleanSessions) {
			d.next.Messages += uint64(q.Messages)
		}
		return cmp.Or(jobs.AddQueue(d.snapshot, q), ctx.Err())
	})
	d.next.Jobs = jobs.AppendBinary(nil)
	return err
}

// listQueues returns the selected queues that have messages.
func (d *snapshotSender) listQueues(isSelected func(msgstore.SnapshotQueue) bool) (list []msgstore.SnapshotQueue, err error) {
	err = d.snapshot.Queues(func(q msgstore.SnapshotQueue) error {
		if q.Messages > 0 && isSelected(q) {
			list = append(list, q)
		}
		return d.stream.Context().Err()
	})
	return list, err
}

// sendSessions joins the queues of each session with its outboxes. The store orders the queues by session.
func (d *snapshotSender) sendSessions() error {
	boxes, err := d.listQueues(func(q msgstore.SnapshotQueue) bool { return isOutbox(q, outbox.ToSession) })
	if err != nil {
		return err
	}
	slices.SortStableFunc(boxes, func(a, b msgstore.SnapshotQueue) int { return cmp.Compare(sessionOf(a).Key(), sessionOf(b).Key()) })
	var parts []msgstore.SnapshotQueue // of one session
	add := func(q msgstore.SnapshotQueue) {
		if len(parts) > 0 && sessionOf(parts[0]) != sessionOf(q) && err == nil {
			err, parts = d.sendSession(parts), nil
		}
		parts = append(parts, q)
	}
	if err := d.snapshot.Queues(func(q msgstore.SnapshotQueue) error {
		if !msgstore.IsInternal(q.ID) {
			for len(boxes) > 0 && sessionOf(boxes[0]).Key() < sessionOf(q).Key() {
				add(boxes[0])
				boxes = boxes[1:]
			}
			add(q)
		}
		return err
	}); err != nil {
		return err
	}
	for _, box := range boxes {
		add(box)
	}
	if err != nil || len(parts) == 0 {
		return err
	}
	return d.sendSession(parts)
}

// sendSession sends an empty queue too, because its tickets show which entries on other nodes are done.
func (d *snapshotSender) sendSession(parts []msgstore.SnapshotQueue) error {
	id, e := sessionOf(parts[0]), parts[0].Epoch
	ledger, err := queue.ReadStoredLedger(d.snapshot, id)
	parts = slices.DeleteFunc(parts, func(q msgstore.SnapshotQueue) bool { return q.Messages == 0 })
	if err != nil || len(parts)+len(ledger.Seen()) == 0 {
		return err
	}
	return d.sendQueue(&clusterpb.SnapshotRecord{
		Queue: encodeID(id), EpochCluster: uint64(e.Cluster), EpochGeneration: e.Generation, EpochIndex: e.Index, Seen: ledger.Seen().AppendBinary(nil),
	}, parts...)
}

// sendJobs sends the dispatched jobs first, because they are older than the jobs that still wait.
func (d *snapshotSender) sendJobs() error {
	dispatched, err := d.listQueues(func(q msgstore.SnapshotQueue) bool { return isOutbox(q, outbox.ToGroups) })
	if err != nil {
		return err
	}
	segments, err := d.listQueues(func(q msgstore.SnapshotQueue) bool {
		_, isSegment := group.ParseSegment(q.ID)
		return isSegment
	})
	for _, q := range slices.Concat(dispatched, segments) {
		if err == nil {
			err = d.sendQueue(&clusterpb.SnapshotRecord{Queue: encodeID(q.ID)}, q)
		}
	}
	return err
}

// sendQueue sends the entries of some stored queues in the order of their tickets. At equal times the earlier queue goes first.
func (d *snapshotSender) sendQueue(header *clusterpb.SnapshotRecord, parts ...msgstore.SnapshotQueue) error {
	readers := make([]*msgstore.SnapshotReader, len(parts))
	for i, q := range parts {
		readers[i] = d.snapshot.NewReader(q)
	}
	for record := header; ; {
		d.next.Records = append(d.next.Records, record)
		if err := d.throttle(len(record.GetSeen()) + len(record.GetEntry())); err != nil {
			return err
		}
		s, err := takeEarliest(readers)
		if s == nil {
			return err
		}
		record = encodeRecord(s)
	}
}

func encodeRecord(s *msgstore.Stored) *clusterpb.SnapshotRecord {
	entry := msgstore.AppendEntry(make([]byte, 0, s.Message.Size()+recordCost/2), &s.Entry)
	return &clusterpb.SnapshotRecord{Sequence: s.Seq, Entry: s.Message.AppendBinary(entry)}
}

func (d *snapshotSender) sendKeys() error {
	return d.snapshot.Queues(func(q msgstore.SnapshotQueue) error {
		return group.EachKeyPage(d.snapshot, q.ID, func(page *msgstore.Stored) error {
			d.next.Records = append(d.next.Records, encodeRecord(page))
			return d.throttle(len(page.Message.Payload))
		})
	})
}

func takeEarliest(readers []*msgstore.SnapshotReader) (earliest *msgstore.Stored, _ error) {
	var from *msgstore.SnapshotReader
	for _, r := range readers {
		if s, err := r.Peek(); err != nil {
			return nil, err
		} else if s != nil && (earliest == nil || s.Entry.Ticket.Time < earliest.Entry.Ticket.Time) {
			earliest, from = s, r
		}
	}
	if from != nil {
		from.Skip()
	}
	return earliest, nil
}

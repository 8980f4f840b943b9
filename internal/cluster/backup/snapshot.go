package backup

import (
	"context"
	"errors"
	"io"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/mqadmin/mqadmin/internal/cluster/clusterpb"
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

package backup

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"time"

	"google.golang.org/grpc/status"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/base/cadence"
	"github.com/mqadmin/mqadmin/internal/cluster/apierror"
	"github.com/mqadmin/mqadmin/internal/cluster/clusterpb"
	"github.com/mqadmin/mqadmin/internal/cluster/meta/state"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/observe/metrics"
	"github.com/mqadmin/mqadmin/internal/storage/msgstore"
)

// This file takes the cut: snapshots of all message stores and a view of the metadata that show the same moment.

const (
	// cutAttempts is how often a cut is tried if a node is too slow or is catching up.
	cutAttempts = 5
	// answerTimeout limits the wait for a step that reads no messages.
	answerTimeout = 10 * time.Second
)

// cut is one moment of the cluster. Its snapshots exist until the context of takeCut ends.
type cut struct {
	at     time.Time // on the steady clock
	toWall timeShift
	view   *state.View
	nodes  []*snapshotClient
	// missing are the names of the members that have no snapshot of their own. copied are those whose second copy has one.
	missing, copied []string
	// withoutQuorum: the view may lack sessions that are in the snapshots.
	withoutQuorum bool
}

// snapshotClient is the coordinator's end of a Snapshot call.
type snapshotClient struct {
	id     message.NodeID
	name   string
	stream clusterpb.BackupService_SnapshotClient
	cancel context.CancelFunc
	// replica is set if the node with this name sends its copy of the store of id.
	replica *state.Replica
	// bytesPerSecond is the rate of the backup. The node has to keep it too, because gRPC's flow control alone would make
	// it read in long bursts, which delay its clients.
	bytesPerSecond uint64
}

// begin asks for a step whose responses the caller reads with receive.
func (c *snapshotClient) begin(step clusterpb.SnapshotStep) error {
	err := c.stream.Send(&clusterpb.SnapshotRequest{Step: step, BytesPerSecond: c.bytesPerSecond})
	if err != nil && !errors.Is(err, io.EOF) { // after EOF, Recv has the reason
		return nodeError(c.name, err)
	}
	return nil
}

func (c *snapshotClient) receive() (*clusterpb.SnapshotResponse, error) {
	resp, err := c.stream.Recv()
	if err != nil {
		return nil, nodeError(c.name, err)
	}
	return resp, nil
}

// ask performs a step that has one response.
func (c *snapshotClient) ask(step clusterpb.SnapshotStep) (*clusterpb.SnapshotResponse, error) {
	if err := c.begin(step); err != nil {
		return nil, err
	}
	return c.receive()
}

// askAll performs a step on all nodes at the same time, and reports whether one of them has timed out.
func (c *cut) askAll(step clusterpb.SnapshotStep) (timedOut bool, err error) {
	responses, errs := make([]*clusterpb.SnapshotResponse, len(c.nodes)), make([]error, len(c.nodes))
	var wg sync.WaitGroup
	for i, n := range c.nodes {
		wg.Go(func() {
			defer time.AfterFunc(answerTimeout, n.cancel).Stop()
			responses[i], errs[i] = n.ask(step)
		})
	}
	wg.Wait()
	return slices.ContainsFunc(responses, (*clusterpb.SnapshotResponse).GetTimedOut), cmp.Or(errs...)
}

func (c *cut) close() {
	for _, n := range c.nodes {
		n.cancel()
	}
}

// takeCut returns a cut, which the caller has to close. Without partial, it needs a quorum and every member.
func (s *Service) takeCut(ctx context.Context, partial bool) (*cut, error) {
	for attempt := 1; ; attempt++ {
		c := &cut{}
		mayRetry, err := s.prepareCut(ctx, c, partial)
		if err == nil {
			mayRetry, err = s.pauseStores(ctx, c)
		}
		if err == nil {
			return c, nil
		}
		c.close()
		// The random pause separates two coordinators that wait for each other's nodes.
		if !mayRetry || attempt == cutAttempts || !cadence.Sleep(ctx, maxPause/2+rand.N(maxPause)) {
			return nil, cmp.Or(ctx.Err(), err)
		}
	}
}

// prepareCut starts a Snapshot call on each data node. No store is paused before all have answered.
func (s *Service) prepareCut(ctx context.Context, c *cut, partial bool) (mayRetry bool, err error) {
	members := s.cfg.Meta.DataNodes()
	slices.SortFunc(members, func(a, b *state.Member) int { return strings.Compare(a.Name, b.Name) })
	clients, isCurrent, errs := make([]*snapshotClient, len(members)), make([]bool, len(members)), make([]error, len(members))
	var wg sync.WaitGroup
	for i, m := range members {
		wg.Go(func() {
			clients[i], isCurrent[i], errs[i] = s.prepareNode(ctx, m, &clusterpb.SnapshotRequest{Step: clusterpb.SnapshotStep_SNAPSHOT_STEP_PREPARE})
		})
	}
	wg.Wait()
	var causes, behind []string
	for i, m := range members {
		if errs[i] != nil {
			c.missing, causes = append(c.missing, m.Name), append(causes, fmt.Sprintf("%s (%s)", m.Name, status.Convert(errs[i]).Message()))
			continue
		}
		c.nodes = append(c.nodes, clients[i])
		if !isCurrent[i] {
			behind = append(behind, m.Name)
		}
	}
	c.withoutQuorum = len(behind) > 0 || len(c.nodes) == 0 && !s.isCurrent() // a witness may reach no data node
	switch {
	case partial:
		s.prepareCopies(ctx, c, members)
	case len(causes) > 0:
		return false, apierror.New(pb.ErrorReason_ERROR_REASON_BACKUP_INCOMPLETE, "the backup would lack the messages on "+strings.Join(causes, ", "))
	case len(behind) > 0:
		return true, apierror.New(pb.ErrorReason_ERROR_REASON_BACKUP_INCOMPLETE,
			"the backup could lack sessions, because these nodes have no quorum or have not caught up with the cluster: "+strings.Join(behind, ", "))
	}
	return false, nil
}

func (s *Service) prepareNode(ctx context.Context, m *state.Member, first *clusterpb.SnapshotRequest) (_ *snapshotClient, isCurrent bool, err error) {
	client, err := s.connect(ctx, m.ID)
	if err != nil {
		return nil, false, err
	}
	ctx, cancel := context.WithCancel(ctx)
	defer time.AfterFunc(answerTimeout, cancel).Stop()
	var resp *clusterpb.SnapshotResponse
	stream, err := client.Snapshot(ctx)
	if err == nil {
		_ = stream.Send(first) // Recv reports a failure
		resp, err = stream.Recv()
	}
	switch {
	case err == nil:
		return &snapshotClient{id: m.ID, name: m.Name, stream: stream, cancel: cancel}, resp.GetCurrent(), nil
	case ctx.Err() != nil:
		err = errors.New("it does not answer")
	}
	cancel()
	return nil, false, err
}

// pauseStores takes the snapshots, and reads the metadata while all stores are paused.
func (s *Service) pauseStores(ctx context.Context, c *cut) (mayRetry bool, err error) {
	lateToPause, err := c.askAll(clusterpb.SnapshotStep_SNAPSHOT_STEP_PAUSE)
	if err != nil {
		return true, err
	}
	var syncErr error
	if !lateToPause && (!c.withoutQuorum || s.isCurrent()) {
		limited, cancel := context.WithTimeout(ctx, maxPause)
		syncErr = s.cfg.Meta.Sync(limited)
		cancel()
	}
	c.at = s.cfg.Clock.Now()
	c.toWall = timeShift(s.cfg.Clock.WallAhead())
	c.view = s.cfg.Meta.View()
	lateToResume, err := c.askAll(clusterpb.SnapshotStep_SNAPSHOT_STEP_RESUME)
	switch {
	case err != nil:
		return true, err
	case lateToPause || lateToResume || syncErr != nil:
		return true, apierror.New(pb.ErrorReason_ERROR_REASON_NOT_READY,
			fmt.Sprintf("the nodes could not take their snapshots within %v; a node is overloaded, or the cluster has no leader", maxPause))
	case !c.hasAllMembers():
		return true, apierror.New(pb.ErrorReason_ERROR_REASON_NOT_READY, "a node joined the cluster while the backup was starting")
	case c.view.UnfinishedRestore() != 0:
		return false, apierror.New(pb.ErrorReason_ERROR_REASON_RESTORE_UNFINISHED, "a backup is not possible until the current restore has finished")
	}
	return false, nil
}

// hasAllMembers reports whether each data node in the view has a snapshot or is known to be missing.
func (c *cut) hasAllMembers() bool {
	return !slices.ContainsFunc(c.view.DataNodes(), func(m *state.Member) bool {
		return !slices.Contains(c.missing, m.Name) && !slices.ContainsFunc(c.nodes, func(n *snapshotClient) bool { return n.id == m.ID })
	})
}

// In a partial backup, the second copy of an unreachable member takes that member's place.

// Copies are the second copies that this node stores. Implemented by replica.Holder.
type Copies interface {
	Checkpoint(node message.NodeID, store uint64) (dir string, err error)
}

// A backup reads each message of a copy once, so it needs little cache.
const (
	copyCacheBytes = 24 << 20
	copyOpenFiles  = 128
)

// prepareCopies starts a Snapshot call for the copy of each missing member. A copy that is behind is used too, because it
// may be the last one.
func (s *Service) prepareCopies(ctx context.Context, c *cut, members []*state.Member) {
	for _, m := range members {
		r, _ := s.cfg.Meta.Replica(m.ID)
		holder, hasHolder := s.cfg.Meta.Member(r.Holder)
		if !hasHolder || !slices.Contains(c.missing, m.Name) {
			continue
		}
		n, _, err := s.prepareNode(ctx, holder, &clusterpb.SnapshotRequest{Step: clusterpb.SnapshotStep_SNAPSHOT_STEP_PREPARE_COPY, CopyOf: uint64(m.ID)})
		if err != nil {
			s.cfg.Logger.Warn("the backup lacks the messages of a node, because their second copy cannot be read",
				"node", m.Name, "holder", holder.Name, "error", err)
			continue
		}
		n.id, n.replica = m.ID, &r
		c.nodes, c.copied = append(c.nodes, n), append(c.copied, m.Name)
	}
}

// openCopy makes the later steps read a checkpoint of the copy of node.
func (d *snapshotSender) openCopy(node message.NodeID) error {
	cfg := &d.s.cfg
	r, _ := cfg.Meta.Replica(node)
	dir, err := cfg.Copies.Checkpoint(node, r.Store)
	if err != nil {
		return err
	}
	store, err := msgstore.Open(msgstore.Config{
		Dir: dir, FS: cfg.FS, Sync: msgstore.SyncNever, CacheBytes: copyCacheBytes, OpenFiles: copyOpenFiles, MinFreeBytes: -1,
		Logger: cfg.Logger, Metrics: metrics.New(),
	})
	if err != nil {
		return errors.Join(err, cfg.FS.RemoveAll(dir))
	}
	d.close()
	d.store, d.copyDir = store, dir
	return cfg.Upgrade(store, node)
}

// close releases the snapshot, and deletes the checkpoint of a copy.
func (d *snapshotSender) close() {
	d.closeSnapshot()
	if d.copyDir == "" {
		return
	}
	if err := errors.Join(d.store.Close(), d.s.cfg.FS.RemoveAll(d.copyDir)); err != nil {
		d.s.cfg.Logger.Warn("could not delete a temporary copy of a message store; the next start deletes it", "dir", d.copyDir, "error", err)
	}
}

// wasFetched reports whether c reads a copy from which the owner of a session has fetched the queue already. A copy keeps
// such messages, although the client may have completed them since. s may be nil.
func (c *snapshotClient) wasFetched(s *state.Session) bool {
	return c.replica != nil && s != nil && s.HasSource(c.id) && !s.NeedsReplica(*c.replica)
}

// hasEndedQueue reports whether c reads a copy whose queue is that of an earlier session of the same client.
func (c *snapshotClient) hasEndedQueue(s *state.Session) bool {
	return c.replica != nil && s.Owner != c.id && !s.HasSource(c.id)
}

// Package backup saves a running cluster to a file, and loads such a file into another cluster. The node that gets the
// operator's call coordinates the others. DESIGN.md explains why a backup misses no message, and package backupfile has the
// format of the file.
package backup

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/fullstorydev/grpchan/inprocgrpc"
	"golang.org/x/sync/semaphore"
	"golang.org/x/time/rate"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/base/steady"
	"github.com/mqadmin/mqadmin/internal/cluster/apierror"
	"github.com/mqadmin/mqadmin/internal/cluster/clusterpb"
	"github.com/mqadmin/mqadmin/internal/cluster/meta"
	"github.com/mqadmin/mqadmin/internal/cluster/peer"
	"github.com/mqadmin/mqadmin/internal/engine/group"
	"github.com/mqadmin/mqadmin/internal/engine/queue"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/storage/msgstore"
)

// Config has the parts of the node that a Service uses.
type Config struct {
	Self    message.NodeID
	Version string
	Meta    *meta.Store
	Port    *peer.Port
	Store   *msgstore.Store
	Queues  *queue.Manager
	Groups  *group.Manager
	Copies  Copies
	// Upgrade converts a checkpoint of the replica of a node, which an older version may have written.
	Upgrade func(*msgstore.Store, message.NodeID) error
	// QueueOptions returns the options for the queue of a session without a connection.
	QueueOptions func() queue.Options
	// Policy returns the shared_subscription_policy for the jobs in the file of an older version.
	Policy func() string
	// Reconciled is closed when the metadata has the sessions that are on this node's disk.
	Reconciled <-chan struct{}
	// FS and Dir are where an uploaded file is kept during a restore. The upload leaves MinFreeBytes of the disk free.
	FS           vfs.FS
	Dir          string
	MinFreeBytes int64
	Logger       *slog.Logger
	// Clock measures expiry; nil stands for the wall clock.
	Clock *steady.Clock
}

// Service is the part of one node in backups and restores. It does nothing while none is running.
type Service struct {
	cfg       Config
	self      inprocgrpc.Channel  // for the coordinator's calls to its own node
	restoring *semaphore.Weighted // locked by the coordinator of a restore, which has the only upload file
	loading   *semaphore.Weighted // locked by Load, so that an abandoned one has ended before the next one begins
}

// New returns a Service. It deletes the upload of a restore that a crash has interrupted.
func New(cfg Config) *Service {
	s := &Service{cfg: cfg, restoring: semaphore.NewWeighted(1), loading: semaphore.NewWeighted(1)}
	clusterpb.RegisterBackupServiceServer(&s.self, nodeService{s: s, isLocal: true})
	s.removeUpload()
	return s
}

// RegisterGRPC adds the calls of other nodes to the server of the cluster port.
func (s *Service) RegisterGRPC(r grpc.ServiceRegistrar) {
	clusterpb.RegisterBackupServiceServer(r, nodeService{s: s})
}

// nodeService answers the calls of a coordinator.
type nodeService struct {
	clusterpb.UnsafeBackupServiceServer // a new method must not compile until written
	s                                   *Service
	isLocal                             bool
}

func (n nodeService) checkCaller(ctx context.Context) error {
	caller, _ := peer.CallerFrom(ctx)
	if _, isMember := n.s.cfg.Meta.Member(caller.Node); !isMember && !n.isLocal {
		return status.Errorf(codes.PermissionDenied, "%s is not a member of this cluster", caller.Name)
	}
	return nil
}

var errUnreachable = errors.New("it is unreachable")

// connect returns the client for calls to a member, which may be this node.
func (s *Service) connect(ctx context.Context, node message.NodeID) (clusterpb.BackupServiceClient, error) {
	if node == s.cfg.Self {
		return clusterpb.NewBackupServiceClient(&s.self), nil
	}
	if !s.cfg.Port.IsUp(node) {
		return nil, errUnreachable
	}
	conn, err := s.cfg.Port.Conn(ctx, node)
	if err != nil {
		return nil, err
	}
	return clusterpb.NewBackupServiceClient(conn), nil
}

// nodeError returns the error for the operator when a call to a member has failed.
func nodeError(name string, err error) error {
	return apierror.New(pb.ErrorReason_ERROR_REASON_NODE_DOWN, fmt.Sprintf("node %s failed: %s", name, status.Convert(err).Message()), "node", name)
}

// chunkBytes is the size of the parts in which files are sent. For a message above 32 KiB, gRPC clears a buffer of 1 MiB.
const chunkBytes = 30 << 10

// chunkWriter passes data to send in parts of at most chunkBytes. send may keep the slice.
type chunkWriter struct {
	send    func([]byte) error
	pending []byte
}

func (w *chunkWriter) Write(b []byte) (int, error) {
	for rest := b; len(rest) > 0; {
		n := min(len(rest), chunkBytes-len(w.pending))
		w.pending, rest = append(w.pending, rest[:n]...), rest[n:]
		if len(w.pending) == chunkBytes {
			if err := w.flush(); err != nil {
				return 0, err
			}
		}
	}
	return len(b), nil
}

func (w *chunkWriter) flush() error {
	chunk := w.pending
	w.pending = nil
	return w.send(chunk)
}

func encodeID(id message.SessionID) *clusterpb.SessionID {
	return &clusterpb.SessionID{Mountpoint: id.Mountpoint, ClientId: id.ClientID}
}

func decodeID(id *clusterpb.SessionID) message.SessionID {
	return message.SessionID{Mountpoint: id.GetMountpoint(), ClientID: id.GetClientId()}
}

const (
	// recordCost is added to the size of each record for the rate, because a small record takes as long as that many bytes.
	recordCost = 256
	// paceStep is the number of bytes between two pauses.
	paceStep = 16 << 10
	// catchUp is the delay that a pacer makes up for after a pause has ended late. It reads at full speed to do so, which
	// delays clients.
	catchUp = 4 * time.Millisecond
)

// pacer limits the rate at which records are read.
type pacer struct {
	limiter *rate.Limiter
	unpaid  int // bytes that the limiter has not been asked for yet
}

// newPacer returns a pacer for a rate. With 0 it never waits.
func newPacer(bytesPerSecond uint64) pacer {
	burst := min(max(2*paceStep, float64(bytesPerSecond)*catchUp.Seconds()), math.MaxInt32)
	return pacer{limiter: rate.NewLimiter(cmp.Or(rate.Limit(bytesPerSecond), rate.Inf), int(burst))}
}

// addRecord counts a record. For each paceStep bytes it calls beforePause, and then waits as long as the rate requires.
func (p *pacer) addRecord(ctx context.Context, size int, beforePause func() error) error {
	p.unpaid += size + recordCost
	for p.unpaid >= paceStep {
		if err := beforePause(); err != nil {
			return err
		}
		if err := p.limiter.WaitN(ctx, paceStep); err != nil {
			return cmp.Or(ctx.Err(), context.DeadlineExceeded) // the limiter fails early if the deadline is too near
		}
		p.unpaid -= paceStep
	}
	return nil
}

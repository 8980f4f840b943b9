package broker

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"time"

	"google.golang.org/grpc"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/base/cadence"
	"github.com/mqadmin/mqadmin/internal/base/version"
	"github.com/mqadmin/mqadmin/internal/cluster"
	"github.com/mqadmin/mqadmin/internal/cluster/meta"
	"github.com/mqadmin/mqadmin/internal/cluster/meta/state"
	"github.com/mqadmin/mqadmin/internal/cluster/peer"
	"github.com/mqadmin/mqadmin/internal/cluster/replica"
	"github.com/mqadmin/mqadmin/internal/config"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/observe/logging"
	"github.com/mqadmin/mqadmin/internal/observe/metrics"
	"github.com/mqadmin/mqadmin/internal/storage/atomicfile"
	"github.com/mqadmin/mqadmin/internal/storage/msgstore"
	"github.com/mqadmin/mqadmin/internal/storage/pebbledb"
)

// Damaged files are repaired while the broker opens, so a running broker that finds damage ends with ErrReopen.

// errRepairing ends an attempt of New that has taken one step of a repair.
var errRepairing = errors.New("the repair of damaged files has not succeeded; check the disk")

const (
	// maxRepairSteps is enough for the metadata and the message store together.
	maxRepairSteps = 5
	// A node with damaged metadata asks the other members for sourceTimeout, and then reports why it cannot start.
	sourceRetry   = time.Second
	sourceTimeout = 15 * time.Second
)

// repairWithoutCopy has a damaged message store repaired at once if there is no second copy to fetch.
func repairWithoutCopy(store *msgstore.Store, metadata *meta.Store, self message.NodeID) error {
	if _, hasCopy := metadata.Replica(self); hasCopy || !store.NeedsRepair() {
		return nil
	}
	return errors.Join(errRepairing, store.AllowRepair(false))
}

func (b *Broker) newMetadataRepair() *meta.Repair {
	return &meta.Repair{
		Dir: b.id.dir, Disk: b.sys.Disk, Seeds: seeds(b.cfg),
		Self: state.Member{ID: b.id.node, Name: b.name, Address: b.address, Version: version.String(), Level: state.Level},
		Dial: func(ctx context.Context, address string) (*grpc.ClientConn, message.NodeID, error) {
			conn, remote, err := b.port.DialAddress(ctx, address)
			return conn, remote.Node, err
		},
		OnLoss: b.restoration.markLoss, KeepBytes: b.cfg.Bytes("disk.max_damaged_bytes"), Logger: b.log.With("part", "meta"),
	}
}

// repairMetadata returns errRepairing if it has succeeded.
func repairMetadata(damage error, dir string, newRepair func() *meta.Repair, log *logging.Logger, waiting func(string)) error {
	log.Error("the metadata is damaged and will be repaired; check the disk", "dir", dir, "error", damage)
	waiting("repairing the metadata")
	for began := time.Now(); ; time.Sleep(sourceRetry) {
		switch err := newRepair().Run(context.Background()); {
		case err == nil:
			return errRepairing
		case !errors.Is(err, meta.ErrNoSource):
			return fmt.Errorf("could not repair the metadata in %s: %w", dir, err)
		case time.Since(began) > sourceTimeout:
			return fmt.Errorf("%w, because it could not replace its damaged metadata: %w. Start the other members. If they are lost for good, "+
				"or have removed this node, stop it and delete %s; it then starts alone and keeps its queued messages", ErrReopen, err, dir)
		}
	}
}

// The code below handles data directories that were copied: onto a second machine, or back from a backup.

// ErrReopen is returned by Run if the node has to be opened and run again, which may happen in the same process.
var ErrReopen = errors.New("the broker must restart")

// restoredFile is in the metadata directory of an old copy until its next start has recorded the loss.
const restoredFile = "restored"

// copyCheckTimeout limits the search for the original at a former address, where usually nothing answers.
const copyCheckTimeout = 2 * time.Second

// restoration handles data that is older than the cluster expects, because it was restored or repaired.
type restoration struct {
	log      *logging.Logger
	id       *identity
	name     string
	runState *runState
}

// checkNotCopy refuses the start of a member with a new address if the member still runs at its former one. The
// other members would refuse it too, but it could serve clients until then.
func checkNotCopy(port *peer.Port, metadata *meta.Store, self message.NodeID, address string) error {
	own, ok := metadata.Member(self)
	if !ok || own.Address == address || len(metadata.Members()) < 2 {
		return nil
	}
	ctx, cancel := context.WithTimeout(context.Background(), copyCheckTimeout)
	defer cancel()
	return port.CheckNotCopy(ctx, own.Address)
}

// onMetadataFailed ends the broker. An old copy of the data gets an unused incarnation for its next start. It cannot
// continue without one, because the ids of its messages and the sequences of its frames contain the incarnation.
func (r *restoration) onMetadataFailed(err error) {
	if errors.Is(err, pebbledb.ErrDamaged) {
		r.runState.reopenForRepair(err)
		return
	}
	if old, ok := errors.AsType[*meta.OldCopyError](err); ok {
		failed := errors.Join(r.id.write(restoredFile, "old copy"), r.id.writeIncarnation(old.Incarnation))
		err = fmt.Errorf("%w: %w", old, cmp.Or(failed, ErrReopen))
	}
	r.runState.fail(err)
}

// forgetStalePacketIDs prepares the message store of an old copy.
func (r *restoration) forgetStalePacketIDs(store *msgstore.Store) error {
	if !atomicfile.Exists(r.id.fs, filepath.Join(r.id.dir, restoredFile)) {
		return nil
	}
	if err := store.ForgetInbound(); err != nil {
		return fmt.Errorf("could not delete the outdated packet identifiers in the restored message store: %w", err)
	}
	return nil
}

// record records that the messages are lost which were queued on this node after its data was copied.
func (r *restoration) record(ctx context.Context, c *cluster.Cluster, primary *replica.Primary) {
	path := filepath.Join(r.id.dir, restoredFile)
	if !atomicfile.Exists(r.id.fs, path) {
		return
	}
	select {
	case <-c.Reconciled():
	case <-ctx.Done():
		return
	}
	if primary.AwaitChecked(ctx) != nil || primary.IsRecovering() { // the file is needed again at the next start
		return
	}
	c.Membership.Remover.RecordLostQueues(r.id.node, r.name)
	if err := r.id.fs.Remove(path); err != nil {
		r.log.Warn("could not delete the file that marks the data directory as restored; the next start will report the restore again", "error", err)
	}
}

// markLoss makes record report a loss, also if the process ends before.
func (r *restoration) markLoss() error { return r.id.write(restoredFile, "damaged") }

// firstScrub is the longest time from the start to the first scrub. A node that restarts often would otherwise never be scrubbed.
const firstScrub = 10 * time.Minute

// storedPart is a database that can be verified.
type storedPart struct {
	name   string
	bytes  int64
	verify func(pebbledb.Pace) error
	// repair is called with the damage that verify has returned.
	repair func(error)
}

// fileVerifier looks for damage in the metadata, the message store and the copies of other nodes.
type fileVerifier struct {
	cfg      *config.Config
	log      *logging.Logger
	metrics  *metrics.Registry
	name     string
	store    *msgstore.Store
	meta     *meta.Store
	holder   *replica.Holder
	runState *runState
}

func (v *fileVerifier) listStoredParts() []storedPart {
	parts := []storedPart{
		{"metadata", v.meta.TableBytes(), v.meta.Verify, v.runState.reopenForRepair},
		{"messages", v.store.Database().TableBytes(), v.store.Verify, v.store.ReportFailure},
	}
	for _, c := range v.holder.ListCopies() {
		verify := func(pace pebbledb.Pace) error { return v.holder.Verify(c.Node, pace) }
		parts = append(parts, storedPart{"copy of " + c.Name, c.TableBytes, verify, func(err error) { v.holder.ReportFailure(c.Node, err) }})
	}
	return parts
}

// verifyNode is admin.Config.Verify. The repairs begin at the end, because a restart would interrupt the call.
func (v *fileVerifier) verifyNode(req *pb.VerifyNodeRequest, report func(*pb.VerifyProgress) error) (*pb.VerifyResult, error) {
	parts := slices.DeleteFunc(v.listStoredParts(), func(p storedPart) bool {
		return len(req.GetParts()) > 0 && !slices.Contains(req.GetParts(), p.name)
	})
	var done, total int64
	for _, p := range parts {
		total += p.bytes
	}
	var interrupted error
	result := &pb.VerifyResult{Node: v.name}
	for _, p := range parts {
		err := p.verify(func(size int64) error {
			interrupted = report(&pb.VerifyProgress{DoneBytes: min(done, total), TotalBytes: total})
			done += size
			return interrupted
		})
		if interrupted != nil {
			return nil, interrupted
		}
		verified := &pb.VerifiedPart{Name: p.name, Damaged: msgstore.IsDamaged(err)}
		if result.Parts = append(result.Parts, verified); err != nil {
			verified.Problem = err.Error()
		}
		if verified.GetDamaged() {
			defer p.repair(err)
		}
	}
	return result, report(&pb.VerifyProgress{DoneBytes: total, TotalBytes: total})
}

// scrubFiles verifies all files in the background, so that damage is found while the other copy is still intact.
func (v *fileVerifier) scrubFiles(ctx context.Context) {
	scrubs := v.metrics.Counter("disk_scrubs", "Number of times that the node has verified all its files in the background.")
	pace := func(size int64) error {
		if rate := v.cfg.Bytes("disk.scrub_rate"); rate > 0 {
			cadence.Pause(ctx, time.Duration(float64(size)/float64(rate)*float64(time.Second)))
		}
		return ctx.Err()
	}
	interval := v.cfg.Duration("disk.scrub_interval")
	for pause := min(interval, firstScrub); interval > 0 && cadence.Pause(ctx, pause); pause = interval {
		for _, p := range v.listStoredParts() {
			if err := p.verify(pace); msgstore.IsDamaged(err) {
				p.repair(err)
			} else if err != nil && !errors.Is(err, ctx.Err()) {
				v.log.Warn("could not verify all files; run mqadmin node verify", "files", p.name, "error", err)
			}
		}
		scrubs.Inc()
	}
}

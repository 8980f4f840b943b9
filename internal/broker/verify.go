package broker

import (
	"context"
	"errors"
	"slices"
	"time"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/base/cadence"
	"github.com/mqadmin/mqadmin/internal/cluster/meta"
	"github.com/mqadmin/mqadmin/internal/cluster/replica"
	"github.com/mqadmin/mqadmin/internal/config"
	"github.com/mqadmin/mqadmin/internal/observe/logging"
	"github.com/mqadmin/mqadmin/internal/observe/metrics"
	"github.com/mqadmin/mqadmin/internal/storage/msgstore"
	"github.com/mqadmin/mqadmin/internal/storage/pebbledb"
)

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

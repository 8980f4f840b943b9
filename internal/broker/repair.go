package broker

import (
	"context"
	"errors"
	"fmt"
	"time"

	"google.golang.org/grpc"

	"github.com/mqadmin/mqadmin/internal/base/version"
	"github.com/mqadmin/mqadmin/internal/cluster/meta"
	"github.com/mqadmin/mqadmin/internal/cluster/meta/state"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/observe/logging"
	"github.com/mqadmin/mqadmin/internal/storage/msgstore"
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

// New opens everything below the MQTT listeners: lock, stores, cluster port, metadata. After an
// error it closes all of it again. After ErrReopen it should be called again.
func New(o Options) (b *Broker, err error) {
	for range maxRepairSteps {
		if b, err = openBroker(o); !errors.Is(err, errRepairing) && !msgstore.IsFileDamaged(err) {
			break
		}
	}
	return b, err
}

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

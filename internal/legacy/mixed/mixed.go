// Package mixed lets a node work in a cluster with nodes of release 6d3c8042, here called old nodes. It translates between their
// frames and calls and those of the delivery core, which does not import it.
//
// Old nodes have no tickets. Wherever an outcome is unknown, the adapter repeats a message rather than risk its loss.
package mixed

import (
	"context"
	"log/slog"
	"sync"

	"github.com/mqadmin/mqadmin/internal/cluster/meta"
	"github.com/mqadmin/mqadmin/internal/cluster/peer"
	"github.com/mqadmin/mqadmin/internal/cluster/router"
	"github.com/mqadmin/mqadmin/internal/engine/group"
	"github.com/mqadmin/mqadmin/internal/engine/group/dispatch"
	"github.com/mqadmin/mqadmin/internal/engine/outbox"
	"github.com/mqadmin/mqadmin/internal/engine/queue"
	"github.com/mqadmin/mqadmin/internal/engine/txn"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/mqtt/ticket"
	"github.com/mqadmin/mqadmin/internal/observe/loss"
	"github.com/mqadmin/mqadmin/internal/storage/msgstore"
)

// Config has the dependencies of an Adapter.
type Config struct {
	Self   message.NodeID
	Port   *peer.Port
	Meta   *meta.Store
	Router *router.Router
	Txns   *txn.Manager
	Queues *queue.Manager
	// DropCopied is that of upgrade.Remnants.
	DropCopied func(ctx context.Context, id message.SessionID, positions map[uint64]uint64) error
	// NewID returns an unused message id.
	NewID func() message.ID
	// Settings and SeparateOverlapping are as in router.Config.
	Settings            func() *router.Settings
	SeparateOverlapping bool
	Losses              *loss.Ledger
	Logger              *slog.Logger
}

// Adapter replaces the router as peer.Receiver, outbox.Network and group.Cluster. It passes on everything that concerns no old node.
type Adapter struct {
	*router.Router

	cfg      Config
	outboxes *outbox.Manager
	groups   *group.Manager
	// loans has a *loan for each job of a clean member on an old node, by the message id under which it was sent.
	loans sync.Map
	held  map[borrower]holding // guarded by the transaction lock
	pulls sync.Map             // the ticket.Run of each pullKey that is being read
}

// New returns an Adapter. Attach has to precede any other call.
func New(cfg Config) *Adapter {
	return &Adapter{Router: cfg.Router, cfg: cfg, held: map[borrower]holding{}}
}

// Attach gives the adapter and the router the parts that need the adapter themselves.
func (a *Adapter) Attach(outboxes *outbox.Manager, groups *group.Manager) {
	a.outboxes, a.groups = outboxes, groups
	a.Router.Attach(outboxes, groups)
}

// oldProtocol is the highest version of the cluster protocol that an old node reports.
const oldProtocol = 1

func (a *Adapter) isOld(node message.NodeID) bool { return a.cfg.Port.ProtocolOf(node) == oldProtocol }

// newJob describes a message for which an old node has already chosen a member on this node.
func (a *Adapter) newJob() msgstore.Job {
	policy := a.cfg.Settings().Policy
	if policy == dispatch.Random {
		policy = dispatch.PreferLocal
	}
	return msgstore.Job{Since: ticket.Time(a.cfg.Txns.Clock().Now().UnixMicro()), Policy: string(policy)}
}

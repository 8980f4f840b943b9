package outbox

import (
	"log/slog"

	"github.com/mqadmin/mqadmin/internal/base/budget"
	"github.com/mqadmin/mqadmin/internal/base/wake"
	"github.com/mqadmin/mqadmin/internal/engine/disklist"
	"github.com/mqadmin/mqadmin/internal/engine/diskshare"
	"github.com/mqadmin/mqadmin/internal/engine/txn"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/observe/loss"
	"github.com/mqadmin/mqadmin/internal/observe/metrics"
	"github.com/mqadmin/mqadmin/internal/storage/msgstore"
)

// Config has the dependencies and limits of a Manager. The groups need the Manager themselves, and are passed later, to SetGroups.
type Config struct {
	Txns    *txn.Manager
	Store   disklist.Store
	Network Network
	// Failover is nil if the Manager waits for no replica. It is not called before Run.
	Failover Failover
	// Budget limits the entries in memory. It may be nil.
	Budget *budget.Budget
	// Disk limits the largest backlogs when room runs out. It may be nil.
	Disk *diskshare.Limits
	// MaxBytes limits the entries for one node (cluster_spool_max_bytes); 0 means no limit.
	MaxBytes int64
	// Settings may be nil if MaxBytes is 0.
	Settings LiveSettings
	Losses   *loss.Ledger
	Metrics  *metrics.Registry
	Logger   *slog.Logger
}

// Network reaches the receivers. It is called inside a transaction. Implemented by router.Router.
type Network interface {
	Readers
	// Locate returns the node that owns a target at present, which may be this one, or 0.
	Locate(t Target) (node message.NodeID, isReachable bool)
	// HasEnded reports whether it is certain that the receiver of an entry no longer exists.
	HasEnded(t Target, to msgstore.Address) bool
	// SendOffer keeps the order of its calls. Unless it returns false, another goroutine answers p once. o is valid only until
	// SendOffer returns.
	SendOffer(node message.NodeID, o *Offer, w wake.Waker, p *Parcel) bool
}

// Readers knows the clean sessions of the nodes. Only outboxes of the kind ToCleanSessions use it.
type Readers interface {
	// HasReaders is false if the metadata shows no clean session on a node.
	HasReaders(node message.NodeID) bool
	// IsReaderBehind reports whether a node has announced a clean session without room.
	IsReaderBehind(node message.NodeID) bool
	// FindRoutes returns the routes to a node that match a message.
	FindRoutes(node message.NodeID, m *message.Message) []Route
	// ReportMissed has a node end some clean sessions. Unless it returns false, another goroutine calls done once.
	ReportMissed(node message.NodeID, missed *Missed, w wake.Waker, done func(hasArrived bool)) bool
}

// LiveSettings are the settings that can change at any time.
type LiveSettings interface {
	// DropsWhenSpoolIsFull reports whether messages beyond Config.MaxBytes are dropped instead of refused.
	DropsWhenSpoolIsFull() bool
}

// Groups owns the jobs of shared groups. Implemented by group.Manager.
type Groups interface {
	// OnUndelivered takes back a job whose member no longer exists, or that is misdirected.
	OnUndelivered(tx *txn.Tx, from Target, job *msgstore.Stored, mayHaveArrived bool)
	// IsMisdirected reports whether a job should return to its group instead of following its member to a node.
	IsMisdirected(job *msgstore.Stored, to message.NodeID) bool
	// OnJobUnderway is called for a job that enters an outbox, and for an accepted one that has to be offered again.
	OnJobUnderway(job *msgstore.Stored, to message.NodeID)
	// OnJobLeft is called when a node has accepted a job that stays in the outbox, and with isRemoved when any job is removed.
	OnJobLeft(tx *txn.Tx, job *msgstore.Stored, to message.NodeID, isRemoved bool)
}

// Failover reads the replicas of other nodes. It is called inside a transaction.
type Failover interface {
	// AwaitsOutcome reports whether a job whose receiver has ended has to stay, because that node or its replica may yet show that it was done.
	AwaitsOutcome(kind Kind, node message.NodeID, job *message.Message) bool
}

// SetGroups has to precede Run, unless the outboxes never have a job.
func (m *Manager) SetGroups(g Groups) { m.groups = g }

type noFailover struct{}

func (noFailover) AwaitsOutcome(Kind, message.NodeID, *message.Message) bool { return false }

// Package msgstore stores the data that the broker has acknowledged but not yet delivered: the queues of durable sessions, the packet
// identifiers of received QoS 2 messages, session records, wills, outboxes, and the jobs of shared groups.
//
// Changes are grouped on three levels:
//
//   - A batch is what a caller passes to Store.Commit or Store.Submit. It is atomic, and is on disk before its callback runs, so a
//     message that is acknowledged in the callback survives a crash.
//   - A write is the unit that the journal stores. It has one or more batches, or the store's own housekeeping.
//   - A commit consists of all batches that share one fsync, and usually has one write. The replica receives whole commits.
//
// One goroutine, the committer, does all writing. Reads can run on any goroutine. DESIGN.md has a map of the files.
package msgstore

import (
	"errors"
	"log/slog"
	"slices"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/mqtt/ticket"
	"github.com/mqadmin/mqadmin/internal/observe/metrics"
)

// SyncMode is the setting message_store.sync: when a batch counts as kept.
type SyncMode byte

// The modes. In each of them a batch has left the process before its callback runs, so kill -9
// loses nothing. They differ in the loss at a power failure.
const (
	// SyncAlways: the batch is on the disk (fsync).
	SyncAlways SyncMode = iota
	// SyncInterval: fsync every Config.SyncInterval; a power failure takes at
	// most that long.
	SyncInterval
	// SyncNever: the operating system decides.
	SyncNever
)

// String returns the value of the setting.
func (m SyncMode) String() string {
	switch m {
	case SyncInterval:
		return "interval"
	case SyncNever:
		return "never"
	default:
		return "always"
	}
}

// ParseSyncMode reads the value of the setting.
func ParseSyncMode(s string) (SyncMode, error) {
	for _, m := range []SyncMode{SyncAlways, SyncInterval, SyncNever} {
		if s == m.String() {
			return m, nil
		}
	}
	return 0, errors.New("the value must be \"always\", \"interval\" or \"never\"")
}

// Defaults of Config.
const (
	DefaultCacheBytes    = 32 << 20
	DefaultSyncInterval  = time.Second
	DefaultPendingBytes  = 64 << 20
	DefaultWindowBytes   = 32 << 20
	DefaultEmbedBelow    = 128
	DefaultMinFreeBytes  = 64 << 20
	DefaultRetryInterval = time.Second
)

// Config says where the store is and how much it may take. Zero values mean
// the defaults above; FS defaults to the operating system's.
type Config struct {
	// Dir is the store's own directory, made if absent.
	Dir string
	// Replacement is a directory on the same file system. If it exists, Open replaces the store with the checkpoint in it.
	Replacement string
	FS          vfs.FS
	// CacheBytes bounds the cache of blocks read from disk.
	CacheBytes int64
	Sync       SyncMode
	// SyncInterval is the time between fsyncs with SyncInterval.
	SyncInterval time.Duration
	// PendingBytes limits the batches that wait for the disk (setting
	// message_store.max_pending_bytes). Above it Commit blocks. Negative: no limit.
	PendingBytes int64
	// WindowBytes is the part of the journal for which a message may stay young, and so about the memory of the young messages. A
	// disk with little free space lowers it.
	WindowBytes int64
	// EmbedBelow is the encoded size below which a message is copied into each
	// queue's record, because the reference to a shared one would take as much
	// space. For a job it is at least message.LargeSize. Negative: every message is shared.
	EmbedBelow int
	// OpenFiles is about how many tables are kept open; 0 for 1000.
	OpenFiles int
	// MinFreeBytes is the free space of the disk under which batches that add
	// data are refused, so that there is always room to delete. Negative: no
	// limit.
	MinFreeBytes int64
	// RetryInterval is the pause before the store is opened again after an I/O
	// error; it doubles up to 16 times while that fails.
	RetryInterval time.Duration
	// ContinuesLog makes the store collect its changes until SetLog, which has to follow soon.
	ContinuesLog bool
	Logger       *slog.Logger
	Metrics      *metrics.Registry
	// OnFailure is called with the cause when the store becomes unavailable and
	// with nil when it is back, from a goroutine of the store. Optional.
	OnFailure func(error)
	// Repairs is nil if a damaged store is to fail instead.
	Repairs *Repairs

	memTable     uint64 // size of a memtable, small in tests
	cachedBodies int    // replaces maxBodies in tests
}

// Errors of the store.
var (
	// ErrUnavailable: the disk failed or is full. The batch may or may not be on disk: when the
	// store is back, commit it again (every operation is idempotent) or delete its records.
	ErrUnavailable = errors.New("message store is unavailable")
	// ErrClosed: the store was closed.
	ErrClosed = errors.New("message store is closed")
	// ErrCorrupt: a record could not be decoded.
	ErrCorrupt = errors.New("message store record is corrupt")
	// ErrFormat: the directory was written by a newer version.
	ErrFormat = errors.New("message store has an unknown format")
)

// State is how far the delivery of a queued message has come.
type State byte

// The states of an entry (MQTT 5.0 §4.3, §4.4).
const (
	// Queued: has no PacketID, so it was not written to the client.
	Queued State = iota
	// Sent: has its PacketID, so PUBLISH may have been written; PUBACK or PUBREC is awaited.
	Sent
	// Released: PUBREC was received, PUBREL goes out; PUBCOMP is awaited.
	Released
)

// Entry is the state of one message in one queue.
type Entry struct {
	// QoS granted for this delivery, 0 to 2.
	QoS byte
	// Retain is the flag to send.
	Retain bool
	State  State
	// PacketID is set once State is Sent.
	PacketID uint16
	// Order is the position of the PUBREC among those of the session, so that
	// PUBRELs are sent in this order [MQTT-4.6.0-4]; 0 without a PUBREC.
	Order uint64
	// SubscriptionIDs of the matching subscriptions, in order.
	SubscriptionIDs []uint32
	// Group and Filter name the shared subscription that chose this session;
	// empty otherwise.
	Group  string
	Filter string
	// Ticket identifies the entry on all nodes.
	Ticket ticket.Ticket
	// InDoubt says in an offer that an earlier offer may have arrived.
	InDoubt bool
	Job     Job
	// To is the receiver of an entry in an outbox. An entry in a queue has only the stamp.
	To Address
}

// Stored is one message of a queue as read back.
type Stored struct {
	Seq     uint64
	Entry   Entry
	Message *message.Message
	// Omitted is set instead of Message if ListQueue has left the message out.
	Omitted message.Reference
	// Position is that of the commit that has added the message to the queue.
	Position Position
}

// Size returns the approximate size of the message, even if it was omitted.
func (s *Stored) Size() int {
	if s.Message == nil {
		return s.Omitted.Size
	}
	return s.Message.Size()
}

// Inbound is the record of a received QoS 2 PUBLISH until its PUBREL.
type Inbound struct {
	ID message.ID
	// Routed: every destination has the message, it must not be routed again. Only earlier versions have stored false.
	Routed bool
	// Sum is a hash of the topic and the payload. It is 0 in the records of earlier versions.
	Sum uint32
}

// QueueInfo describes a queue without reading it.
type QueueInfo struct {
	// First is the oldest sequence present, or in a list of all queues a lower bound; equal to Next when empty.
	First uint64
	// Next is one above the highest sequence that was ever enqueued, also when
	// the queue has been drained since.
	Next uint64
	// Messages and Bytes count the queued messages. Bytes are those of encoded messages.
	Messages int
	Bytes    int64
}

// Address says for whom an entry is meant.
type Address struct {
	// ClientID is set for an entry that waits in an outbox for one session.
	ClientID string
	Selector
	// Cluster is the cluster to which the sender belonged.
	Cluster message.ClusterID
}

// Selector distinguishes the receiver of an entry from a later one with the same name. It is stored as one number, so the reader has to
// know from the place of the entry how it was made:
//
//	place of the entry                          made by        read by
//	queue, or outbox for a durable session      SelectByStamp  Stamp
//	outbox for the clean sessions of a node     SelectByIndex  Index
//	outbox for the groups of a node             SelectByRun    Run
//
// A Search is in an outbox for groups too, and has no run.
type Selector uint64

// SelectByStamp selects the session that has, or continues, the registration with a stamp.
func SelectByStamp(stamp uint64) Selector { return Selector(stamp) }

// SelectByIndex selects the clean sessions that had subscribed at an index of the Raft log.
func SelectByIndex(index uint64) Selector { return Selector(index) }

// SelectByRun selects a clean member, which ends with the process of its node.
func SelectByRun(run ticket.Run) Selector { return Selector(run) }

// Stamp reverses SelectByStamp.
func (s Selector) Stamp() uint64 { return uint64(s) }

// Index reverses SelectByIndex.
func (s Selector) Index() uint64 { return uint64(s) }

// Run reverses SelectByRun.
func (s Selector) Run() ticket.Run { return ticket.Run(s) }

// noRun is not the run of any process.
const noRun ticket.Run = 0

// IsSearch reports whether an entry in an outbox for groups is a Search.
func (a Address) IsSearch() bool { return a.ClientID != "" && a.Run() == noRun }

// Search is a job that goes from node to node, to find out whether its former member has received it.
type Search struct{ e *Entry }

// BeginSearch turns a job whose member has ended into a search that has been on one node.
func (e *Entry) BeginSearch(self message.NodeID) {
	e.To.Selector = SelectByRun(noRun)
	e.Job.DispatchID = e.Ticket.ID
	e.Job.Refusers = []uint64{uint64(self)}
}

// AsSearch gives access to the data of an entry for which BeginSearch was called.
func (e *Entry) AsSearch() Search { return Search{e} }

// Ticket returns the ticket with which the job was offered to its member.
func (s Search) Ticket() ticket.ID { return s.e.Job.DispatchID }

// HasBeenOn reports whether the search has been sent to a node, or has begun there.
func (s Search) HasBeenOn(node message.NodeID) bool {
	return slices.Contains(s.e.Job.Refusers, uint64(node))
}

// AddNode records the next node of the search.
func (s Search) AddNode(node message.NodeID) {
	s.e.Job.Refusers = append(slices.Clip(s.e.Job.Refusers), uint64(node))
}

// End turns the search into a job again.
func (s Search) End() { s.e.Job.Refusers = nil }

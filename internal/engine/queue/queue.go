// Package queue stores and sends the messages of a session. Each session has one Queue, which holds the waiting messages, the in-flight
// messages with their packet identifiers, and the identifiers of the QoS 2 messages that the client is publishing. The queue of a
// durable session is kept in the message store, and only its first messages are in memory. The queue of a clean session is never written
// to disk.
//
// A message for the client takes these steps:
//
//	Manager.Deliver, Enqueue   the router or a group hands it over      deliver.go
//	arrival.enqueue            limits and permissions decide about it   arrival.go
//	backlog                    it waits, in memory or on disk           backlog.go
//	Attachment.Pull            it enters the window, and is sent        pull.go, inflight.go
//	Attachment.Puback, ...     the client acknowledges it               ack.go
//
// The package does not depend on connections or on Raft. A connection attaches as a Consumer and pulls packets. Expired sessions are
// reported to Cluster and Observer, and wills that are due to Wills. DESIGN.md has a map of all files.
package queue

import (
	"errors"
	"sync"
	"sync/atomic"
	"time"

	"github.com/mqadmin/mqadmin/internal/base/latch"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/mqtt/packet"
	"github.com/mqadmin/mqadmin/internal/mqtt/ticket"
)

// Errors of this package.
var (
	// ErrNoSession: this node has no queue of the session that takes messages. For a QoS 0 message of a shared group
	// also: the client cannot receive it now, so another member has to be tried.
	ErrNoSession = errors.New("no such session on this node")
	// ErrFull: a limit of the queue has dropped the message, and the queue has counted that.
	ErrFull = errors.New("queue is full")
	// ErrEarly: the message would overtake one that the queue has not received.
	ErrEarly = errors.New("an earlier message is missing")
	// ErrRepeated: the queue has received the ticket before.
	ErrRepeated = errors.New("the queue has received the message before")
	// ErrClosed: the queue has been deleted or its manager closed.
	ErrClosed = errors.New("queue is closed")
	// ErrDetached: the queue belongs to another connection, or to none.
	ErrDetached = errors.New("connection is no longer attached to the queue")
	// ErrNotOwner: the session does not belong to the node that asks for its queue.
	ErrNotOwner = errors.New("the requesting node no longer owns the session")
	// ErrUnknownPacketID: the client acknowledged a packet identifier that is not in flight.
	ErrUnknownPacketID = errors.New("packet identifier is not in use")
	// ErrWrongAck: the client acknowledged a message with a packet that belongs to
	// another QoS, or to another step of the flow.
	ErrWrongAck = errors.New("acknowledgement does not match the QoS or the state of the message")
)

// Queue has the messages of one session. It has three main parts: the backlog waits to be sent, inflight (the window) has packet
// identifiers and is not completely acknowledged, and inbound has the identifiers of the QoS 2 messages from the client. The methods of
// Queue take the locks, move messages between the parts, and order the writes to the disk. They may be called from any goroutine.
//
// Invariants, whenever mu is free:
//   - Each accepted message is in exactly one place: in the window, in a list in memory, or only on disk.
//   - In a stored queue, every message of QoS 1 or 2 has a sequence number, and is in the store or in the writeLog.
//   - A queue with a connection is unpacked: att != nil implies contents != nil.
//   - A closed queue writes no further entries, because a new session may use the same name in the store.
type Queue struct {
	m  *Manager
	id message.SessionID
	// stored says that the queue is kept in the message store. It never changes, so it may be read without mu. A session that becomes
	// durable gets a new Queue.
	stored bool
	// meanSize is about the mean size of the stored messages that wait; see recordSize. mu guards it.
	meanSize float32
	// shared is nil unless the session has had several connections at once (allow_multiple_sessions). It is set once, under mu. Most of the
	// package can ignore it, because each further connection has a Queue of its own.
	shared atomic.Pointer[sharedSession]

	// The locks are taken in this order.
	subscriptionsMu sync.Mutex // orders changes of the stored subscriptions
	mu              sync.Mutex // guards the fields below

	// Messages.
	*contents // nil while they are packed; see lock
	// packed is valid only while contents is nil.
	packed packedContents

	ledger   ledger
	move     move
	expiries expiryIndex
	expiring *expiring // nil while no message has an expiry
	eviction *eviction // nil unless the queue has been full while offline

	// The session.
	epoch  message.Epoch // of its registration
	expiry uint32        // seconds; 0: the session ends with its connection
	closed bool          // the session has ended here
	// isEndPostponed says that the queue is closed, but stays in the table until its jobs can be read; see deleteQueue.
	isEndPostponed bool
	// A stored queue reads its state when it is first needed. extentLoaded says that this has happened for the ledger and for
	// backlog.onDisk, windowLoaded for inflight, and inboundLoaded for inbound. Each flag is set once, and stays set.
	extentLoaded  bool
	windowLoaded  bool
	inboundLoaded bool
	// resetPending says that the client has yet to learn that its messages in flight were reset; see BeginReset.
	resetPending bool
	// isSuperseded says that another node has shown that the client has connected there later. The present connection may then add no
	// further QoS 2 message; see HasAccepted. The next Attach clears it.
	isSuperseded bool

	unregistered latch.Latch         // closed once the queue has left the manager's table
	subs         storedSubscriptions // copy of its subscriptions in the message store
	startedAt    int64               // Unix nanoseconds
	drops        dropCounter
	divergence   divergence

	// The connection.
	att *Attachment // nil while the session is offline
	// opts may be shared with other queues, so it is replaced and never modified.
	opts *Options

	absence    absence     // time without a connection
	retryTimer *time.Timer // sends unacknowledged packets again
}

// Consumer is the connection that a queue delivers to. Neither method may
// block or call back into the queue.
type Consumer interface {
	// Wake reports that Pull may return something. It may be called more often than needed
	// and from any goroutine.
	Wake()
	// Close reports that the connection has lost the queue, for the given reason.
	Close(reason packet.Reason)
}

// Options are the settings of one session's queue. Only the offline limits can change before it is opened again.
type Options struct {
	// Mode says whether the session may have several connections, and how they share its
	// messages. Only durable sessions may.
	Mode DeliverMode
	// MaxInflight bounds the unacknowledged PUBLISHes of QoS 1 and 2 to the
	// client: max_inflight_messages, or the receive maximum of an MQTT 5 client. 0
	// means no limit but the packet identifiers.
	MaxInflight int
	// ReceiveMaximum is that of an MQTT 5 client, and otherwise 0.
	ReceiveMaximum uint16
	// LimitSource says who has chosen MaxInflight.
	LimitSource LimitSource
	// MaxInflightBytes bounds their size; 0 means no limit. Below it, one more message of any
	// size is sent, so that each message can be.
	MaxInflightBytes int64
	// MaxOnline and MaxOffline bound the messages behind the window while the
	// session is online or offline; -1 no limit, 0 keeps none.
	MaxOnline, MaxOffline int
	// HasAutoOnline and HasAutoOffline say that the user has not set these two limits, so they apply only to QoS 0.
	HasAutoOnline, HasAutoOffline bool
	// HasAutoOnlineBytes says the same of MaxOnlineBytes, which then slows publishers down instead of dropping their messages.
	HasAutoOnlineBytes bool
	// HasLiveOfflineCount and HasLiveOfflineBytes say that MaxOffline and MaxOfflineBytes change with LiveSettings.QueueOptions.
	HasLiveOfflineCount, HasLiveOfflineBytes bool
	// MaxOnlineBytes bounds the memory of the queue while the session is online: stored
	// messages stay on disk, all others are dropped. MaxOfflineBytes bounds the bytes on
	// disk while the session is offline. 0 means no limit. A queue below its limit accepts
	// one more message of any size.
	MaxOnlineBytes, MaxOfflineBytes int64
	// LIFO delivers the newest first and drops the oldest (queue_type).
	LIFO bool
	// IsObserver says that the client only watches messages. Those that exceed a limit are counted in History.Dropped, but are not losses.
	IsObserver bool
	// UpgradeQoS delivers with the granted QoS even if the message has a lower
	// one (upgrade_outgoing_qos).
	UpgradeQoS bool
	// ExemptID is the identifier of the subscriptions to which UpgradeQoS does not apply, or 0.
	ExemptID uint32
	// OverrideMaxOnline keeps all offline messages when the session comes
	// online, whatever MaxOnline says (override_max_online_messages).
	OverrideMaxOnline bool
	// RetryInterval is the time after which an unacknowledged packet is sent again on the
	// open connection; 0 never does (MQTT 5 forbids it [MQTT-4.4.0-1]).
	RetryInterval time.Duration
}

// OpenRequest describes a registration of a session, for which Open returns the queue.
type OpenRequest struct {
	ID    message.SessionID
	Epoch message.Epoch
	// Durable: the session outlives its connection and is kept on disk.
	Durable bool
	// Clean deletes the existing session: a clean start.
	Clean bool
	// Expiry is the session expiry interval in seconds.
	Expiry uint32
	// UpperHalf draws packet identifiers from 32768…65535.
	UpperHalf bool
	// ResetPending continues a reset that has begun earlier; see Queue.BeginReset.
	ResetPending bool
	// Subscriptions lists the subscriptions of a durable session. It is called only if the message
	// store may have others. nil keeps those.
	Subscriptions func() []message.Subscription
	// SourcesUntil is the stamp of the registration that has replaced the last source, or 0 if there is none. A source is a former owner
	// that still has messages of the session. It may have delivered the entries whose Delivery.Stamp is lower, so these are in doubt until
	// Manager.SetMissing. The type move has an example.
	SourcesUntil uint64
	// SilentUntil is like SourcesUntil, but applies only to QoS 2. It also covers a former owner whose replica has been merged, if that node
	// may have continued to deliver after the last write to its replica. See Manager.SetSilent.
	SilentUntil uint64
	// WillFetch says that the sources are about to be asked for their queues. SetMissing follows.
	WillFetch bool
	// IsReturning says that this node is one of the sources: the session has been elsewhere, and its old queue is still here.
	IsReturning bool
	// MayHaveSources says that this node's metadata may be outdated. An owner that it does not show yet may have delivered the entries that
	// the previous process has stored, so the jobs and QoS 2 messages among them wait until SetMissing.
	MayHaveSources bool
	// Done has tickets that a new queue treats as finished.
	Done ticket.Set
	// HasPredecessor: the session is new, and replaces another one. A client that misses this CONNACK is told next time that its session
	// is present [MQTT-3.2.2-3], and keeps the packet identifiers of the old one. The new session therefore begins with others.
	HasPredecessor bool
	// Stamp orders the registrations of the session on all nodes.
	Stamp   uint64
	Options Options
}

// State of a queue, as session show prints it.
type State string

// The states.
const (
	Online  State = "online"
	Offline State = "offline"
	// Drain: the new owner of the session is fetching the queue.
	Drain State = "drain"
)

// Info describes a queue.
type Info struct {
	ID      message.SessionID
	Epoch   message.Epoch
	State   State
	Durable bool
	// Expiry is the session expiry interval in seconds.
	Expiry uint32
	// Pending is the number of waiting messages, on disk and in memory.
	Pending int
	// SetAside is the part of Pending that the client has refused with the code SetAside.
	SetAside int
	// Inflight is the number of messages in the window: sent and not acknowledged, or about to be sent.
	Inflight int
	// InflightBytes is their size.
	InflightBytes int
	// Inbound is the number of QoS 2 messages for which the client has not sent PUBREL.
	Inbound   int
	StartedAt time.Time
	History
}

// Package router sends an accepted PUBLISH to all its destinations: the queues of this node, every
// other node with a matching subscription, one member of each matching shared group, and the
// retained message of its topic. No other package knows both the subscriptions and the owners of the
// sessions.
//
// Publish and Receive are the entry points, for messages from clients and for frames from other nodes. A
// message from a client passes through these functions:
//
//	match                match.go       finds its destinations in the tables, which Apply keeps up to date
//	deliverToSessions                   queues of this node
//	forwardToNodes                      one frame for each other node, which names its durable sessions
//	dispatchToGroups     dispatch.go    one member of each shared group
//	storeRetained        retain.go      stores it in the metadata
//	pending              pending.go     calls done when all destinations have answered
package router

import (
	"context"
	"errors"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"github.com/mqadmin/mqadmin/internal/base/wake"
	"github.com/mqadmin/mqadmin/internal/cluster/meta/state"
	"github.com/mqadmin/mqadmin/internal/cluster/peer"
	"github.com/mqadmin/mqadmin/internal/cluster/router/copies"
	"github.com/mqadmin/mqadmin/internal/engine/queue"
	"github.com/mqadmin/mqadmin/internal/engine/session"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/observe/loss"
	"github.com/mqadmin/mqadmin/internal/observe/metrics"
)

// Queues delivers to the sessions of this node. Implemented by queue.Manager.
type Queues interface {
	// Deliver adds d to the queue of session id. done is called once, when the queue has stored d:
	// on disk for durable sessions.
	Deliver(id message.SessionID, d queue.Delivery, done func(error))
	// DeliverAt is Deliver without a search for the queue, which at remembers, and without a copy of d.
	DeliverAt(at *queue.Place, id message.SessionID, d *queue.Delivery, done func(error))
	// HasReceived reports whether this node has a record that the session received a QoS 2 message.
	HasReceived(id message.SessionID, msg message.ID) (bool, error)
	// ConfirmReceived returns false, and does not call done, if there is no such record. Otherwise it
	// calls done when the message is on disk, or with an error if that is not certain.
	ConfirmReceived(id message.SessionID, msg message.ID, done func(error)) bool
	// ConfirmGroupReceived is ConfirmReceived for the members of a shared group on this node. handed
	// ignores deliveries made when the message was published on this node, because those members have
	// redispatched it since.
	ConfirmGroupReceived(id message.ID, group, filter string, members []message.SessionID, handed bool, done func(error)) bool
	// RedispatchSessions redispatches, in the background, unsent messages of shared groups from the queues
	// of these offline sessions to members that are online. done is called once, at the end.
	RedispatchSessions(ids []message.SessionID, done func())
}

// Links sends frames to other nodes. Implemented by peer.Port.
type Links interface {
	Send(to message.NodeID, f peer.Frame, done func(peer.Code, error))
	Forward(to message.NodeID, f peer.Publish, reply peer.Reply)
	IsUp(node message.NodeID) bool
	// Linked lists the nodes whose link is up.
	Linked() []message.NodeID
	// OfferSpooled calls offer with the spooled frames for an unreachable node. written reports that the
	// node may have the message. A frame leaves the spool when done is called with true.
	OfferSpooled(ctx context.Context, node message.NodeID, offer func(f peer.Frame, written bool, done func(taken bool)))
}

// Metadata has the index and the sessions of the replicated metadata store.
type Metadata interface {
	Applied() uint64
	WaitApplied(ctx context.Context, index uint64) error
	// Sync returns when this node has applied every command that was committed before the call.
	Sync(ctx context.Context) error
	WaitVisible(ctx context.Context, index uint64) error
	// HasGivenUpView reports whether the metadata is from before a forced recovery that removed this node.
	HasGivenUpView() bool
	Cluster() message.ClusterID
	Session(id message.SessionID) (*state.Session, bool)
}

// Config has the dependencies and settings of a Router.
type Config struct {
	Self message.NodeID
	// Incarnation of this node when the process started.
	Incarnation uint32
	Queues      Queues
	Links       Links
	// The parts of the replicated metadata store that the router uses. Implemented by meta.Store.
	Metadata      Metadata
	Subscriptions SubscriptionStore
	Routes        RouteStore
	Retained      RetainedStore
	// Settings returns the present settings. It is called for each message that needs them.
	Settings func() *Settings
	// NewID returns an unused message id.
	NewID func() message.ID
	// SeparateOverlapping delivers one copy for each matching subscription of a session, instead of one copy
	// for all (overlapping_subscriptions).
	SeparateOverlapping bool
	// MaxCopies limits the bytes of copies kept for the clean members of shared groups on one other
	// node; 0 means no limit.
	MaxCopies int
	// Losses counts the messages that no queue stores; nil counts none.
	Losses  *loss.Ledger
	Metrics *metrics.Registry
	Logger  *slog.Logger
}

// Settings can change while messages are routed.
type Settings struct {
	// Policy orders the members of a shared group.
	Policy Policy
	// MaxRetainedMessage is the largest payload in bytes that may be retained;
	// 0 means no limit.
	MaxRetainedMessage int
	// MaxRetainedBytes limits the total size of all retained messages; 0 means no limit.
	MaxRetainedBytes int64
	// MessageExpiry and RetainedExpiry are the lifetimes of queued and of retained messages whose publisher has set
	// none; 0 means no limit.
	MessageExpiry, RetainedExpiry time.Duration
}

// Router has the routing tables. The metadata store updates them through the meta.Observer methods;
// sessions and links call the other methods. All methods are safe for concurrent use.
type Router struct {
	cfg      Config
	counters counters
	ctx      context.Context // ends with Close
	stop     context.CancelFunc
	wg       sync.WaitGroup
	closeMu  sync.Mutex // held by Close, and while starting work that no connection waits for

	// Subscriptions and members, from the metadata.
	tables    tables
	version   version
	ready     atomic.Bool // the tables were loaded
	quorum    atomic.Bool // this node has a leader with a quorum
	addresses atomic.Bool // every member can read frames that name their sessions
	clean     cleanTable  // subscriptions that only this node has

	// Messages on their way.
	routing    barrier    // goroutines that match and send messages
	matches    sync.Pool  // *recentMatches
	pendings   sync.Pool  // *pending
	atMostOnce atMostOnce // the peer.Reply of all QoS 0 messages
	retries    retries
	marks      marks // received behind all earlier messages of a node

	// Shared groups.
	copies            *copies.Table
	members           map[message.NodeID]*state.Member // of the cluster; changed only by Apply and Reset
	notes             notes
	redispatching     barrier // messages that are being redispatched after their session ended
	backlogRedispatch backlogRedispatch

	// Retained messages.
	retain        retainTable
	retainedWaits retainedWaits
	retainedIndex atomic.Uint64 // index of the last change of a retained message
}

type counters struct {
	matchesLocal, matchesRemote       *metrics.Counter
	sharedNoMember, sharedRedispatch  *metrics.Counter
	sharedLost, sharedFull            *metrics.Counter
	retainTooLarge, retainUnavailable *metrics.Counter
	remoteFailed, retried             *metrics.Counter
}

// New returns a router with empty tables, which meta.Open fills.
func New(cfg Config) *Router {
	r := &Router{
		cfg:               cfg,
		marks:             marks{lastIndex: map[message.NodeID]uint64{}},
		members:           map[message.NodeID]*state.Member{},
		notes:             notes{waiting: map[message.NodeID][]copies.Note{}},
		backlogRedispatch: backlogRedispatch{runsLeft: map[*group]int{}},
	}
	r.clean = cleanTable{r: r, sessions: map[message.SessionID]*cleanSession{}, routes: map[routeKey]*route{}}
	r.retain = retainTable{r: r, next: map[routeKey]*retainedValue{}}
	r.copies = copies.New(copies.Config{
		Incarnation: cfg.Incarnation, MaxBytes: cfg.MaxCopies, SendNote: r.sendNote,
		Redispatch: func(m *message.Message, group, filter string) {
			r.redispatchUntilStored(undelivered{message: m, key: groupKey{group, filter}}, func(error) {})
		},
		IsCutOff: func(node message.NodeID) bool { return !r.quorum.Load() && !r.cfg.Links.IsUp(node) },
		Resume: func(m *message.Message, c *copies.Remote) {
			r.Redispatch(message.SessionID{}, queue.Delivery{Message: m, QoS: 2, Group: c.Group, Filter: c.Filter, Copy: c}, false, func(error) {})
		},
		OnLost: func(m *message.Message) {
			r.counters.sharedLost.Inc()
			r.recordLoss(loss.SessionEnded, message.SessionID{}, m)
		},
	})
	r.ctx, r.stop = context.WithCancel(context.Background())
	r.retainedWaits.ownValues.runs.Start(r.wg.Go)
	r.retainedWaits.allValues.runs.Start(r.wg.Go)
	r.tables.init(cfg.Self)
	r.matches.New = func() any { return new(recentMatches) }
	r.registerMetrics(cfg.Metrics)
	r.atMostOnce = atMostOnce{r.counters.remoteFailed, cfg.Losses}
	r.pendings.New = func() any {
		p := &pending{router: r}
		p.onDeliveredFunc = p.onDelivered
		return p
	}
	return r
}

// Close cancels all background work and waits for its end.
func (r *Router) Close() {
	r.closeMu.Lock() // prevents a new Redispatch
	r.stop()
	r.closeMu.Unlock()
	r.wg.Wait()
}

// startTask runs fn in the background. It returns false if the router is closed.
func (r *Router) startTask(fn func()) bool {
	r.closeMu.Lock()
	defer r.closeMu.Unlock()
	if r.ctx.Err() != nil {
		return false
	}
	r.wg.Go(fn)
	return true
}

func (r *Router) registerMetrics(m *metrics.Registry) {
	r.counters = counters{
		matchesLocal:     m.Counter("router_matches_local", "Number of times that a message matched a subscription on this node."),
		matchesRemote:    m.Counter("router_matches_remote", "Messages forwarded to other nodes."),
		sharedNoMember:   m.Counter("router_shared_no_member", "Messages for a shared subscription that no subscriber was available to receive."),
		sharedRedispatch: m.Counter("router_shared_redispatched", "Messages for a shared subscription that the first chosen subscriber did not accept."),
		sharedLost: m.Counter("router_shared_lost", "QoS 2 messages of shared subscriptions that may be lost. "+
			"A message is counted if its subscriber had a clean session and the subscriber's node went down. "+
			"The failed node may have delivered the message before it went down."),
		sharedFull: m.Counter("router_shared_copies_full", "Number of times that a shared subscription skipped a subscriber on "+
			"another node because the buffer for message copies was full. "+
			"If a subscriber on another node has a clean session, this node keeps a copy of each message until the subscriber acknowledges the message. "+
			"The setting outgoing_clustering_buffer_size limits the size of these copies for each node."),
		retainTooLarge: m.Counter("retain_message_too_large", "Messages that were not retained because a limit was reached. "+
			"Subscribers normally still receive these messages. "+
			"However, if a QoS 1 or 2 message from an MQTT 5 client exceeds max_retained_message_size, the broker refuses the "+
			"message and returns an error."),
		retainUnavailable: m.Counter("retain_unavailable", "Messages that were routed to subscribers but not retained, because the "+
			"node could not reach a majority of the cluster."),
		retried: m.Counter("router_deliveries_retried", "Number of times that this node tried again to store a message that came "+
			"from another node's disk buffer (spool)."),
		remoteFailed: m.Counter("router_remote_failed", "Messages that this node forwarded to another node, and that the other node did not accept."),
	}
	m.Gauge("router_subscriptions", "Subscriptions in the routing tables of this node.", func() int64 { return r.tables.countEntries() })
	m.Gauge("router_memory", "Approximate size of the routing tables, in bytes.", func() int64 { return r.tables.countEntries() * bytesPerEntry })
	m.Gauge("router_shared_copies", "Number of message copies that this node keeps after it has sent the messages to shared subscribers on other nodes. "+
		"The node keeps a copy only if the subscriber has a clean session. "+
		"The copy is deleted when the subscriber acknowledges the message.", r.copies.Count)
	m.Gauge("retain_messages", "Retained messages.", r.tables.countRetained)
	m.Gauge("retain_memory", "Bytes of retained messages.", r.tables.retainedBytes.Load)
}

// bytesPerEntry is the mean size of one subscription in a topic.Index, measured with 100,000
// filters.
const bytesPerEntry = 180

// IsReady reports whether the routing tables were loaded.
func (r *Router) IsReady() bool { return r.ready.Load() }

// Publish routes m. done is called exactly once, possibly before Publish returns, when every
// destination has stored m or has dropped it because of a configured limit.
func (r *Router) Publish(m *message.Message, o session.PublishOptions, done func(session.PublishResult)) {
	if !o.AllowNetsplit && !r.quorum.Load() {
		r.recordRefused(m, o)
		done(session.PublishResult{Err: session.ErrNotReady})
		return
	}
	if o.MustRetain && m.Retain && r.isTooLarge(m) {
		r.counters.retainTooLarge.Inc()
		r.recordRefused(m, o)
		done(session.PublishResult{Err: session.ErrRetainTooLarge})
		return
	}
	p := r.newPending()
	p.done = done
	queued, retained := r.applyDefaultExpiries(m)
	if m.Retain {
		r.storeRetained(retained, o.AllowNetsplit, p)
	}
	r.routeMessage(queued, &o, p)
	p.finishDestination(nil)
}

// recordRefused counts a message that is not routed as lost, unless its publisher sends it again.
func (r *Router) recordRefused(m *message.Message, o session.PublishOptions) {
	if m.QoS == 0 || o.MustRetain {
		r.recordLoss(loss.PublishFailed, message.SessionID{Mountpoint: m.Mountpoint, ClientID: m.Publisher}, m)
	}
}

func (r *Router) recordLoss(reason loss.Reason, client message.SessionID, m *message.Message) {
	client.Mountpoint = m.Mountpoint
	r.cfg.Losses.Add(loss.Loss{Reason: reason, Client: client, Topic: m.Topic, Message: m})
}

// routeMessage matches m once and sends it to all destinations.
func (r *Router) routeMessage(m *message.Message, o *session.PublishOptions, p *pending) {
	phase := r.routing.enter()
	defer r.routing.leave(phase)
	recent := r.matches.Get().(*recentMatches)
	defer r.matches.Put(recent)
	key := matchKey{purpose: forAll}
	if r.addresses.Load() {
		key.purpose = forAllAddressed
	}
	s, index := r.findDestinations(recent, m, key)
	r.deliverToSessions(s.hits, &recent.delivery, m, arrival{
		mayComeAgain: o.MayResume, isRepeated: o.Resumed, isOwned: s.isOwned(m, o.Waker), waker: o.Waker,
	}, p)
	r.forwardToNodes(s, m, index, o, p)
	r.dispatchToGroups(s, m, o, p)
}

// newDelivery returns a delivery of m to a session that has subscribed with these options.
func newDelivery(m *message.Message, sub *subOptions, ids []uint32) (d queue.Delivery) {
	setDelivery(&d, m, sub, ids)
	return d
}

// setDelivery is newDelivery in place.
func setDelivery(d *queue.Delivery, m *message.Message, sub *subOptions, ids []uint32) {
	d.Message, d.QoS, d.Retain, d.SubscriptionIDs = m, sub.qos, m.Retain && sub.retainAsPublished, ids
}

// arrival describes how a message has reached this node.
type arrival struct {
	// mayComeAgain: the same message may arrive more than once, because another node has forwarded it or it is a will.
	// isRepeated: its publisher has sent it again.
	mayComeAgain, isRepeated bool
	isOwned                  bool // see scratch.isOwned
	waker                    wake.Waker
	// matchedAt is the metadata index at which another node has matched the message, or 0.
	matchedAt uint64
}

// deliverToSessions delivers m to sessions of this node. d is empty memory for the deliveries.
func (r *Router) deliverToSessions(hits []hit, d *queue.Delivery, m *message.Message, a arrival, p *pending) {
	if len(hits) == 0 {
		return
	}
	r.counters.matchesLocal.Add(len(hits))
	p.addMatched(len(hits))
	d.Waker, d.MatchedAt = a.waker, a.matchedAt
	d.MayRepeat = a.isRepeated || a.mayComeAgain && !r.cfg.SeparateOverlapping // a queue would take separate copies for duplicates
	for i := range hits {
		h := &hits[i]
		s := h.sub.session()
		setDelivery(d, m, &h.sub, h.ids)
		d.Filter = h.copyName
		d.Clean, d.Owned = s == nil, s == nil && a.isOwned && !a.isRepeated
		done := p.onDeliveredFunc
		if s != nil {
			done = r.awaitDurable(s, m, a.isRepeated, p)
			if a.isRepeated && m.QoS == 2 && r.sendViaFormerOwners(h.id, *d, done) {
				continue
			}
		}
		r.cfg.Queues.DeliverAt(&h.place, h.id, d, done)
	}
	*d = queue.Delivery{}
}

// awaitDurable returns the callback for the answer of the queue of a durable session.
func (r *Router) awaitDurable(s *state.Session, m *message.Message, isRepeated bool, p *pending) func(error) {
	return func(err error) {
		switch {
		case errors.Is(err, queue.ErrNoSession):
			r.followSession(recipientOf(s), m, isRepeated, p)
		case p.mustStore && codeOf(err) == peer.CodeError && !errors.Is(err, queue.ErrClosed):
			r.retryLater(func() { r.followSession(recipientOf(s), m, isRepeated, p) })
		default:
			p.onDelivered(err)
		}
	}
}

// forwardToNodes sends one frame with m to every other node with a subscription that matched at index.
func (r *Router) forwardToNodes(s *scratch, m *message.Message, index uint64, o *session.PublishOptions, p *pending) {
	n := len(s.nodes)
	if n == 0 {
		return
	}
	r.counters.matchesRemote.Add(n)
	p.forwarded = true
	var reply peer.Reply = p
	if m.QoS == 0 {
		reply = &r.atMostOnce
		p.matched += n // without an answer
	} else {
		p.addMatched(n)
	}
	f := peer.Publish{
		Applied: index, Message: m, Addressed: s.input.key.purpose == forAllAddressed, Repeated: o.Resumed, Waker: o.Waker, Owned: s.isOwned(m, o.Waker),
	}
	for _, node := range s.nodes {
		f.Recipients = node.recipients
		r.cfg.Links.Forward(node.id, f, reply)
	}
}

package broker

import (
	"context"
	"path/filepath"
	"sync"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/admin/readiness"
	"github.com/mqadmin/mqadmin/internal/admin/trace"
	"github.com/mqadmin/mqadmin/internal/base/version"
	"github.com/mqadmin/mqadmin/internal/cluster"
	"github.com/mqadmin/mqadmin/internal/cluster/meta"
	"github.com/mqadmin/mqadmin/internal/cluster/quota"
	"github.com/mqadmin/mqadmin/internal/cluster/reach"
	"github.com/mqadmin/mqadmin/internal/cluster/router"
	"github.com/mqadmin/mqadmin/internal/engine/group"
	"github.com/mqadmin/mqadmin/internal/engine/queue"
	"github.com/mqadmin/mqadmin/internal/engine/session"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/observe/unmatched"
	"github.com/mqadmin/mqadmin/internal/plugin/worker"
)

// openEngine makes sessions, queues, routing and the cluster above the stores.
func (b *Broker) openEngine() (err error) {
	cfg := b.cfg
	b.unmatched = unmatched.New()
	b.router = router.New(router.Config{
		Self: b.id.node, Txns: b.txns, Cluster: &b.late, Queues: b.queues, Links: dataLinks{b.port, b.meta},
		Metadata: b.meta, Subscriptions: b.meta, Routes: b.meta, Retained: b.meta, NewID: func() message.ID { return b.nextIDs(1) },
		HasReceived: func(m message.ID, id message.SessionID, g group.Key) bool { return b.remnants.HasReceived(m, id, g) },
		Settings:    b.settings.routing.Load, SeparateOverlapping: cfg.Enum("overlapping_subscriptions") == "separate",
		Clock: b.clock, Losses: b.losses, Unmatched: b.unmatched, Tap: &b.tap, Metrics: b.metrics, Logger: b.log.With("part", "router"),
	})
	b.onClose(b.router.Close)
	if err := b.openDelivery(); err != nil {
		return err
	}
	b.openStandIns()
	b.nextIDs = (&messageIDs{node: b.id.node, incarnation: b.id.incarnation}).next
	b.presence = b.newAnnouncer()
	b.quotas = quota.New(b.id.node, b.meta, dataLinks{b.port, b.meta}, b.settings.quotaSettings(cfg), b.metrics)
	reg := &registrar{disk: b.disk, reach: b.reach}
	refusedFilters := new(recentRefusals)
	b.sessions = session.New(session.Config{
		Settings: b.settings.load, Queues: b.queues, Router: chooseSessionRouter(b.cfg, b.name, b.router),
		Registrar: reg, NextIDs: b.nextIDs, AcceptDelay: b.sys.AcceptDelay,
		OnPanic: func(value any, stack []byte) { b.log.Crash("session", value, stack) }, Notifier: b.notifier, Chain: b.chain,
		ConnackProperties: bridgeGreeter{b.meta}.greet,
		Budget:            b.budget, NeedsWorkers: b.groups.NeedsWorkers, Announcer: b.presence, Clock: b.clock,
		DiscardWill: func(id message.SessionID, w *queue.Will) { b.cluster.Wills.Discard(id, w) },
		Banned:      b.banned.findReason, Events: b.events, Losses: b.losses, Tap: &b.tap, Metrics: b.metrics, Logger: b.log.With("part", "session"),
		ExplainUnavailable: func() string { return b.health.explainUnavailable() },
		ExplainClosedGroup: b.router.ExplainClosedGroup, Quotas: b.quotas,
		FinishTimeout: b.finishTimeout(), AnnounceClosing: func(ctx context.Context) { b.cluster.Failover.AnnounceClosing(ctx) },
		IsNarrowed: offlineSource{b}.isNarrowed, OnFilterRefused: refusedFilters.add,
		MaxRetainedSize: meta.MaxRetainedSize,
		Verifier:        func() session.Verifier { return b.cluster.Verifier },
		CheckReservation: func(ctx context.Context, id message.SessionID, l message.Login) error {
			return b.cluster.CheckReservation(ctx, id, l)
		},
	})
	b.configureReach()
	b.bans = &cluster.Bans{Meta: b.meta, Events: b.events, Max: func() int { return b.live.Config().Int("max_bans") }}
	b.sinks = b.newSinks()
	b.workers = &worker.Host{OnTimeout: b.groups.CountTimeout} // openServices completes it
	b.groupMonitor = b.newGroupMonitor()
	b.tracer = trace.New(b.sessions, &b.tap)
	b.losses.Observe(b.tap.OnLoss)
	b.openListeners()
	b.cluster = cluster.New(cluster.Config{
		Self: b.id.node, Name: b.name, Address: b.address, Version: version.String(), Offset: b.sys.Offset,
		Meta: b.meta, Port: b.port, Sessions: b.sessions, Queues: b.queues, Records: b.store, Router: b.router,
		Txns: b.txns, Outboxes: b.outboxes, Groups: b.groups, Listeners: b.cordon, Replicas: b.replica,
		StandIns: b.standIns, StoreID: uint64(b.store.Lineage().Store),
		Settings: b.settings, Process: clusterProcess{log: b.log, id: b.id, runState: b.runState}, Copies: b.standIns, Stalls: &b.stalls,
		TransferBytes: b.budget.LinkBytes(), JoinTimeout: cfg.Duration("max_joining_time"), DownAfter: cfg.Duration("netsplit_grace"),
		Seeds: seeds(cfg), IsSeeking: b.id.seeking, Losses: b.losses, Events: b.events, Bans: b.bans,
		Releases: releaseFiles{fs: b.sys.Disk.FS(), dir: filepath.Join(cfg.String("data_dir"), metaDir)},
		Remnants: b.remnants, WasWiped: wasWiped(b.id, b.store, b.replica),
		Clock: b.clock, Metrics: b.metrics, Logger: b.log.With("part", "cluster"),
	})
	b.members, reg.cluster = b.cluster.Membership, b.cluster
	b.cordon.status = b.members.Status
	b.reserver = readiness.NewReserver(b.meta, b.members.Status, func() *pb.GetNodeStatusResponse { return b.node().Status() })
	b.connectDelivery()
	b.port.SetReceiver(b.router)
	b.followSettings()
	b.settingsSync = settingsSync{live: b.live, log: b.log, meta: b.meta, changed: make(chan struct{}, 1), turn: new(sync.Mutex)}
	b.metaEvents.router.Store(b.router)
	b.openUsers(refusedFilters)
	// The router sends a session's messages here once the cluster expects them.
	observers := []meta.Observer{
		witnessObserver{meta: b.meta, settings: b.settings}, b.banned, b.users, b.quotas, b.cluster, b.router, b.settingsSync, b.presence, sinkObserver{b.sinks},
	}
	b.metaEvents.attach(append(observers, b.sys.Observers...)...)
	return nil
}

// openServices creates the parts that work on top of the engine and the cluster. Each of them gets only parts that exist already.
func (b *Broker) openServices() error {
	b.secrets.listeners, b.secrets.sessions, b.secrets.port = b.listeners, b.sessions, b.port
	b.reloader = reloader{live: b.live, log: b.log, reread: b.reread, name: b.name, audit: b.audit, plugins: b.plugins, secrets: b.secrets}
	b.cookies = &cookieSource{live: b.live, sys: b.sys, reloader: b.reloader}
	b.local = &localDialer{cfg: b.cfg, log: b.log, name: b.name, meta: b.meta, sessions: b.sessions, cluster: b.cluster, cordon: b.cordon}
	b.workers.Dial, b.workers.CheckReady = b.local.dial, b.local.checkReady
	b.inline = &Inline{
		cfg: b.cfg, metrics: b.metrics, name: b.name, router: b.router, sessions: b.sessions, cluster: b.cluster, local: b.local, queues: b.queues,
		losses: b.losses, log: b.log.Logger,
	}
	b.diskGuard = &diskGuard{
		cfg: b.cfg, log: b.log, disk: b.disk, metrics: b.metrics, id: b.id, port: b.port, meta: b.meta, sessions: b.sessions, cluster: b.cluster,
		settings: b.settings,
	}
	b.verifier = &fileVerifier{cfg: b.cfg, log: b.log, metrics: b.metrics, name: b.name, store: b.store, meta: b.meta, holder: b.holder, runState: b.runState}
	level := levelWait{id: b.id, port: b.port, meta: b.meta}
	b.health = &nodeHealth{
		cfg: b.cfg, disk: b.disk, budget: b.budget, users: b.users, name: b.name, store: b.store, meta: b.meta, router: b.router, cluster: b.cluster,
		members: b.members, replica: b.replica, listeners: b.listeners, runState: b.runState, settings: b.settings, reach: b.reach, cordon: b.cordon,
		listenerSet: b.listenerSet, level: level,
	}
	onServing := func() error {
		if b.extension == nil {
			return nil
		}
		return b.extension.OnServing(b)
	}
	b.startup = &startup{
		cfg: b.cfg, log: b.log, waiting: b.waiting, id: b.id, name: b.name, meta: b.meta, router: b.router, cluster: b.cluster, members: b.members,
		replica: b.replica, listeners: b.listeners, started: b.started, runState: b.runState, plugins: b.plugins, listenerSet: b.listenerSet,
		health: b.health, onServing: onServing,
	}
	b.consoleLinks = consoleLinks{cfg: b.cfg, console: b.console, name: b.name, listeners: b.listeners}
	return nil
}

// registrar breaks the circle between sessions and cluster, which need each
// other: the cluster is there before the first connection.
type registrar struct {
	disk    *watchedDisk
	reach   *reach.Monitor
	cluster *cluster.Cluster
}

func (r *registrar) Register(ctx context.Context, req session.RegisterRequest) (session.Registration, error) {
	if r.disk.isAside.Load() {
		return session.Registration{}, errAside
	}
	if r.reach.GivesWay() && !req.ID.IsBridge() { // a bridge moves only when its node is down
		return session.Registration{}, errCutOff
	}
	return r.cluster.Register(ctx, req)
}

func (r *registrar) CheckQuorum(allowNetsplit bool) error {
	if r.disk.isAside.Load() {
		return errAside
	}
	return r.cluster.CheckQuorum(allowNetsplit)
}

func (r *registrar) Find(id message.SessionID) (present, imported bool) {
	return r.cluster.FindSession(id)
}

func (r *registrar) NoteUser(ctx context.Context, s session.Subject, u *message.User, narrowed bool) error {
	return r.cluster.NoteUser(ctx, s, u, narrowed)
}

func (r *registrar) OnConnectionEnded(ctx context.Context, e session.ConnectionEnd) {
	r.cluster.OnConnectionEnded(ctx, e)
}

package broker

import (
	"context"
	"net"
	"time"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/admin"
	"github.com/mqadmin/mqadmin/internal/admin/search"
	"github.com/mqadmin/mqadmin/internal/broker/adapter"
	"github.com/mqadmin/mqadmin/internal/config"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/plugin/webhooks"
)

const adminRole = pb.Role_ROLE_ADMIN

// adminConfig gives the admin API the parts that it asks, some through adapters.
// identify is for servers that other nodes call.
func (b *Broker) adminConfig(identify func(context.Context) (admin.Identity, bool)) admin.Config {
	finder := b.finder()
	removed := removedBridges{live: b.live, id: b.id, meta: b.meta, queues: b.queues, bridgeSessions: b.bridgeSessions, plugins: b.plugins}
	settings := adapter.Settings{Live: b.live, Meta: b.meta, Log: b.log.Logger, ApplyShared: b.settingsSync.applySettings}
	processes := peerProcesses{sys: b.sys, port: b.port, meta: b.meta}
	messages := adminMessages{cfg: b.cfg, name: b.name, queues: b.queues, sessions: b.sessions, local: b.local}
	restart := &restartCheck{cfg: b.cfg, live: b.live, reread: b.reread, sys: b.sys, id: b.id, name: b.name, port: b.port, meta: b.meta, started: b.started}
	doctorRun := checkup{signOn: b.signOn, adminServers: b.adminServers, consoleLinks: b.consoleLinks}
	limits := limitReport{
		quotas: b.quotas, meta: b.meta, router: b.router, sessions: b.sessions, listeners: b.listeners, diskMonitor: b.diskMonitor, settings: b.settings,
	}
	provisioner := b.users.newService()
	return admin.Config{
		Name: b.name, IsWitness: b.cfg.IsWitness(), Node: b.node(), Peers: b.peers(), PeerProcesses: processes,
		Cluster: b.members.Directory, Joiner: b.members.Joiner, Leaver: b.members.Leaver, Recovery: b.members.Recovery, Owners: b.cluster,
		Sessions: finder, LocalSessions: b.sessions, Queues: b.queues, QueueMarks: b.queues, Routes: finder,
		QueueImports: b.router, Finalizer: b.members.Finalizer,
		Retained: adapter.Retained{Meta: b.meta, Router: b.router, NextID: func() message.ID { return b.nextIDs(1) }},
		Activity: adapter.Activity{Name: b.name, Metrics: b.metrics, Sessions: b.sessions, Queues: b.queues, CPUTime: cpuTime},
		Losses:   b.losses, Events: b.events, Bans: b.bans, History: b.history, Metrics: b.metrics, Traces: b.tracer, Unmatched: b.unmatched,
		Groups: b.groups, Delayed: b.groups.Delayed(), GroupMonitor: b.groupMonitor, Declarations: b.declarations(),
		Sinks: b.sinks, Workers: b.workers, ListTakenOver: b.standIns.ListTakenOver,
		Clock: b.clock, Settings: settings, Backups: b.backups, Budget: b.budget, ListFullLimits: limits.listFull,
		ListTroubles: b.sessions.Troubles, CheckPayloadSize: b.sessions.CheckPayloadSize, ResolveTopic: b.sessions.ResolveTopic, HandOver: b.cluster.HandOver,
		Users: provisioner, Manifests: provisioner, Access: b.users, MaxUploadBytes: int(b.cfg.Bytes("admin.max_upload_size")),
		Jobs: &admin.Jobs{
			Sessions: b.cluster, Cordon: b.cordon, Remover: b.members.Leaver, Replacer: b.members.Replacer,
			Config: b.reloader, Messages: messages, CheckCluster: doctorRun.checkCluster, Held: b.cluster,
			Verify: b.verifier.verifyNode, Cookie: b.newRotator(), CheckRestart: restart.run, Reserver: b.reserver,
			BeginFinish: b.sessions.BeginFinish,
		},
		Listeners: adapter.Listeners{
			Manager: b.listeners, Configure: b.listenerSet.configure, OnChange: b.files.refresh, ClusterPorts: describeClusterPorts(b.cfg, b.clusterPorts),
			Log: b.log.Logger,
		},
		Plugins:      adapter.Plugins{All: b.plugins.listStates, Turn: b.plugins.switchPlugin},
		Webhooks:     adapter.Webhooks{Find: func() *webhooks.Plugin { return findRunning[*webhooks.Plugin](b.plugins) }},
		Scripts:      adaptScripts(b.plugins),
		Bridges:      adapter.Bridges{Name: b.name, Find: b.plugins.bridgeSet, ListRemoved: removed.list},
		Logs:         adapter.Logs{Log: b.log, Settings: settings},
		Certificates: adapter.Certificates{Secrets: b.secrets.list, ReloadFiles: b.secrets.reload},
		Console:      b.consoleLinks,
		Diagnosis:    adapter.Diagnosis{Started: b.started, OpenFiles: b.sys.OpenFiles, Settings: b.live, Meta: b.meta, Log: b.log},
		Identify:     identify, Logger: b.log.With("part", "audit"), Registry: b.metrics,
		PeerTimeout:   func() time.Duration { return b.live.Config().Duration("cluster_ready_rpc_timeout") },
		LeaderTimeout: b.cfg.Duration("metadata.leader_timeout"),
		MaxTopicDepth: func() int { return b.settings.load().TopicMaxDepth },
		Keys:          b.keys, SignOn: b.signOn, Audit: b.auditLog(), AuditReads: b.cfg.Flag("log.audit.reads"),
		MaxCalls:         b.cfg.Int("admin.max_concurrent_calls"),
		MaxStreams:       b.cfg.Int("admin.max_streams"),
		MaxRegexpSize:    b.cfg.Int("admin.max_regexp_size"),
		MaxViewerBytes:   int(b.cfg.Bytes("admin.max_viewer_bytes")),
		MaxViewerMessage: int(b.cfg.Bytes("admin.max_viewer_message_size")),
		MaxListEntries:   b.cfg.Int("admin.max_list_entries"),
		MaxConnections:   b.limits.boundAdmin(b.cfg.Int("admin.max_connections")),
		MetricsNamespace: b.cfg.String("prometheus_namespace"),
	}
}

func (b *Broker) finder() *search.Finder {
	return &search.Finder{Self: b.id.node, Meta: b.meta, Sessions: b.sessions, Router: b.router, Store: b.store}
}

func (b *Broker) peers() adapter.Peers {
	return adapter.Peers{Self: b.id.node, Meta: b.meta, Port: b.port}
}

func (b *Broker) node() adapter.Node {
	return adapter.Node{
		Readiness: b.health.readiness(), Name: b.name, Started: b.started, Metrics: b.metrics, Queues: b.queues, Sessions: b.sessions,
		Meta: b.meta, Router: b.router, Autonomy: b.health.describeAutonomy, SpooledBytes: b.outboxes.Size,
		End: b.runState.requestStop, NameAwaitedHolder: func() string { return b.cluster.Failover.NameAwaitedHolder() },

		Budget: b.budget, SizeWitness: b.settings.sizeWitness, Clock: b.clock, ListWaits: b.listWaits,
	}
}

// describeClusterPorts returns the cluster ports of the settings, with their addresses.
func describeClusterPorts(cfg *config.Config, bound []net.Listener) (out []adapter.ClusterPort) {
	for _, l := range cfg.Listeners() {
		if l.Cluster() {
			l.MaxConnections = limit(l.MaxConnections)
			out = append(out, adapter.ClusterPort{Listener: l, Bound: bound[len(out)].Addr().String()})
		}
	}
	return out
}

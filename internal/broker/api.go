package broker

import (
	"context"
	"errors"
	"fmt"
	"net"
	"time"

	"google.golang.org/grpc"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/admin"
	"github.com/mqadmin/mqadmin/internal/admin/search"
	"github.com/mqadmin/mqadmin/internal/cluster/meta"
	"github.com/mqadmin/mqadmin/internal/cluster/meta/state"
	"github.com/mqadmin/mqadmin/internal/cluster/peer"
	"github.com/mqadmin/mqadmin/internal/cluster/router"
	"github.com/mqadmin/mqadmin/internal/config"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/plugin/webhooks"
)

const adminRole = pb.Role_ROLE_ADMIN

// adminConfig gives the admin API its parts. identify is nil unless other nodes call the server.
func (b *Broker) adminConfig(identify func(context.Context) (admin.Identity, bool)) admin.Config {
	finder := b.finder()
	removed := removedBridges{live: b.live, id: b.id, meta: b.meta, queues: b.queues, bridgeSessions: b.bridgeSessions, plugins: b.plugins}
	node := b.node()
	processes := peerProcesses{sys: b.sys, port: b.port, meta: b.meta}
	messages := adminMessages{cfg: b.cfg, name: b.name, queues: b.queues, sessions: b.sessions, local: b.local}
	restart := &restartCheck{cfg: b.cfg, live: b.live, reread: b.reread, sys: b.sys, id: b.id, name: b.name, port: b.port, meta: b.meta, started: b.started}
	doctorRun := checkup{signOn: b.signOn, adminServers: b.adminServers, consoleLinks: b.consoleLinks}
	limits := limitReport{
		quotas: b.quotas, meta: b.meta, router: b.router, sessions: b.sessions, listeners: b.listeners, diskMonitor: b.diskMonitor, settings: b.settings,
	}
	return admin.Config{
		Name: b.name, IsWitness: b.cfg.IsWitness(), Node: node, Started: b.started, OpenFiles: b.sys.OpenFiles, Log: b.log, Budget: b.budget,
		Clock: b.clock, Cordon: b.cordon, Stop: b.runState.requestStop, CheckRestart: restart.run, Verify: b.verifier.verifyNode,

		Peers: b.peers(), PeerProcesses: processes, Meta: b.meta, Cluster: b.members.Directory, Joiner: b.members.Joiner, Leaver: b.members.Leaver,
		Recovery: b.members.Recovery, Remover: b.members.Leaver, Replacer: b.members.Replacer, Finalizer: b.members.Finalizer, Reserver: b.reserver,
		Cookie: b.newRotator(), Backups: b.backups, Held: b.cluster, ListTakenOver: b.standIns.ListTakenOver,

		Sessions: finder, Queues: b.queues, Routes: finder, Owners: b.cluster, LocalSessions: b.sessions, Closer: b.cluster, QueueMarks: b.queues,
		Retained: retainedMessages{meta: b.meta, router: b.router, nextIDs: b.nextIDs}, Messages: messages, QueueImports: b.router,
		HandOver: b.cluster.HandOver, BeginFinish: b.sessions.BeginFinish, CheckPayloadSize: b.sessions.CheckPayloadSize,
		ResolveTopic: b.sessions.ResolveTopic, ListTroubles: b.sessions.Troubles,

		Groups: b.groups, Delayed: b.groups.Delayed(), Declarations: b.declarations(), GroupMonitor: b.groupMonitor, Sinks: b.sinks, Workers: b.workers,

		Settings: b.live, ConfigFile: b.reloader, ApplySharedSettings: b.settingsSync.applySettings, Plugins: b.plugins, Scripts: newScripts(b.plugins),
		Listeners: admin.ListenerService{
			Manager: b.listeners, Configure: b.listenerSet.configure, OnChange: b.files.refresh, ClusterPorts: describeClusterPorts(b.cfg, b.clusterPorts),
			Log: b.log.Logger,
		},
		Certificates: admin.TLSService{Secrets: b.secrets.list, ReloadFiles: b.secrets.reload},
		Bridges:      admin.BridgeService{Name: b.name, IsWitness: b.cfg.IsWitness(), Find: b.plugins.bridgeSet, ListRemoved: removed.list},
		FindWebhooks: func() *webhooks.Plugin { return findRunning[*webhooks.Plugin](b.plugins) },

		Provision: b.users.newService(), Access: b.users, Bans: b.bans,

		Metrics: b.metrics, History: b.history, MetricsNamespace: b.cfg.String("prometheus_namespace"), Events: b.events, Losses: b.losses,
		Unmatched: b.unmatched, Traces: b.tracer, MeasureActivity: node.measureActivity, ListFullLimits: limits.listFull,
		CheckCluster: doctorRun.checkCluster,

		Keys: b.keys, Console: b.consoleLinks, SignOn: b.signOn, Audit: b.auditLog(), AuditReads: b.cfg.Flag("log.audit.reads"),
		Identify: identify, Logger: b.log.With("part", "audit"), Registry: b.metrics,

		PeerTimeout:      func() time.Duration { return b.live.Config().Duration("cluster_ready_rpc_timeout") },
		LeaderTimeout:    b.cfg.Duration("metadata.leader_timeout"),
		MaxTopicDepth:    func() int { return b.settings.load().TopicMaxDepth },
		MaxUploadBytes:   int(b.cfg.Bytes("admin.max_upload_size")),
		MaxCalls:         b.cfg.Int("admin.max_concurrent_calls"),
		MaxStreams:       b.cfg.Int("admin.max_streams"),
		MaxRegexpSize:    b.cfg.Int("admin.max_regexp_size"),
		MaxViewerBytes:   int(b.cfg.Bytes("admin.max_viewer_bytes")),
		MaxViewerMessage: int(b.cfg.Bytes("admin.max_viewer_message_size")),
		MaxListEntries:   b.cfg.Int("admin.max_list_entries"),
		MaxConnections:   b.limits.boundAdmin(b.cfg.Int("admin.max_connections")),
	}
}

func (b *Broker) finder() *search.Finder {
	return &search.Finder{Self: b.id.node, Meta: b.meta, Sessions: b.sessions, Router: b.router, Store: b.store}
}

// describeClusterPorts returns the cluster ports of the settings, with their addresses.
func describeClusterPorts(cfg *config.Config, bound []net.Listener) (out []admin.ClusterPort) {
	for _, l := range cfg.Listeners() {
		if l.Cluster() {
			l.MaxConnections = limit(l.MaxConnections)
			out = append(out, admin.ClusterPort{Listener: l, Bound: bound[len(out)].Addr().String()})
		}
	}
	return out
}

// clusterPeers implements admin.Peers.
type clusterPeers struct {
	self message.NodeID
	meta *meta.Store
	port *peer.Port
}

func (b *Broker) peers() clusterPeers {
	return clusterPeers{self: b.id.node, meta: b.meta, port: b.port}
}

// Names implements admin.Peers.
func (p clusterPeers) Names() []string { return p.nameOthers(p.meta.Members()) }

// DataNames implements admin.Peers.
func (p clusterPeers) DataNames() []string { return p.nameOthers(p.meta.DataNodes()) }

func (p clusterPeers) nameOthers(members []*state.Member) []string {
	var out []string
	for _, m := range members {
		if m.ID != p.self {
			out = append(out, m.Name)
		}
	}
	return out
}

// Conn implements admin.Peers.
func (p clusterPeers) Conn(ctx context.Context, name string) (grpc.ClientConnInterface, error) {
	for _, m := range p.meta.Members() {
		if m.Name == name {
			if !p.port.IsUp(m.ID) {
				return nil, errors.New("no link to the node")
			}
			return p.port.Conn(ctx, m.ID)
		}
	}
	return nil, fmt.Errorf("%s is not a member", name)
}

// retainedMessages implements admin.Retained.
type retainedMessages struct {
	meta    *meta.Store
	router  *router.Router
	nextIDs func(n int) message.ID
}

// Each implements admin.Retained.
func (r retainedMessages) Each(ctx context.Context, mountpoint, topic string, fn func(m *message.Packed, storedAt int64) bool) error {
	lead := r.meta.StampLead()
	r.meta.View().RetainedFrom(mountpoint, topic, func(m *state.Retained) bool {
		return ctx.Err() == nil && fn(&m.Message, state.MillisOf(m.Stamp.Time)-lead)
	})
	return ctx.Err()
}

// Delete implements admin.Retained.
func (r retainedMessages) Delete(ctx context.Context, mountpoint, topic string) error {
	_, err := r.meta.DeleteRetained(ctx, mountpoint, topic, meta.Options{})
	return err
}

// DeleteExpired implements admin.Retained.
func (r retainedMessages) DeleteExpired(ctx context.Context, mountpoint, topic string, at time.Time) (bool, error) {
	return r.meta.DeleteExpiredRetained(ctx, mountpoint, topic, at)
}

// Import implements admin.Retained.
func (r retainedMessages) Import(ctx context.Context, m *message.Message, try bool) (message.Import, error) {
	m.ID = r.nextIDs(1)
	return r.router.ImportRetained(ctx, m, try)
}

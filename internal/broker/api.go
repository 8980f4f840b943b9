package broker

import (
	"context"
	"errors"
	"fmt"
	"net"
	"strings"
	"time"

	"google.golang.org/grpc"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/admin"
	"github.com/mqadmin/mqadmin/internal/admin/console/consoleurl"
	"github.com/mqadmin/mqadmin/internal/admin/doctor"
	"github.com/mqadmin/mqadmin/internal/admin/finding"
	"github.com/mqadmin/mqadmin/internal/admin/remedy"
	"github.com/mqadmin/mqadmin/internal/admin/search"
	"github.com/mqadmin/mqadmin/internal/admin/sso"
	"github.com/mqadmin/mqadmin/internal/base/platform"
	"github.com/mqadmin/mqadmin/internal/cluster/meta"
	"github.com/mqadmin/mqadmin/internal/cluster/meta/state"
	"github.com/mqadmin/mqadmin/internal/cluster/peer"
	"github.com/mqadmin/mqadmin/internal/cluster/quota"
	"github.com/mqadmin/mqadmin/internal/cluster/router"
	"github.com/mqadmin/mqadmin/internal/config"
	"github.com/mqadmin/mqadmin/internal/engine/diskshare"
	"github.com/mqadmin/mqadmin/internal/engine/listener"
	"github.com/mqadmin/mqadmin/internal/engine/session"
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

// portProbeTimeout is how long IsPortClosed waits for the answer of a host.
const portProbeTimeout = 2 * time.Second

// peerProcesses implements admin.PeerProcesses.
type peerProcesses struct {
	sys  *System
	port *peer.Port
	meta *meta.Store
}

func (p peerProcesses) findMember(name string) state.Member {
	for _, m := range p.meta.Members() {
		if m.Name == name {
			return *m
		}
	}
	return state.Member{}
}

// Incarnation implements admin.PeerProcesses.
func (p peerProcesses) Incarnation(name string) uint32 { return p.findMember(name).Incarnation }

// IsPortClosed implements admin.PeerProcesses.
func (p peerProcesses) IsPortClosed(ctx context.Context, name string) bool {
	address, ok := p.port.Address(p.findMember(name).ID)
	if !ok {
		return false
	}
	ctx, cancel := context.WithTimeout(ctx, portProbeTimeout)
	defer cancel()
	conn, err := p.sys.Dial(ctx, "tcp", address)
	if err == nil {
		_ = conn.Close()
	}
	return errors.Is(err, platform.ErrRefused)
}

// signOnCheckTimeout lets doctor report a provider that hangs within the default timeout of mqadmin.
const signOnCheckTimeout = 3 * time.Second

// checkup runs the doctor on this node.
type checkup struct {
	signOn       *sso.Provider
	adminServers *adminServers
	consoleLinks consoleLinks
}

// checkCluster runs the doctor as a caller of its own, because the call may have come from another node, whose calls are never forwarded.
func (c checkup) checkCluster(ctx context.Context) (*pb.CheckClusterResponse, error) {
	return doctor.Check(ctx, c.adminServers.http.Connect(admin.Identity{Name: admin.Doctor, Role: pb.Role_ROLE_OPERATOR}, nil), c.checkSignOn)
}

// checkSignOn returns the problems of single sign-on on this node, for doctor.
func (c checkup) checkSignOn(ctx context.Context) (problems []*pb.Problem) {
	if c.signOn == nil {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, signOnCheckTimeout)
	defer cancel()
	redirectURL := c.consoleLinks.findURL()
	if redirectURL != "" {
		redirectURL += consoleurl.CallbackPath
	}
	for _, f := range c.signOn.Diagnose(ctx, redirectURL) {
		problems = append(problems, &pb.Problem{Kind: string(finding.SignOn), Check: "sign-on", Manual: remedy.SignOn, Text: f.Text, Help: f.Help})
	}
	return problems
}

// limitReport finds the limits that are nearly reached, for doctor.
type limitReport struct {
	quotas      *quota.Keeper
	meta        *meta.Store
	router      *router.Router
	sessions    *session.Manager
	listeners   *listener.Manager
	diskMonitor *diskshare.Monitor
	settings    *liveSettings
}

// listFull returns the limits of which less than a tenth is left, and the quotas that have recently applied.
func (r limitReport) listFull() []*pb.FullLimit {
	list := r.quotas.ListExceeded()
	check := func(kind pb.FullLimit_Kind, setting string, used, limit int64, findLargest func() quota.Consumer) {
		if limit <= 0 || used < limit-limit/10 {
			return
		}
		c := findLargest()
		list = append(list, &pb.FullLimit{
			Kind: kind, Name: setting, Used: used, Limit: limit, Consumer: strings.ToValidUTF8(c.Name, "?"), Mountpoint: c.Mountpoint, Consumed: c.Amount,
		})
	}
	v, routing := r.meta.View(), r.settings.routing.Load()
	bytes, memory := r.router.MeasureRetained()
	check(pb.FullLimit_KIND_RETAINED, "max_retained_bytes", bytes, routing.MaxRetainedBytes, func() quota.Consumer {
		return quota.FindLargestPrefix(v, (*message.Packed).Size)
	})
	check(pb.FullLimit_KIND_RETAINED, "max_retained_memory", memory, routing.MaxRetainedMemory, func() quota.Consumer {
		return quota.FindLargestPrefix(v, (*message.Packed).EstimateMemory)
	})
	check(pb.FullLimit_KIND_SESSIONS, "max_session_memory", v.SessionMemory(), r.quotas.Settings().SessionMemory, func() quota.Consumer {
		return quota.FindLargestUser(quota.MeasureSessions(v))
	})
	for _, l := range r.listeners.List() {
		key := l.Config.Key
		if !key.Type.MQTT() {
			continue
		}
		setting := fmt.Sprintf("listener.%s.%s.max_connections", key.Type, key.Name)
		check(pb.FullLimit_KIND_LISTENER, setting, l.Active, int64(l.Config.MaxConnections), func() quota.Consumer {
			return quota.FindLargestUser(r.sessions.CountByUser(string(key.Type), key.Name))
		})
	}
	return append(list, r.listLargeBacklogs()...)
}

// listLargeBacklogs returns the largest backlog, if the disks will soon have no room for it.
func (r limitReport) listLargeBacklogs() []*pb.FullLimit {
	s := r.diskMonitor.Status()
	if s.Largest.Bytes == 0 {
		return nil
	}
	kind := pb.FullLimit_KIND_SESSION_BACKLOG
	if s.Largest.Kind == diskshare.Group {
		kind = pb.FullLimit_KIND_GROUP_BACKLOG
	}
	return []*pb.FullLimit{{
		Kind: kind, Name: config.ReservedSpace, Used: s.Used, Limit: s.Total(),
		Consumer: strings.ToValidUTF8(s.Largest.Name, "?"), Mountpoint: s.Largest.Mountpoint, Consumed: s.Largest.Bytes,
	}}
}

package broker

import (
	"math"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/mqadmin/mqadmin/internal/admin/web"
	"github.com/mqadmin/mqadmin/internal/base/textfile"
	"github.com/mqadmin/mqadmin/internal/config"
	"github.com/mqadmin/mqadmin/internal/engine/listener"
	"github.com/mqadmin/mqadmin/internal/engine/queue"
	"github.com/mqadmin/mqadmin/internal/engine/session"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
)

// settingsBox holds the settings that new connections copy.
type settingsBox struct {
	p atomic.Pointer[session.Settings]

	mu         sync.Mutex // guards the fields below, from which p is derived
	configured *session.Settings
	hasWitness bool
}

func (s *settingsBox) load() *session.Settings   { return s.p.Load() }
func (s *settingsBox) store(v *session.Settings) { s.update(func() { s.configured = v }) }

// setWitness records whether the cluster has a witness, which overrides the netsplit settings.
func (s *settingsBox) setWitness(has bool) { s.update(func() { s.hasWitness = has }) }

func (s *settingsBox) update(change func()) {
	s.mu.Lock()
	defer s.mu.Unlock()
	change()
	if s.hasWitness {
		s.p.Store(s.configured.RequireMajority())
	} else {
		s.p.Store(s.configured)
	}
}

// sessionSettings returns the settings that a session copies at CONNECT.
func sessionSettings(c *config.Config) *session.Settings {
	return &session.Settings{
		AllowAnonymous:      c.Flag("allow_anonymous"),
		ConnectTimeout:      c.Duration("mqtt_connect_timeout"),
		MaxClientIDSize:     c.Int("max_client_id_size"),
		MaxMessageSize:      int(c.Bytes("max_message_size")),
		MaxConnectSize:      int(c.Bytes("max_connect_size")),
		MaxMessageRate:      c.Int("max_message_rate"),
		MaxUserMessageRate:  c.Int("max_message_rate_per_user"),
		MaxConnectRate:      c.Int("max_connect_rate"),
		ConnectPause:        c.Duration("max_connect_rate_pause"),
		MaxSubscriptions:    c.Int("max_subscriptions_per_client"),
		MaxJobErrorSize:     c.Int("max_job_error_size"),
		ReceiveMaxClient:    c.Int("receive_max_client"),
		ReceiveMaxBroker:    c.Int("receive_max_broker"),
		TopicAliasMaxClient: c.Int("topic_alias_max_client"),
		TopicAliasMaxBroker: c.Int("topic_alias_max_broker"),
		Options: queue.Options{
			MaxInflight:       c.Int("max_inflight_messages"),
			LimitSource:       findInflightSource(c),
			MaxInflightBytes:  c.Bytes("max_inflight_bytes"),
			MaxOnline:         c.QueueLimit("max_online_messages"),
			MaxOffline:        c.QueueLimit("max_offline_messages"),
			MaxOnlineBytes:    c.Bytes("max_online_bytes"),
			MaxOfflineBytes:   c.Bytes("max_offline_bytes"),
			LIFO:              c.Enum("queue_type") == "lifo",
			UpgradeQoS:        c.Flag("upgrade_outgoing_qos"),
			OverrideMaxOnline: c.Flag("override_max_online_messages"),
			RetryInterval:     c.Duration("retry_interval"),

			HasAutoOnline:       c.IsAuto("max_online_messages"),
			HasAutoOffline:      c.IsAuto("max_offline_messages"),
			HasAutoOnlineBytes:  !c.IsSet("max_online_bytes"),
			HasLiveOfflineCount: true,
			HasLiveOfflineBytes: true,
		},
		MaxConcurrentConnects:    c.Int("max_concurrent_connects"),
		MaxConnectWait:           c.Duration("max_connect_wait"),
		DeliverMode:              deliverMode(c),
		PersistentExpiry:         expirySeconds(c.Duration("persistent_client_expiration")),
		MaxSessionExpiry:         expirySeconds(readLifetime(c, "max_session_expiry")),
		MaxLastWillDelay:         willDelay(c.Duration("max_last_will_delay")),
		TopicMaxDepth:            c.Int("topic_max_depth"),
		ReauthorizeOnResume:      c.Flag("reauthorize_on_resume"),
		AllowWideSubscriptions:   c.Flag("allow_wide_subscriptions"),
		ReserveSessions:          c.Flag(config.ReserveSessions),
		MaxSuspension:            c.Duration("max_subscription_suspension"),
		SuppressWillOnTakeover:   c.Flag("suppress_lwt_on_session_takeover"),
		DisconnectUnauthorizedV3: c.Flag("disconnect_on_unauthorized_publish_v3"),
		AllowRegister:            c.Flag("allow_register_during_netsplit"),
		AllowPublish:             c.Flag("allow_publish_during_netsplit"),
		AllowSubscribe:           c.Flag("allow_subscribe_during_netsplit"),
		AllowUnsubscribe:         c.Flag("allow_unsubscribe_during_netsplit"),
		OverflowWait:             c.Duration("overflow_wait"),
		DelayedPublish:           c.Flag("delayed_publish"),
		OriginTopics:             session.NewFilterSet(textfile.SplitList(c.String("origin_properties"))),
		MaxPublishDelay:          c.Duration("max_publish_delay"),
		MaxPendingAcks:           c.Int("max_incoming_inflight"),
		ServerKeepAlive:          uint16(c.Int("max_keepalive")),
		MinUploadRate:            c.Int("min_upload_rate"),
		ResponseInformation:      c.String("response_information"),
		AuthMethods:              c.List("authentication_methods"),
		AuthMaxRounds:            c.Int("authentication_max_rounds"),
		LogConnections:           c.Flag("log.clients.connections"),
		LogClientsLimit:          c.Int("log.clients.limit"),
		KeepAliveAsWarning:       c.Flag("logging.keepalive_as_warning"),
	}
}

// deliverMode is how the connections of one client id share their session.
func deliverMode(c *config.Config) queue.DeliverMode {
	switch {
	case !c.Flag("allow_multiple_sessions"):
		return queue.Exclusive
	case c.Enum("queue_deliver_mode") == "balance":
		return queue.Balance
	}
	return queue.Fanout
}

// expirySeconds turns a period into a session expiry interval.
func expirySeconds(d time.Duration) uint32 {
	if d == config.Never || d.Seconds() >= message.NeverExpires {
		return message.NeverExpires
	}
	return uint32(d.Seconds())
}

// willDelay keeps "client" as negative: the client's wish stands.
func willDelay(d time.Duration) time.Duration {
	if d == config.Never {
		return -1
	}
	return d
}

// limit turns infinity into 0, which packages below read as no limit.
func limit(n int) int { return int(unlimited(int64(n))) }

// listenerConfig translates one listener of the settings.
func listenerConfig(cfg *config.Config, l config.Listener) listener.Config {
	c := listener.Config{
		Key:     listener.Key{Type: listener.Type(l.Type), Name: l.Name},
		Network: l.Network, Address: l.Address, Mountpoint: l.Mountpoint, MaxConnections: limit(l.MaxConnections),
		MaxRefusals: cfg.Int("listener.max_connection_refusals"), SendBuffer: l.BufferSizes.Send, ReceiveBuffer: l.BufferSizes.Receive,
		ProxyProtocol: l.ProxyProtocol, ProxyCN: l.ProxyProtocol && l.ProxyProtocolUseCN, RequireProxyCN: l.ProxyProtocol && l.ProxyProtocolRequireCN,
		AllowedProtocols: l.AllowedProtocolVersions, AllowAnonymousOverride: l.AllowAnonymousOverride,
		AuthPlugins: l.AuthPlugins, AuthzPlugins: l.AuthzPlugins,
		MaxConnectionLifetime: l.MaxConnectionLifetime, ForwardConnectionOpts: l.ForwardConnectionOpts,
		MaxFrame: unlimited(cfg.Bytes("max_ws_frame_size")), MaxRequestLine: l.MaxRequestLineLength, MaxHeaderValue: l.MaxHeaderValueLength,
		Modules: l.HTTPModules, WebSocketPaths: l.WebSocketPaths,
	}
	if f := l.Forwarded; f != nil {
		c.Forwarded = &listener.Forwarded{Trusted: f.Trusted, UseCN: f.UseCN, CNHeader: f.CNHeader}
	}
	if t := l.TLS; t != nil {
		c.HandshakeTimeout = t.HandshakeTimeout
		c.TLS = &listener.TLS{
			CertFile: t.CertFile, KeyFile: t.KeyFile, CAFile: t.CAFile, CRLFile: t.CRLFile, KeyPassword: t.KeyPassword,
			RequireCertificate: t.RequireCertificate, UseIdentityAsUsername: t.UseIdentityAsUsername,
			RequestCertificate: slices.Contains(l.HTTPModules, web.ModuleConsole) && t.CAFile != "",
			Depth:              t.Depth, Versions: t.Versions(), Ciphers: t.Ciphers, Curves: t.Curves,
		}
	}
	return c
}

// pendingBytes converts infinity to the value of the message store for no limit.
func pendingBytes(n int64) int64 {
	if n == config.Infinity {
		return -1
	}
	return n
}

// minFreeBytes converts 0 to the value of the message store for no limit.
func minFreeBytes(n int64) int64 {
	if n == 0 {
		return -1
	}
	return n
}

// unlimited turns infinity into 0.
func unlimited(n int64) int64 {
	if n == config.Infinity {
		return 0
	}
	return n
}

// spoolLimit returns cluster_spool_max_bytes; "auto" is a quarter of the free space on the disk.
func spoolLimit(c *config.Config, fs vfs.FS) int64 {
	if n := c.Bytes("cluster_spool_max_bytes"); n > 0 {
		return n
	}
	du, err := fs.GetDiskUsage(c.String("message_store.directory"))
	if err != nil { // the file system does not provide it
		return math.MaxInt64
	}
	return int64(du.AvailBytes / 4)
}

// storeCache turns leveldb.maximum_memory.percent into the size of the message
// store's cache: that share of an eighth of the machine's memory. LevelDB's
// percentage was of all memory; here the operating system's page cache does
// most of the work.
func storeCache(c *config.Config, memoryLimit int64) int64 {
	const smallest = 8 << 20
	if c.IsSet("leveldb.maximum_memory") {
		return max(c.Bytes("leveldb.maximum_memory"), smallest)
	}
	return max(min(memoryLimit, chooseBudget(c, memoryLimit)/autoBudgetPercent*100)/8/100*int64(c.Int("leveldb.maximum_memory.percent")), smallest)
}

package broker

import (
	"context"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/mqadmin/mqadmin/internal/base/budget"
	"github.com/mqadmin/mqadmin/internal/base/latch"
	"github.com/mqadmin/mqadmin/internal/base/textfile"
	"github.com/mqadmin/mqadmin/internal/cluster/account"
	"github.com/mqadmin/mqadmin/internal/cluster/meta"
	"github.com/mqadmin/mqadmin/internal/cluster/meta/state"
	"github.com/mqadmin/mqadmin/internal/cluster/quota"
	"github.com/mqadmin/mqadmin/internal/cluster/reach"
	"github.com/mqadmin/mqadmin/internal/cluster/replica"
	"github.com/mqadmin/mqadmin/internal/cluster/router"
	"github.com/mqadmin/mqadmin/internal/config"
	"github.com/mqadmin/mqadmin/internal/engine/diskshare"
	"github.com/mqadmin/mqadmin/internal/engine/group"
	"github.com/mqadmin/mqadmin/internal/engine/group/dispatch"
	"github.com/mqadmin/mqadmin/internal/engine/queue"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/mqtt/topic"
	"github.com/mqadmin/mqadmin/internal/observe/exporter"
	"github.com/mqadmin/mqadmin/internal/observe/logging"
)

// liveSettings has the current settings in the form in which each part wants them. It implements cluster.Settings, and the
// interfaces named LiveSettings in queue, outbox, group and handover.
type liveSettings struct {
	cfg            *config.Config
	live           *config.Live
	budget         *budget.Budget
	bridgeSessions *bridgeSessions
	reach          *reach.Monitor

	// The fields below are read for each message, so they are derived once for each change.
	settingsBox
	routing    atomic.Pointer[router.Settings]
	onlineOnly topicFilters
}

// derive updates the settings that are read for each message.
func (s *liveSettings) derive(c *config.Config) {
	s.settingsBox.store(sessionSettings(c))
	s.onlineOnly.store(c.String("online_only_topics"))
	s.routing.Store(s.routerSettings(c))
}

func (s *liveSettings) QueueOptions() queue.Options    { return s.load().Options }
func (s *liveSettings) GroupSettings() group.Settings  { return s.routing.Load().Groups }
func (s *liveSettings) RefusesWhenFull() bool          { return s.routing.Load().QueuesRefuse }
func (s *liveSettings) IsOnlineOnly(topic string) bool { return s.onlineOnly.match(topic) }

func (s *liveSettings) ConfiguredOptions(id message.SessionID, o queue.Options) queue.Options {
	return s.bridgeSessions.adjustOptions(id, o)
}

func (s *liveSettings) DropsWhenSpoolIsFull() bool {
	return s.live.Config().Enum("cluster_spool_full") == "drop"
}

func (s *liveSettings) EnqueueTimeout() time.Duration {
	return s.live.Config().Duration("remote_enqueue_timeout")
}

// RegistersAlone implements cluster.Settings.
func (s *liveSettings) RegistersAlone() bool { return s.load().AllowRegister }

// ReassignAfter implements cluster.Settings.
func (s *liveSettings) ReassignAfter() time.Duration {
	return s.live.Config().Duration("message_store.reassign_after")
}

// HasChosenReassignAfter implements cluster.Settings.
func (s *liveSettings) HasChosenReassignAfter() bool {
	return s.live.Config().IsSet("message_store.reassign_after")
}

// routerSettings are those that apply to each message.
func (s *liveSettings) routerSettings(c *config.Config) *router.Settings {
	return &router.Settings{
		Policy: dispatch.Policy(c.Enum("shared_subscription_policy")), UpgradeQoS: c.Flag("upgrade_outgoing_qos"),
		MaxRetainedMessage: int(unlimited(c.Bytes("max_retained_message_size"))), MaxRetainedBytes: unlimited(c.Bytes("max_retained_bytes")),
		MessageExpiry: readLifetime(c, "default_message_expiry"), RetainedExpiry: readLifetime(c, "default_retained_expiry"),
		MaxRetainedMemory: readShare(c, "max_retained_memory", s.budget.RetainedBytes()),
		QueuesRefuse:      c.Enum("queue_overflow") == "refuse",
		Groups: group.Settings{
			Refuses: c.Enum("shared_subscription_overflow") == "refuse", LookAhead: c.Int("shared_subscription_look_ahead"),
			HasAutoDeadLetters: !c.IsSet("max_dead_letters"), UndeclaredDeadExpiry: c.Duration("undeclared_dead_letter_expiry"),
			AllowsBatches:  hasRaisedInflightLimit(c),
			MaxDeadLetters: c.Int("max_dead_letters"), MaxDeadLetterBytes: c.Bytes("max_dead_letter_bytes"),
			MaxDelayed: c.Int("max_delayed_messages"), MaxDelayedBytes: c.Bytes("max_delayed_bytes"), CatchUpRate: c.Int("delayed_catch_up_rate"),
		},
	}
}

func (s *liveSettings) quotaSettings(c *config.Config) *quota.Settings {
	out := &quota.Settings{SessionMemory: readShare(c, "max_session_memory", s.budget.SessionBytes())}
	out.Defaults[account.Connections] = account.Quota(c.Int("user_quota.max_connections"))
	out.Defaults[account.Sessions] = account.Quota(c.Int("user_quota.max_sessions"))
	out.Defaults[account.MessageRate] = account.Quota(c.Int("user_quota.max_message_rate"))
	return out
}

func (s *liveSettings) replicaSettings() replica.Settings {
	cfg, session := s.live.Config(), s.load()
	out := replica.Settings{
		Refuses: cfg.Enum("message_store.without_copy") == "refuse", ServesAlone: session.AllowRegister || session.AllowPublish,
		Timeout: cfg.Duration("message_store.copy_timeout"), ReplaceAfter: cfg.Duration("message_store.new_copy_after"),
		Rate: cfg.Bytes("message_store.copy_rate"), MaxLogBytes: cfg.Bytes("message_store.max_copy_log"),
	}
	if s.reach.Service() == reach.CutOff { // the clients that were sent away need a copy that every node can reach
		out.ReplaceAfter = min(out.ReplaceAfter, s.cfg.Duration("netsplit_disconnect_after"))
	}
	switch copies := cfg.Enum("message_store.copies"); {
	case copies == "1" || s.cfg.Enum("message_store.sync") != "always": // after a power failure the store would be older than its copy
		out.Copies = 1
	case copies == "2":
		out.Copies = 2
	}
	return out
}

func (s *liveSettings) reassignsOnReconnect() bool {
	return s.live.Config().Flag("message_store.reassign_on_reconnect")
}

// servesAlone reports whether the netsplit settings permit everything: then nothing
// need wait for a majority that there cannot be.
func (s *liveSettings) servesAlone() bool {
	c := s.load()
	return c.AllowRegister && c.AllowPublish && c.AllowSubscribe && c.AllowUnsubscribe
}

func (s *liveSettings) chooseReserve(diskSize int64) int64 {
	c := s.live.Config()
	if c.IsAuto(config.ReservedSpace) {
		return diskshare.AutoReserve(diskSize)
	}
	return min(c.Bytes(config.ReservedSpace), diskSize)
}

func (s *liveSettings) readStoredQuota() int64 {
	return s.live.Config().Bytes("user_quota.max_stored_bytes")
}

// systreeSettings are those in force.
func (s *liveSettings) systreeSettings() exporter.SysTreeSettings {
	c := s.live.Config()
	return exporter.SysTreeSettings{
		Enabled: c.Flag("systree_enabled") && c.Duration("systree_interval") > 0 && !c.IsWitness(), Interval: c.Duration("systree_interval"),
		Mountpoint: c.String("systree_mountpoint"),
		QoS:        byte(c.Int("systree_qos")), Retain: c.Flag("systree_retain"),
	}
}

// graphiteSettings are those in force.
func (s *liveSettings) graphiteSettings() exporter.GraphiteSettings {
	c := s.live.Config()
	return exporter.GraphiteSettings{
		Enabled: c.Flag("graphite_enabled"), Host: c.String("graphite_host"), Port: c.Int("graphite_port"),
		Interval: c.Duration("graphite_interval"), ConnectTimeout: c.Duration("graphite_connect_timeout"),
		ReconnectTimeout: c.Duration("graphite_reconnect_timeout"), APIKey: c.Secret("graphite_api_key"), Prefix: c.String("graphite_prefix"),
		IncludeLabels: c.Flag("graphite_include_labels"),
	}
}

// sizeWitness returns the budget that a witness needs for the metadata that this node would accept. It is at most this node's own.
func (s *liveSettings) sizeWitness() int64 {
	c, own := s.live.Config(), s.budget.Bytes()
	sessions, retained := readShare(c, "max_session_memory", s.budget.SessionBytes()), readShare(c, "max_retained_memory", s.budget.RetainedBytes())
	if min(sessions, retained) == 0 || max(sessions, retained) >= own { // 0 is no limit
		return own
	}
	return min(budget.SizeFor(sessions+retained), own)
}

// followSettings passes changed settings to the running parts of the broker. Parts that read b.live
// at each use are not listed here.
func (b *Broker) followSettings() {
	b.live.Check = b.plugins.checkChange
	b.live.Follow(func(before, after *config.Config) {
		b.settings.derive(after)
		b.quotas.SetSettings(b.settings.quotaSettings(after))
		b.plugins.reconfigure(before, after)
		setLogLevel(b.log, after)
		b.cluster.Failover.OnSettingsChanged()
	})
}

// topicFilters is a setting with topic filters that is asked for single messages.
type topicFilters struct {
	p atomic.Pointer[[]string]
}

// store replaces the filters by those of a comma-separated list.
func (f *topicFilters) store(list string) {
	filters := textfile.SplitList(list)
	f.p.Store(&filters)
}

// match reports whether a filter matches the topic.
func (f *topicFilters) match(name string) bool {
	return slices.ContainsFunc(*f.p.Load(), func(filter string) bool { return topic.Match(filter, name) })
}

// hasRaisedInflightLimit ignores a setting with the default value, because the files of VerneMQ and of the packages contain it.
func hasRaisedInflightLimit(c *config.Config) bool {
	limit := c.Int("max_inflight_messages")
	return limit == 0 || limit > config.DefaultMaxInflight
}

// findInflightSource ignores a setting with the default value too.
func findInflightSource(c *config.Config) queue.LimitSource {
	if c.Int("max_inflight_messages") == config.DefaultMaxInflight {
		return queue.LimitDefault
	}
	return queue.LimitSetting
}

// setLogLevel is log.console.level and log.syslog.level, bounded by log.level.
func setLogLevel(log *logging.Logger, c *config.Config) {
	o, err := c.Logging()
	if err != nil || log.Level == nil { // levels were checked as words of the table
		return
	}
	log.Level.Set(o.Level)
	_ = log.SetLevel("syslog", o.Syslog.Level) // there may be none
}

// settingsSync applies the cluster-wide settings from the metadata to this node. They include those that were set while
// the node was down, or before it joined.
type settingsSync struct {
	live    *config.Live
	log     *logging.Logger
	meta    *meta.Store
	changed chan struct{} // capacity 1
	turn    *sync.Mutex   // keeps an older view from being applied after a newer one
}

// Apply implements meta.Observer. Changing a setting may take longer than an
// observer may, so run does that.
func (e settingsSync) Apply(_ uint64, events []state.Event) {
	for _, ev := range events {
		if _, ok := ev.(state.SettingsChanged); ok {
			latch.Signal(e.changed)
		}
	}
}

// Reset implements meta.Observer.
func (e settingsSync) Reset(uint64, *state.View) { latch.Signal(e.changed) }

// Quorum implements meta.Observer.
func (e settingsSync) Quorum(bool) {}

func (e settingsSync) run(ctx context.Context) {
	for {
		select {
		case <-ctx.Done():
			return
		case <-e.changed:
			e.applySettings()
		}
	}
}

// applySettings makes the cluster-wide settings take effect on this node.
func (e settingsSync) applySettings() {
	e.turn.Lock()
	defer e.turn.Unlock()
	if err := e.live.Share(e.meta.View().Settings()); err != nil {
		e.log.Error("cannot apply a cluster-wide setting on this node", "error", err)
	}
}

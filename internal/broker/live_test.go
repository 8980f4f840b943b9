package broker

import (
	"context"
	"fmt"
	"maps"
	"net"
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"google.golang.org/genproto/googleapis/rpc/errdetails"
	"google.golang.org/grpc"
	"google.golang.org/grpc/status"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/admin"
	"github.com/mqadmin/mqadmin/internal/base/outbound"
	"github.com/mqadmin/mqadmin/internal/config"
	"github.com/mqadmin/mqadmin/internal/observe/logging"
	"github.com/mqadmin/mqadmin/internal/plugin/authfile"
	"github.com/mqadmin/mqadmin/internal/plugin/lua"
	"github.com/mqadmin/mqadmin/internal/plugin/webhooks"
	"github.com/mqadmin/mqadmin/internal/test/kit/certtest"
)

// liveCase has another value of a setting, and the value that its user has.
type liveCase struct {
	value string
	seen  func(b *Broker) any
}

// atConnect reads a field of the current session.Settings, whether connections copy it or not.
func atConnect(value, field string) liveCase {
	return liveCase{value, func(b *Broker) any {
		return reflect.ValueOf(b.settings.load()).Elem().FieldByName(field).Interface()
	}}
}

// exported reads a field of settings that their user reads again and again.
func exported[S any](value, field string, settings func(*Broker) S) liveCase {
	return liveCase{value, func(b *Broker) any { return reflect.ValueOf(settings(b)).FieldByName(field).Interface() }}
}

// derived is exported for the settings that liveSettings derives.
func derived[S any](value, field string, settings func(*liveSettings) S) liveCase {
	return exported(value, field, func(b *Broker) S { return settings(b.settings) })
}

// checkLimits reads the bounds of password checks.
func checkLimits(b *Broker) any { return hooksOf[*authfile.Passwd](b).Limits() }

func webhookSettings(b *Broker) webhooks.Config { return hooksOf[*webhooks.Plugin](b).Config() }

func scriptSettings(b *Broker) lua.Config { return findRunning[*lua.Engine](b.plugins).Config() }

// hooksOf returns the hooks of that type.
func hooksOf[T any](b *Broker) (hooks T) {
	for _, p := range b.plugins.all() {
		if h, ok := p.Hooks().(T); ok {
			hooks = h
		}
	}
	return hooks
}

func webhookTLS(b *Broker) outbound.TLS { return webhookSettings(b).TLS }

// concrete gives the free names of a key those of the bridges in the test.
func concrete(key string) string {
	name := "plain"
	if strings.Contains(key, ".ssl.") {
		name = "safe"
	}
	return strings.NewReplacer("$name", name, "$topic_id", "1").Replace(key)
}

// bridgeLiveCases has one for each option of a bridge, by its key.
func bridgeLiveCases() map[string]liveCase {
	seen := func(b *Broker) any {
		var out []string
		for _, s := range b.plugins.bridgeSet().List() {
			out = append(out, fmt.Sprint(
				s.Config.Name, s.Config.Network, s.Config.Address, s.Config.Mountpoint, s.Config.ClientID, s.Config.CleanStart, s.Config.KeepAlive,
				s.Config.Username, s.Config.Password.Reveal(), s.Config.Version, s.Config.Private, s.Config.Retry, s.Config.MaxWaiting, s.Config.Rules,
			))
			out = append(out, fmt.Sprint(s.Config.MaxInflight, s.Config.MaxRate, s.Config.AnswerTimeout, s.Config.MaxAttempts))
			if s.Config.TLS != nil {
				out = append(out, fmt.Sprintf("%+v", *s.Config.TLS))
			}
		}
		return out
	}
	options := map[string]string{
		"": "127.0.0.1:2", ".cleansession": "on", ".client_id": "me", ".inet_version": "inet6", ".keepalive_interval": "7",
		".max_outgoing_buffered_messages": "9", ".mountpoint": "mp", ".mqtt_version": "4", ".password": "secret", ".restart_timeout": "7",
		".topic.$topic_id": "a in", ".try_private": "off", ".username": "user",
		".max_inflight_messages": "7", ".max_message_rate": "7", ".answer_timeout": "7", ".max_attempts": "7",
	}
	safe := map[string]string{
		".cafile": "/ca", ".capath": "/cas", ".certfile": "/cert", ".keyfile": "/key", ".depth": "7", ".insecure": "on", ".sni": "host", ".tls_version": "tlsv1.3",
		".alpn": "mqtt",
	}
	out := map[string]liveCase{}
	for option, value := range options {
		out["vmq_bridge.tcp.$name"+option], out["vmq_bridge.ssl.$name"+option] = liveCase{value, seen}, liveCase{value, seen}
	}
	for option, value := range safe {
		out["vmq_bridge.ssl.$name"+option] = liveCase{value, seen}
	}
	return out
}

// liveCases has one for every setting that is said to take effect at run time.
func liveCases(dir string) map[string]liveCase {
	return map[string]liveCase{
		"message_store.copies":                  derived("1", "Copies", (*liveSettings).replicaSettings),
		"message_store.without_copy":            derived("refuse", "Refuses", (*liveSettings).replicaSettings),
		"message_store.copy_timeout":            derived("1m", "Timeout", (*liveSettings).replicaSettings),
		"message_store.new_copy_after":          derived("1h", "ReplaceAfter", (*liveSettings).replicaSettings),
		"message_store.copy_rate":               derived("1MB", "Rate", (*liveSettings).replicaSettings),
		"message_store.max_copy_log":            derived("64MB", "MaxLogBytes", (*liveSettings).replicaSettings),
		"message_store.reassign_after":          {"1h", func(b *Broker) any { return b.settings.ReassignAfter() }},
		"message_store.reassign_on_reconnect":   {"off", func(b *Broker) any { return b.settings.reassignsOnReconnect() }},
		"default_message_expiry":                {"1h", func(b *Broker) any { return b.settings.routing.Load().MessageExpiry }},
		"default_retained_expiry":               {"1h", func(b *Broker) any { return b.settings.routing.Load().RetainedExpiry }},
		"presence_events":                       {"on", func(b *Broker) any { followPresence(b.live, b.presence); return b.presence.IsEnabled() }},
		"systree_enabled":                       derived("off", "Enabled", (*liveSettings).systreeSettings),
		"systree_interval":                      derived("1m", "Interval", (*liveSettings).systreeSettings),
		"systree_mountpoint":                    derived("mp", "Mountpoint", (*liveSettings).systreeSettings),
		"systree_qos":                           derived("1", "QoS", (*liveSettings).systreeSettings),
		"systree_retain":                        derived("on", "Retain", (*liveSettings).systreeSettings),
		"graphite_enabled":                      derived("on", "Enabled", (*liveSettings).graphiteSettings),
		"graphite_host":                         derived("192.0.2.1", "Host", (*liveSettings).graphiteSettings),
		"graphite_port":                         derived("2004", "Port", (*liveSettings).graphiteSettings),
		"graphite_interval":                     derived("1m", "Interval", (*liveSettings).graphiteSettings),
		"graphite_connect_timeout":              derived("1m", "ConnectTimeout", (*liveSettings).graphiteSettings),
		"graphite_reconnect_timeout":            derived("1m", "ReconnectTimeout", (*liveSettings).graphiteSettings),
		"graphite_prefix":                       derived("site", "Prefix", (*liveSettings).graphiteSettings),
		"graphite_api_key":                      derived("secret", "APIKey", (*liveSettings).graphiteSettings),
		"graphite_include_labels":               derived("on", "IncludeLabels", (*liveSettings).graphiteSettings),
		"allow_anonymous":                       atConnect("off", "AllowAnonymous"),
		"allow_publish_during_netsplit":         atConnect("on", "AllowPublish"),
		"allow_register_during_netsplit":        atConnect("on", "AllowRegister"),
		"allow_subscribe_during_netsplit":       atConnect("on", "AllowSubscribe"),
		"allow_unsubscribe_during_netsplit":     atConnect("on", "AllowUnsubscribe"),
		"authentication_max_rounds":             atConnect("3", "AuthMaxRounds"),
		"authentication_methods":                atConnect("SCRAM-SHA-256", "AuthMethods"),
		"disconnect_on_unauthorized_publish_v3": atConnect("off", "DisconnectUnauthorizedV3"),
		"max_client_id_size":                    atConnect("23", "MaxClientIDSize"),
		"max_connect_size":                      atConnect("1KB", "MaxConnectSize"),
		"max_inflight_messages":                 atConnect("7", "MaxInflight"),
		"max_inflight_bytes":                    atConnect("7MB", "MaxInflightBytes"),
		"max_keepalive":                         atConnect("30", "ServerKeepAlive"),
		"max_last_will_delay":                   atConnect("1h", "MaxLastWillDelay"),
		"max_job_error_size":                    atConnect("9", "MaxJobErrorSize"),
		"max_message_rate":                      atConnect("9", "MaxMessageRate"),
		"max_message_rate_per_user":             atConnect("9", "MaxUserMessageRate"),
		"max_concurrent_connects":               atConnect("7", "MaxConcurrentConnects"),
		"max_connect_wait":                      atConnect("7s", "MaxConnectWait"),
		"max_connect_rate":                      atConnect("9", "MaxConnectRate"),
		"max_connect_rate_pause":                atConnect("9s", "ConnectPause"),
		"max_declared_groups":                   {"9", func(b *Broker) any { return b.live.Config().Int("max_declared_groups") }},
		"max_dead_letters":                      {"9", func(b *Broker) any { return b.settings.routing.Load().Groups.MaxDeadLetters }},
		"max_dead_letter_bytes":                 {"9MB", func(b *Broker) any { return b.settings.routing.Load().Groups.MaxDeadLetterBytes }},
		"undeclared_dead_letter_expiry":         {"9m", func(b *Broker) any { return b.settings.routing.Load().Groups.UndeclaredDeadExpiry }},
		"shared_subscription_look_ahead":        {"9", func(b *Broker) any { return b.settings.routing.Load().Groups.LookAhead }},
		"shared_subscription_overflow":          {"refuse", func(b *Broker) any { return b.settings.routing.Load().Groups.Refuses }},
		"queue_overflow":                        {"refuse", func(b *Broker) any { return b.settings.routing.Load().QueuesRefuse }},
		"delayed_publish":                       {"on", func(b *Broker) any { return b.settings.load().DelayedPublish }},
		"origin_properties":                     {"a, plant/+", func(b *Broker) any { return b.settings.load().OriginTopics.Matches("plant/7") }},
		"max_publish_delay":                     {"9s", func(b *Broker) any { return b.settings.load().MaxPublishDelay }},
		"max_delayed_messages":                  {"9", func(b *Broker) any { return b.settings.routing.Load().Groups.MaxDelayed }},
		"max_delayed_bytes":                     {"9MB", func(b *Broker) any { return b.settings.routing.Load().Groups.MaxDelayedBytes }},
		"delayed_catch_up_rate":                 {"9", func(b *Broker) any { return b.settings.routing.Load().Groups.CatchUpRate }},
		"overflow_wait":                         {"9s", func(b *Broker) any { return b.settings.load().OverflowWait }},
		"max_monitored_groups":                  {"9", func(b *Broker) any { return b.live.Config().Int("max_monitored_groups") }},
		"client_id_pattern":                     {"%u", func(b *Broker) any { return b.live.Config().String("client_id_pattern") }},
		"max_bans":                              {"9", func(b *Broker) any { return b.live.Config().Int("max_bans") }},
		"vmq_users.allow_stale":                 {"on", func(b *Broker) any { return b.live.Config().Flag("vmq_users.allow_stale") }},
		"admin.max_change_size":                 {"9KB", func(b *Broker) any { return b.live.Config().Bytes("admin.max_change_size") }},
		"vmq_users.max_users":                   {"9", func(b *Broker) any { return b.live.Config().Int("vmq_users.max_users") }},
		"vmq_users.max_rules":                   {"9", func(b *Broker) any { return b.live.Config().Int("vmq_users.max_rules") }},
		"max_message_size":                      atConnect("1KB", "MaxMessageSize"),
		"max_offline_messages":                  atConnect("8", "MaxOffline"),
		"max_online_messages":                   atConnect("8", "MaxOnline"),
		"max_subscriptions_per_client":          atConnect("5", "MaxSubscriptions"),
		"mqtt_connect_timeout":                  atConnect("1s", "ConnectTimeout"),
		"max_online_bytes":                      atConnect("9MB", "MaxOnlineBytes"),
		"max_offline_bytes":                     atConnect("8MB", "MaxOfflineBytes"),
		"online_only_topics":                    {"a, telemetry/+", func(b *Broker) any { return b.settings.onlineOnly.match("telemetry/oven") }},
		"override_max_online_messages":          atConnect("off", "OverrideMaxOnline"),
		"persistent_client_expiration":          atConnect("1h", "PersistentExpiry"),
		"queue_type":                            atConnect("lifo", "LIFO"),
		"receive_max_broker":                    atConnect("10", "ReceiveMaxBroker"),
		"receive_max_client":                    atConnect("10", "ReceiveMaxClient"),
		"response_information":                  atConnect("answers/%c", "ResponseInformation"),
		"retry_interval":                        atConnect("3s", "RetryInterval"),
		"suppress_lwt_on_session_takeover":      atConnect("on", "SuppressWillOnTakeover"),
		"reauthorize_on_resume":                 atConnect("off", "ReauthorizeOnResume"),
		"allow_wide_subscriptions":              atConnect("on", "AllowWideSubscriptions"),
		"reserve_sessions":                      atConnect("off", "ReserveSessions"),
		"max_subscription_suspension":           atConnect("90s", "MaxSuspension"),
		"topic_alias_max_broker":                atConnect("4", "TopicAliasMaxBroker"),
		"topic_alias_max_client":                atConnect("4", "TopicAliasMaxClient"),
		"upgrade_outgoing_qos":                  atConnect("on", "UpgradeQoS"),
		"log.clients.connections":               atConnect("off", "LogConnections"),
		"log.clients.limit":                     atConnect("9", "LogClientsLimit"),
		"logging.keepalive_as_warning":          atConnect("off", "KeepAliveAsWarning"),

		"shared_subscription_policy":          {"random", func(b *Broker) any { return b.settings.routing.Load().Policy }},
		"max_retained_message_size":           {"5", func(b *Broker) any { return b.settings.routing.Load().MaxRetainedMessage }},
		"max_retained_memory":                 {"infinity", func(b *Broker) any { return b.settings.routing.Load().MaxRetainedMemory }},
		"max_session_memory":                  {"1MB", func(b *Broker) any { return b.quotas.Settings().SessionMemory }},
		"max_session_expiry":                  atConnect("1h", "MaxSessionExpiry"),
		"user_quota.max_connections":          {"7", func(b *Broker) any { return b.quotas.Settings().Defaults }},
		"user_quota.max_stored_bytes":         {"7", func(b *Broker) any { return b.settings.readStoredQuota() }},
		"message_store.reserved_space":        {"7", func(b *Broker) any { return b.settings.chooseReserve(1 << 30) }},
		"user_quota.max_sessions":             {"7", func(b *Broker) any { return b.quotas.Settings().Defaults }},
		"user_quota.max_message_rate":         {"7", func(b *Broker) any { return b.quotas.Settings().Defaults }},
		"max_retained_bytes":                  {"infinity", func(b *Broker) any { return b.settings.routing.Load().MaxRetainedBytes }},
		"cluster_spool_full":                  {"drop", func(b *Broker) any { return b.settings.DropsWhenSpoolIsFull() }},
		"remote_enqueue_timeout":              {"7s", func(b *Broker) any { return b.settings.EnqueueTimeout() }},
		"cluster_ready_rpc_timeout":           {"1s", func(b *Broker) any { return b.adminConfig(nil).PeerTimeout() }},
		"vmq_passwd.password_file":            {filepath.Join(dir, "other"), func(b *Broker) any { return hooksOf[*authfile.Passwd](b).File() }},
		"vmq_acl.acl_file":                    {filepath.Join(dir, "other"), func(b *Broker) any { return hooksOf[*authfile.ACL](b).File() }},
		"vmq_passwd.password_reload_interval": {"77s", func(b *Broker) any { return hooksOf[*authfile.Passwd](b).Interval() }},
		"vmq_passwd.max_checks_per_address":   {"7", checkLimits},
		"vmq_passwd.max_checks_per_user":      {"7", checkLimits},
		"vmq_acl.acl_reload_interval":         {"77s", func(b *Broker) any { return hooksOf[*authfile.ACL](b).Interval() }},
		"log.syslog.level": {"error", func(b *Broker) any {
			for _, h := range b.log.Handlers() {
				if h.Name == "syslog" {
					return h.Level()
				}
			}
			return nil
		}},
		"vmq_diversity.nr_lua_states":         exported("7", "States", scriptSettings),
		"vmq_diversity.keep_state":            exported("on", "KeepState", scriptSettings),
		"vmq_diversity.call_timeout":          exported("7s", "Timeout", scriptSettings),
		"vmq_diversity.max_waiting_calls":     exported("7", "Waiting", scriptSettings),
		"vmq_diversity.max_state_memory":      exported("7MB", "Memory", scriptSettings),
		"vmq_bcrypt.default_log_rounds":       exported("7", "BcryptCost", scriptSettings),
		"vmq_webhooks.pool_max_connections":   exported("7", "MaxConnections", webhookSettings),
		"vmq_webhooks.pool_timeout":           exported("7s", "IdleTimeout", webhookSettings),
		"vmq_webhooks.max_response_size":      exported("7KB", "MaxResponseSize", webhookSettings),
		"vmq_webhooks.max_failures":           exported("7", "MaxFailures", webhookSettings),
		"vmq_webhooks.retry_interval":         exported("7s", "RetryInterval", webhookSettings),
		"vmq_webhooks.outage_timeout":         exported("7s", "OutageTimeout", webhookSettings),
		"vmq_webhooks.cache_size":             exported("7", "CacheSize", webhookSettings),
		"vmq_webhooks.max_notifications":      exported("7", "MaxNotifications", webhookSettings),
		"vmq_webhooks.max_notification_bytes": exported("7KB", "MaxNotificationBytes", webhookSettings),
		"vmq_webhooks.cafile":                 exported(filepath.Join(dir, "pair.pem"), "CAFile", webhookTLS),
		"vmq_webhooks.certfile":               exported(filepath.Join(dir, "pair.pem"), "CertFile", webhookTLS),
		"vmq_webhooks.keyfile":                exported(filepath.Join(dir, "pair.pem"), "KeyFile", webhookTLS),
		"vmq_webhooks.tls_version":            exported("tlsv1.3", "MinVersion", webhookTLS),
		"vmq_webhooks.verify_peer":            exported("off", "Insecure", webhookTLS),
		"vmq_webhooks.depth":                  exported("7", "MaxIntermediates", webhookTLS),
		"log.console.level":                   {"error", func(b *Broker) any { return b.log.Level.Level() }},
	}
}

// TestRuntimeSettingsAreSeenByTheirUsers checks all run-time settings of the table: each takes
// effect by set and by a file that is read again, and is removed by reset.
func TestRuntimeSettingsAreSeenByTheirUsers(t *testing.T) {
	if testing.Short() {
		t.Skip("slow; not with -short")
	}
	dir := t.TempDir()
	lines := []string{
		"log.syslog = on", "plugins.vmq_passwd = on", "plugins.vmq_acl = on", "plugins.vmq_webhooks = on", "plugins.vmq_diversity = on",
		"vmq_passwd.password_file = " + filepath.Join(dir, "passwd"), "vmq_acl.acl_file = " + filepath.Join(dir, "acl"),
		"plugins.vmq_bridge = on", "vmq_bridge.tcp.plain = 127.0.0.1:1", "vmq_bridge.ssl.safe = 127.0.0.1:1",
		"plugins.vmq_jwt = on", "vmq_jwt.secret_file = " + filepath.Join(dir, "secret"), "vmq_jwt.secret_encoding = base64",
	}
	writeFile(t, filepath.Join(dir, "other"), "")
	cert, key := certtest.SelfSigned("broker").Files(t)
	writeFile(t, filepath.Join(dir, "pair.pem"), readFile(t, cert)+readFile(t, key))
	writeFile(t, filepath.Join(dir, "secret"), "c2VjcmV0")
	lines = append(lines, loginLines(dir)...)
	extra := ""
	b := testBrokerWith(t, logging.Options{
		Console: "file", ConsoleFile: logging.File{Path: filepath.Join(dir, "console.log")},
		Syslog: logging.Syslog{Dial: func(ctx context.Context) (net.Conn, error) { <-ctx.Done(); return nil, ctx.Err() }},
	},
		func() []string { return append(slices.Clone(lines), extra) }, dir)
	defer b.close()
	all := liveCases(dir)
	maps.Copy(all, bridgeLiveCases())
	maps.Copy(all, tokenLiveCases(t, dir))
	maps.Copy(all, loginLiveCases(dir))
	api := pb.NewSettingServiceClient(connectAsAdmin(t, b))
	for _, key := range config.Keys() {
		s, _ := config.Lookup(key)
		if !s.Runtime || s.Status != config.Works {
			continue
		}
		p, ok := all[key]
		if !ok {
			t.Errorf("%s is said to take effect at run time; nothing here proves it", key)
			continue
		}
		delete(all, key)
		key = concrete(key)
		before := p.seen(b)
		if _, err := api.SetSettings(t.Context(), &pb.SetSettingsRequest{Changes: []*pb.SettingChange{{Key: key, Value: p.value}}}); err != nil {
			t.Errorf("%s: %v", key, err)
			continue
		}
		set := p.seen(b)
		if cmp.Equal(before, set) {
			t.Errorf("%s: its user has not seen that it was set: %v", key, set)
		}
		if _, err := api.ResetSettings(t.Context(), &pb.ResetSettingsRequest{Key: key, Local: true}); err != nil || !cmp.Equal(before, p.seen(b)) {
			t.Errorf("%s: after the reset its user sees %v, before %v: %v", key, p.seen(b), before, err)
		}
		extra = key + " = " + p.value
		b.reloader.rereadFile()
		if !cmp.Equal(set, p.seen(b)) {
			t.Errorf("%s: its user has not seen the file that was read again: %v", key, p.seen(b))
		}
		extra = ""
		b.reloader.rereadFile()
	}
	for key := range all {
		t.Errorf("%s is proved to take effect at run time; the table says otherwise", key)
	}
}

// A file that a plugin cannot use is refused with the reason; before, the rules of the
// former one would have stayed in force while set reported success.
func TestSetRefusesBrokenFiles(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		dir := t.TempDir()
		good, bad := filepath.Join(dir, "good"), filepath.Join(dir, "bad")
		writeFile(t, good, "topic a")
		writeFile(t, bad, "topic a\nnonsense")
		b := testBroker(t, dir, "plugins.vmq_acl = on", "vmq_acl.acl_file = "+good)
		defer b.close()
		for path, want := range map[string]string{
			bad:                        bad + ":2: expected a line that starts with topic, user or pattern",
			filepath.Join(dir, "none"): "no such file",
		} {
			for _, try := range []bool{true, false} {
				req := &pb.SetSettingsRequest{Changes: []*pb.SettingChange{{Key: "vmq_acl.acl_file", Value: path}}, ValidateOnly: try}
				_, err := pb.NewSettingServiceClient(connectAsAdmin(t, b)).SetSettings(t.Context(), req)
				if err == nil || !strings.Contains(err.Error(), want) || b.live.Config().String("vmq_acl.acl_file") != good {
					t.Errorf("%s: %v", path, err)
				}
			}
		}
	})
}

func TestSetIsAllOrNothing(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		b := testBroker(t, t.TempDir(), "max_client_id_size = 50")
		defer b.close()
		api := pb.NewSettingServiceClient(connectAsAdmin(t, b))
		for _, tc := range []struct {
			changes []*pb.SettingChange
			reason  pb.ErrorReason
			text    string
		}{
			{
				[]*pb.SettingChange{{Key: "max_client_id_size", Value: "60"}, {Key: "max_message_rate", Value: "x"}},
				pb.ErrorReason_ERROR_REASON_INVALID_ARGUMENT, "max_message_rate: expected an integer",
			},
			{
				[]*pb.SettingChange{{Key: "max_client_id_size", Value: "60"}, {Key: "nodename", Value: "a@b"}},
				pb.ErrorReason_ERROR_REASON_SETTING_NEEDS_RESTART, "restart",
			},
			{
				[]*pb.SettingChange{{Key: "max_client_id_size", Value: "60"}, {Key: "max_client_id_sise", Value: "1"}},
				pb.ErrorReason_ERROR_REASON_SETTING_UNKNOWN, "did you mean max_client_id_size",
			},
		} {
			_, err := api.SetSettings(t.Context(), &pb.SetSettingsRequest{Changes: tc.changes})
			if readReason(err) != tc.reason || !strings.Contains(err.Error(), tc.text) {
				t.Errorf("%v", err)
			}
		}
		validation := &pb.SetSettingsRequest{Changes: []*pb.SettingChange{{Key: "max_client_id_size", Value: "60"}}, ValidateOnly: true}
		resp, err := api.SetSettings(t.Context(), validation)
		if err != nil {
			t.Fatal(err)
		}
		if got := resp.GetNodes()[0].GetChanges(); got[0].Value != "60" || got[0].Former != "50" {
			t.Error(got)
		}
		if n := b.settings.load().MaxClientIDSize; n != 50 {
			t.Errorf("max_client_id_size is %d", n)
		}
	})
}

// A value that was set stays when the file is read again. The scope of a reset decides which values
// it removes.
func TestResetByScope(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		extra := "retry_interval = 30"
		b := testBrokerWith(t, logging.Options{}, func() []string { return []string{extra, "topic_max_depth = 10"} }, t.TempDir())
		defer b.close()
		api := pb.NewSettingServiceClient(connectAsAdmin(t, b))
		set := func(key, value string, everywhere bool) {
			t.Helper()
			req := &pb.SetSettingsRequest{Changes: []*pb.SettingChange{{Key: key, Value: value}}, Everywhere: everywhere}
			if _, err := api.SetSettings(t.Context(), req); err != nil {
				t.Fatal(err)
			}
		}
		set("retry_interval", "5", false)
		set("max_message_rate", "5", true)
		set("vmq_acl.acl_reload_interval", "5", false)
		extra = "retry_interval = 40"
		b.reloader.rereadFile()
		origins := func() string {
			resp, err := api.ShowSettings(t.Context(), &pb.ShowSettingsRequest{Keys: []string{"retry_interval", "max_message_rate", "vmq_acl.acl_reload_interval"}})
			if err != nil {
				t.Fatal(err)
			}
			var out []string
			for _, s := range resp.GetNodes()[0].GetSettings() {
				out = append(out, s.Value+" "+s.Origin.String()[len("SETTING_ORIGIN_"):])
			}
			return strings.Join(out, ", ")
		}
		for _, tc := range []struct {
			reset *pb.ResetSettingsRequest
			want  string
		}{
			{&pb.ResetSettingsRequest{Key: "topic_max_depth", Local: true, Global: true}, "5 SET, 5 SET_ALL, 5 SET"},
			{&pb.ResetSettingsRequest{Global: true}, "5 SET, 0 DEFAULT, 5 SET"},
			{&pb.ResetSettingsRequest{App: "vmq_acl", Local: true}, "5 SET, 0 DEFAULT, 10 DEFAULT"},
			{&pb.ResetSettingsRequest{Local: true, Global: true}, "40 FILE, 0 DEFAULT, 10 DEFAULT"},
		} {
			if _, err := api.ResetSettings(t.Context(), tc.reset); err != nil || origins() != tc.want {
				t.Errorf("%+v: %s, want %s (%v)", tc.reset, origins(), tc.want, err)
			}
		}
		for _, r := range []*pb.ResetSettingsRequest{{App: "vmq_nothing"}, {Key: "nothing"}} {
			if _, err := api.ResetSettings(t.Context(), r); err == nil {
				t.Errorf("%+v was accepted", r)
			}
		}
	})
}

// connectAsAdmin returns the admin API of a broker, which need not be running.
func connectAsAdmin(t *testing.T, b *Broker) grpc.ClientConnInterface {
	t.Helper()
	s, err := admin.New(b.adminConfig(nil))
	if err != nil {
		t.Fatal(err)
	}
	return s.Connect(admin.Identity{Name: "test", Role: adminRole}, nil)
}

// readReason returns the reason in an error of the admin API.
func readReason(err error) pb.ErrorReason {
	for _, d := range status.Convert(err).Details() {
		if info, ok := d.(*errdetails.ErrorInfo); ok {
			return pb.ErrorReason(pb.ErrorReason_value["ERROR_REASON_"+info.GetReason()])
		}
	}
	return pb.ErrorReason_ERROR_REASON_UNSPECIFIED
}

func readFile(t *testing.T, path string) string {
	t.Helper()
	data, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	return string(data)
}

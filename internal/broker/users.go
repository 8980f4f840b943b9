package broker

import (
	"context"
	"fmt"
	"net/netip"
	"slices"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/admin"
	"github.com/mqadmin/mqadmin/internal/admin/provision"
	"github.com/mqadmin/mqadmin/internal/base/latch"
	"github.com/mqadmin/mqadmin/internal/cluster/account"
	"github.com/mqadmin/mqadmin/internal/cluster/ban"
	"github.com/mqadmin/mqadmin/internal/cluster/meta"
	"github.com/mqadmin/mqadmin/internal/cluster/meta/state"
	"github.com/mqadmin/mqadmin/internal/config"
	"github.com/mqadmin/mqadmin/internal/engine/hook"
	"github.com/mqadmin/mqadmin/internal/engine/session"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/mqtt/packet"
	"github.com/mqadmin/mqadmin/internal/mqtt/topic"
	"github.com/mqadmin/mqadmin/internal/observe/logging"
	"github.com/mqadmin/mqadmin/internal/plugin/authfile"
	"github.com/mqadmin/mqadmin/internal/plugin/sink"
	"github.com/mqadmin/mqadmin/internal/plugin/users"
)

// clusterUsers connects the plugin vmq_users to the metadata, as a meta.Observer, and to the admin API. It exists
// while the plugin is off too, so that the plugin has the current users when it is turned on.
type clusterUsers struct {
	cfg          *config.Config
	live         *config.Live
	log          *logging.Logger
	sinks        *sink.Set
	id           *identity
	meta         *meta.Store
	hooks        *hook.Registry
	settingsSync settingsSync
	settings     *liveSettings
	plugins      *pluginHost

	plugin *users.Plugin
	review provision.Review

	forecasts      forecastCache
	refusedFilters *recentRefusals
}

func (b *Broker) openUsers(refused *recentRefusals) {
	b.users = &clusterUsers{
		cfg: b.cfg, live: b.live, log: b.log, sinks: b.sinks, id: b.id, meta: b.meta, hooks: b.hooks, settingsSync: b.settingsSync, settings: b.settings,
		plugins: b.plugins, refusedFilters: refused,
	}
	b.users.plugin = users.New(users.Config{
		Metadata: b.meta, Sessions: b.sessions, Metrics: b.metrics,
		AllowStale:     b.users.allowsStale,
		IsCatchingUp:   func() bool { return !b.cluster.Failover.Phase().ServesOwnSessions() },
		OnHooksChanged: func() { b.hooks.Refresh(users.Name) },
	})
}

// Apply implements meta.Observer.
func (u *clusterUsers) Apply(_ uint64, events []state.Event) {
	for _, e := range events {
		if e, ok := e.(state.AccountsChanged); ok {
			u.plugin.Update(e.Table, e.Revoked)
		}
	}
}

// Reset implements meta.Observer.
func (u *clusterUsers) Reset(_ uint64, v *state.View) { u.plugin.Replace(v.Accounts()) }

// Quorum implements meta.Observer.
func (u *clusterUsers) Quorum(bool) {}

// newService returns the service with which the admin API changes users and rules.
func (u *clusterUsers) newService() *provision.Service {
	return &provision.Service{Meta: u.meta, Settings: u.live, Node: u, Log: u.log.With("part", "users"), CheckSink: u.sinks.Check}
}

// ApplySettings implements provision.Node.
func (u *clusterUsers) ApplySettings() { u.settingsSync.applySettings() }

const usersOffWarning = "the plugin " + users.Name + " is off on this node, so the users and rules of the cluster have no effect here"

// UserWarnings implements provision.Node.
func (u *clusterUsers) UserWarnings(deleted string) []string {
	switch passwd := findRunning[*authfile.Passwd](u.plugins); {
	case !u.plugins.has(users.Name):
		return []string{usersOffWarning}
	case u.live.Config().Flag("allow_anonymous"):
		return []string{"allow_anonymous is on, so this node also admits clients that are not stored users, without a password"}
	case passwd != nil && passwd.HasUser(deleted):
		return []string{fmt.Sprintf("user %q can still log in, because the password file %s has an entry for that name", deleted, passwd.File())}
	}
	return nil
}

// RuleWarnings implements provision.Node.
func (u *clusterUsers) RuleWarnings() []string {
	if !u.plugins.has(users.Name) {
		return []string{usersOffWarning}
	}
	if u.cfg.LocalOnly() {
		return []string{"this node runs without a configuration file, so clients that are not stored users may use all topics that no rule denies"}
	}
	if acl := findRunning[*authfile.ACL](u.plugins); acl != nil && u.cfg.Flag(authfile.OpenToStoredUsers) {
		if line, isOpen := acl.FindLine(&hook.Client{}, false, "#"); isOpen {
			return []string{fmt.Sprintf("line %d of the ACL file %s gives all clients access to all topics; "+
				"to restrict access, remove that line, or set %s = off", line.Number, acl.File(), authfile.OpenToStoredUsers)}
		}
	}
	return nil
}

// ListRuleMistakes implements admin.AccessChecker.
func (u *clusterUsers) ListRuleMistakes() (warnings []string) {
	if acl := findRunning[*authfile.ACL](u.plugins); acl != nil {
		warnings = acl.ListMistakes()
	}
	if u.plugins.has(users.Name) {
		t, _ := u.meta.Accounts()
		warnings = append(warnings, u.review.ListWarnings(t)...)
	}
	return warnings
}

// CheckAccess implements admin.AccessChecker. It does not call plugins other than those with rules, because they
// may depend on a connection or have side effects.
func (u *clusterUsers) CheckAccess(c *hook.Client, write bool, topic string) *pb.CheckAccessResponse {
	point := hook.PointAuthOnSubscribe
	if write {
		point = hook.PointAuthOnPublish
	}
	refusal, exceptions := u.checkDenyRules(c, write, topic)
	if refusal != nil {
		return refusal
	}
	resp := &pb.CheckAccessResponse{}
	for _, p := range u.hooks.Plugins() {
		if !slices.Contains(p.Points, point) {
			continue
		}
		switch p.Name {
		case users.Name:
			if rule, ok := u.plugin.FindRule(c, write, topic); ok {
				resp.Allowed, resp.Rule = true, admin.RuleToProto(rule)
			}
		case authfile.ACLName:
			u.checkACLFile(resp, c, write, topic)
		case localOnlyName:
			resp.Allowed = !u.plugin.StoresUser(c)
		default:
			resp.UncheckedPlugins = append(resp.UncheckedPlugins, p.Name)
		}
		if resp.GetAllowed() {
			resp.Plugin, resp.Exceptions = p.Name, exceptions
			break
		}
	}
	return resp
}

// checkDenyRules returns a refusal if a deny rule matches all topics of a filter, and otherwise the rules that match some.
func (u *clusterUsers) checkDenyRules(c *hook.Client, write bool, filter string) (refusal *pb.CheckAccessResponse, exceptions []*pb.AclRule) {
	group, inner, _ := topic.SplitShare(filter)
	check := func(plugin, file string, lines []authfile.ACLLine) {
		for _, l := range lines {
			rule := admin.RuleToProto(users.ConvertLine(l))
			if all, some := l.CompareDenied(c, write, group, inner); all && refusal == nil {
				refusal = &pb.CheckAccessResponse{Plugin: plugin, Rule: rule, File: file, Line: uint32(l.Number)}
			} else if some {
				exceptions = append(exceptions, rule)
			}
		}
	}
	if u.plugins.has(users.Name) {
		check(users.Name, "", u.plugin.ListDenyLines(c))
	}
	if acl := findRunning[*authfile.ACL](u.plugins); acl != nil {
		check(authfile.ACLName, acl.File(), acl.ListDenyLines(c))
	}
	return refusal, exceptions
}

// checkACLFile completes resp if a line of the ACL file allows the operation.
func (u *clusterUsers) checkACLFile(resp *pb.CheckAccessResponse, c *hook.Client, write bool, topic string) {
	acl := findRunning[*authfile.ACL](u.plugins)
	if acl == nil {
		return
	}
	if line, ok := acl.FindLine(c, write, topic); ok {
		resp.Allowed, resp.File, resp.Line = true, acl.File(), uint32(line.Number)
		resp.Rule = admin.RuleToProto(users.ConvertLine(line))
	}
}

// fileClients implements authfile.Clients.
type fileClients struct {
	settings *liveSettings
	sessions *session.Manager
	users    *users.Plugin
}

// CloseUsers implements authfile.Clients.
func (f fileClients) CloseUsers(names map[string]bool, cause string) {
	if !f.settings.load().AllowAnonymous { // otherwise the file has not admitted them, and they would return at once
		f.sessions.CloseUsers(names, cause)
	}
}

// ReauthorizeConnected implements authfile.Clients.
func (f fileClients) ReauthorizeConnected(ctx context.Context, isRevoked func(*hook.Client, string) bool) {
	f.sessions.ReauthorizeConnected(ctx, isRevoked)
}

// StoresUser implements authfile.Clients.
func (f fileClients) StoresUser(c *hook.Client) bool {
	return f.users.StoresUser(c)
}

// allowsStale reports whether the users and rules on this node apply while no leader confirms them. A cluster of two
// commits nothing without this node, so there they apply unless the operator has decided otherwise.
func (u *clusterUsers) allowsStale() bool {
	const key = "vmq_users.allow_stale"
	if cfg := u.live.Config(); cfg.IsSet(key) {
		return cfg.Flag(key)
	}
	return u.settings.load().AllowRegister && len(u.meta.Members()) == 2
}

// checksLogins reports whether all logins on this node depend on the users of the cluster.
func (u *clusterUsers) checksLogins() bool {
	return u.plugin.Uses(hook.PointAuthOnRegister) && !u.settings.load().AllowAnonymous && u.plugins.has(users.Name)
}

// isRefusingAsStale reports whether clients are refused because the users or rules may be out of date.
func (u *clusterUsers) isRefusingAsStale() bool {
	return u.plugin.IsRefusingLogins() && u.checksLogins() || u.plugin.IsIgnoringRules() && u.plugins.has(users.Name)
}

// clientIDCheck gives the hooks the users, which are created after them.
type clientIDCheck struct{ b *Broker }

// CheckClientID implements hook.ClientIDChecker.
func (k *clientIDCheck) CheckClientID(c *hook.Client) hook.Result { return k.b.users.checkClientID(c) }

// checkClientID applies client_id_pattern.
func (u *clusterUsers) checkClientID(c *hook.Client) hook.Result {
	pattern := account.CommonIDPattern(u.live.Config().String(config.ClientIDPattern))
	if pattern == "" {
		return hook.Pass()
	}
	switch own := u.plugin; {
	case own.HasIDPattern(c.Username) && u.plugins.has(users.Name):
		return own.CheckClientID(c) // the listener may not ask that plugin
	case pattern.Matches(c.ID.ClientID, c.Username):
		return hook.Pass()
	}
	return hook.Deny(packet.ClientIdentifierNotValid, "").Because(fmt.Sprintf("the client id does not match client_id_pattern = %.100s", pattern))
}

// offlineSource implements session.OfflineSource. It knows no session until openChains has run.
type offlineSource struct{ b *Broker }

// FindLogin implements session.OfflineSource.
func (o offlineSource) FindLogin(id message.SessionID) (user *message.User, isNarrowed bool) {
	if !o.b.plugins.hasChains.Load() {
		return nil, false
	}
	s, ok := o.b.meta.Session(id)
	if !ok {
		return nil, false
	}
	return s.Login(), s.SubscriptionsRemoved
}

// Subscriptions implements session.OfflineSource.
func (o offlineSource) Subscriptions(id message.SessionID) []message.Subscription {
	return o.b.router.Subscriptions(id)
}

// HasCurrentRules implements session.OfflineSource.
func (o offlineSource) HasCurrentRules() bool {
	_, isCurrent := o.b.meta.Accounts()
	return isCurrent
}

// RulesEdition implements session.OfflineSource.
func (o offlineSource) RulesEdition() uint64 {
	if !o.b.plugins.hasChains.Load() {
		return 0
	}
	return 1 + o.b.users.plugin.Edition()
}

// ReauthorizesOnResume implements session.OfflineSource.
func (o offlineSource) ReauthorizesOnResume() bool { return o.b.settings.load().ReauthorizeOnResume }

// AcceptsWideFilters implements session.OfflineSource.
func (o offlineSource) AcceptsWideFilters() bool {
	return acceptsWideFilters(o.b.settings, o.b.plugins)
}

func (o offlineSource) isNarrowed(id message.SessionID) bool {
	s, ok := o.b.meta.Session(id)
	return ok && s.SubscriptionsRemoved
}

// banned has the bans of the cluster for the sessions. It follows them as a meta.Observer.
type banned struct {
	ban.List
	// added has an element while clients may be connected that are banned now.
	added chan struct{}
}

func newBanned() *banned { return &banned{added: make(chan struct{}, 1)} }

// Apply implements meta.Observer.
func (d *banned) Apply(_ uint64, events []state.Event) {
	for _, e := range events {
		e, ok := e.(state.BanChanged)
		switch {
		case !ok:
		case e.New == nil:
			d.Delete(e.Old.Target)
		default:
			d.Set(e.New)
			latch.Signal(d.added)
		}
	}
}

// Reset implements meta.Observer.
func (d *banned) Reset(_ uint64, v *state.View) {
	d.Replace(v.Bans())
	latch.Signal(d.added)
}

// Quorum implements meta.Observer.
func (d *banned) Quorum(bool) {}

// run disconnects clients that are banned.
func (d *banned) run(ctx context.Context, sessions *session.Manager) {
	for {
		select {
		case <-d.added:
			sessions.CloseBanned()
		case <-ctx.Done():
			return
		}
	}
}

// findReason returns why a client is banned, for the log, or "" if it is not.
func (d *banned) findReason(id message.SessionID, user string, address netip.Addr) string {
	b := d.Find(id, user, address)
	if b == nil {
		return ""
	}
	if b.Reason == "" {
		return "banned: " + b.Target.String()
	}
	return "banned: " + b.Target.String() + ": " + b.Reason
}

// Package users is the plugin vmq_users. It authenticates and authorizes clients with the users and ACL rules in the
// metadata of the cluster. Hashes and rules work as in the password file and the ACL file (package authfile).
//
// The plugin uses no hook while the cluster has neither users nor rules. It leaves unknown users, and operations
// that no rule allows, to the next plugin. A node that may have missed a change refuses the logins of the cluster's
// users, so that a deleted user or a former password does not work there.
package users

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"github.com/mqadmin/mqadmin/internal/base/cadence"
	"github.com/mqadmin/mqadmin/internal/base/latch"
	"github.com/mqadmin/mqadmin/internal/cluster/account"
	"github.com/mqadmin/mqadmin/internal/config"
	"github.com/mqadmin/mqadmin/internal/engine/hook"
	"github.com/mqadmin/mqadmin/internal/observe/metrics"
	"github.com/mqadmin/mqadmin/internal/plugin"
	"github.com/mqadmin/mqadmin/internal/plugin/authfile"
)

// Name is the name of the plugin in plugins.<name>, auth_plugins and authz_plugins.
const Name = "vmq_users"

// catchUpInterval is how often the plugin checks whether the node has caught up.
const catchUpInterval = 20 * time.Millisecond

// Metadata is this node's copy of the cluster's metadata. *meta.Store implements it.
type Metadata interface {
	// Accounts returns the users and rules, and whether they include all changes that the cluster has made.
	Accounts() (t *account.Table, isCurrent bool)
	// IsIsolated reports whether the node has stopped waiting for a majority.
	IsIsolated() bool
}

// Sessions are the clients of this node. *session.Manager implements it.
type Sessions interface {
	CloseUsers(names map[string]bool, cause string)
	ReauthorizeConnected(ctx context.Context, isRevoked func(c *hook.Client, filter string) bool)
}

// Config has the settings and dependencies of the plugin. Only Metrics may be nil.
type Config struct {
	Metadata Metadata
	Sessions Sessions
	// AllowStale reports whether users and rules apply although they may be out of date.
	AllowStale func() bool
	// IsCatchingUp reports whether the node is receiving changes, such as revocations, that another node has made alone.
	IsCatchingUp func() bool
	// OnHooksChanged is called when Uses has new answers.
	OnHooksChanged func()
	Metrics        *metrics.Registry
}

// Plugin implements the hooks.
type Plugin struct {
	cfg            Config
	checks         *authfile.Checks
	refused, stale *metrics.Counter

	rules atomic.Pointer[ruleSet]
	// hasCaughtUp is set once the node has had the current rules. Before that they are those on its disk.
	hasCaughtUp atomic.Bool
	edition     atomic.Uint64 // see Edition
	instances   atomic.Int32  // positive while the plugin is enabled
	// hadUsers stays set, because a login may still be in progress when the last user is deleted.
	hadUsers atomic.Bool
	// passwords has a *password for each user who has tried to log in, by name.
	passwords sync.Map
	// logins has a *login for each *hook.Register that was allowed and has not been answered yet.
	logins      sync.Map
	revocations revocations
}

// New returns a plugin without users and rules. They arrive through Update and Replace.
func New(cfg Config) *Plugin {
	p := &Plugin{
		cfg: cfg, checks: authfile.NewChecks(0, cfg.Metrics),
		refused: cfg.Metrics.Counter("auth_users_refused", "CONNECT packets that vmq_users refused because of a wrong password or an unknown user."),
		stale: cfg.Metrics.Counter("auth_users_stale", "CONNECT packets that vmq_users refused because this node's copy of the "+
			"users may be out of date."),
	}
	p.revocations.usersAdded, p.revocations.rulesAdded = make(chan struct{}, 1), make(chan struct{}, 1)
	p.rules.Store(newRuleSet(account.NewTable(), &preparedRules{}))
	return p
}

// Update puts a changed table into effect. Calls of Update and Replace must not overlap.
func (p *Plugin) Update(t *account.Table, revoked account.Revoked) {
	former := p.rules.Load()
	next := newRuleSet(t, former.prepared)
	if t.HasDenyRules() {
		if next.denying = former.denying; revoked.DenyRules || next.denying == nil {
			next.denying = next
		}
	}
	p.rules.Store(next)
	p.edition.Add(1)
	if t.UserCount() > 0 {
		p.hadUsers.Store(true)
	}
	for _, name := range revoked.Users {
		p.passwords.Delete(name)
		next.prepared.byUser.Delete(name)
	}
	p.revocations.addUsers(revoked.Users...)
	if revoked.Reads {
		p.revocations.addRules(former)
	}
	if (t.UserCount() > 0) != (former.table.UserCount() > 0) || (t.RuleCount() > 0) != (former.table.RuleCount() > 0) || next.denying != former.denying {
		p.cfg.OnHooksChanged()
	}
	latch.Signal(p.revocations.rulesAdded) // a new rule may end a suspension
}

// Replace is Update for a table whose changes are not known, such as that of a snapshot.
func (p *Plugin) Replace(t *account.Table) { p.Update(t, t.RevokedSince(p.rules.Load().table)) }

// Edition grows whenever the plugin may answer a question about a topic differently.
func (p *Plugin) Edition() uint64 { return p.edition.Load() }

// Uses implements hook.Selective.
func (p *Plugin) Uses(at hook.Point) bool {
	t := p.rules.Load().table
	switch at {
	case hook.PointAuthOnRegister:
		return t.UserCount() > 0
	case hook.PointOnRegister:
		return p.hadUsers.Load()
	case hook.PointOnSubscribe:
		return t.RuleCount() > 0 || p.revocations.lastRules.Load() != nil
	default:
		return t.RuleCount() > 0
	}
}

// Waits implements hook.Waits.
func (p *Plugin) Waits(at hook.Point) bool { return at == hook.PointAuthOnRegister }

// Run applies deletions to the connected clients until ctx ends.
func (p *Plugin) Run(ctx context.Context) {
	var wg sync.WaitGroup
	defer wg.Wait()
	wg.Go(func() {
		cadence.Await(ctx, 5*catchUpInterval, func() bool { p.currentRules(); return p.hasCaughtUp.Load() })
	})
	wg.Go(func() { runOnSignal(ctx, p.revocations.usersAdded, p.disconnectDeleted) })
	runOnSignal(ctx, p.revocations.rulesAdded, func() { p.recheckSubscriptions(ctx) })
}

// runOnSignal calls fn after each signal, until ctx ends.
func runOnSignal(ctx context.Context, signal <-chan struct{}, fn func()) {
	for {
		select {
		case <-signal:
			fn()
		case <-ctx.Done():
			return
		}
	}
}

// Kind describes the plugin. find returns the broker's Plugin, which follows the metadata even while it is disabled.
func Kind(find func() *Plugin) plugin.Kind {
	return plugin.Kind{Name: Name, Hooks: (*Plugin)(nil), Open: func(_ plugin.Env, c *config.Config) (plugin.Instance, error) {
		i := instance{hooks: find()}
		i.Configure(c, c)
		i.hooks.instances.Add(1)
		return i, nil
	}}
}

// instance is the plugin while it is enabled.
type instance struct {
	plugin.NoFiles
	hooks *Plugin
}

// Hooks implements plugin.Instance.
func (i instance) Hooks() any { return i.hooks }

// Run implements plugin.Instance. The broker calls Plugin.Run itself, because admitted clients stay connected when
// the plugin is disabled, and a deletion must still reach them.
func (i instance) Run(ctx context.Context) {
	<-ctx.Done()
	i.hooks.instances.Add(-1)
}

// Check implements plugin.Instance.
func (instance) Check(_, _ *config.Config) error { return nil }

// Configure implements plugin.Instance.
func (i instance) Configure(_, c *config.Config) {
	i.hooks.checks.Limit(authfile.Limits{PerAddress: c.Int("vmq_passwd.max_checks_per_address"), PerUser: c.Int("vmq_passwd.max_checks_per_user")})
}

// IsRefusingLogins reports whether the users may be out of date, and logins no longer wait for the node to catch up.
func (p *Plugin) IsRefusingLogins() bool { return p.cfg.Metadata.IsIsolated() && !p.cfg.AllowStale() }

// IsIgnoringRules reports whether there are ACL rules that do not apply, because they may be out of date.
func (p *Plugin) IsIgnoringRules() bool {
	return p.rules.Load().table.RuleCount() > 0 && p.currentRules() == nil
}

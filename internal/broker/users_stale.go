package broker

import (
	"github.com/mqadmin/mqadmin/internal/engine/hook"
	"github.com/mqadmin/mqadmin/internal/plugin/users"
)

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

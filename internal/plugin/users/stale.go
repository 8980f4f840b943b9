package users

// IsRefusingLogins reports whether the users may be out of date, and logins no longer wait for the node to catch up.
func (p *Plugin) IsRefusingLogins() bool { return p.cfg.Metadata.IsIsolated() && !p.cfg.AllowStale() }

// IsIgnoringRules reports whether there are ACL rules that do not apply, because they may be out of date.
func (p *Plugin) IsIgnoringRules() bool {
	return p.rules.Load().table.RuleCount() > 0 && p.currentRules() == nil
}

package users

import "github.com/mqadmin/mqadmin/internal/engine/hook"

// HasReadRule implements hook.ReadRuleSource.
func (p *Plugin) HasReadRule(c *hook.Client, group, filter string) (bool, error) {
	s := p.currentRules()
	if s == nil {
		return false, hook.ErrUndecided
	}
	return s.allowsSome(c, group, filter), nil
}

// allowsSome reports whether a rule lets the client read a topic, or at least one topic of a filter.
func (s *ruleSet) allowsSome(c *hook.Client, group, filter string) bool {
	if s.forAll().AllowsSome(c, group, filter) {
		return true
	}
	m, ok := s.findMatcher(c.Username)
	return ok && m.AllowsSome(c, group, filter)
}

package users

import (
	"iter"

	"github.com/mqadmin/mqadmin/internal/engine/hook"
	"github.com/mqadmin/mqadmin/internal/plugin/authfile"
)

// ReadRules implements hook.ReadRuleSource.
func (p *Plugin) ReadRules() (hook.ReadRules, error) {
	s := p.currentRules()
	if s == nil {
		return nil, hook.ErrUndecided
	}
	return s, nil
}

// AllowsSome implements hook.ReadRules.
func (s *ruleSet) AllowsSome(c *hook.Client, group, filter string) bool {
	if s.forAll().AllowsSome(c, group, filter) {
		return true
	}
	m, ok := s.findMatcher(c.Username)
	return ok && m.AllowsSome(c, group, filter)
}

// ListReadable implements hook.ReadRules.
func (s *ruleSet) ListReadable(c *hook.Client) iter.Seq[string] {
	return func(yield func(string) bool) {
		matchers := []authfile.Matcher{s.forAll()}
		if own, ok := s.findMatcher(c.Username); ok {
			matchers = append(matchers, own)
		}
		for _, m := range matchers {
			for filter := range m.ListReadable(c) {
				if !yield(filter) {
					return
				}
			}
		}
	}
}

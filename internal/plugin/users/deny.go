package users

import (
	"fmt"

	"github.com/mqadmin/mqadmin/internal/cluster/account"
	"github.com/mqadmin/mqadmin/internal/engine/hook"
	"github.com/mqadmin/mqadmin/internal/mqtt/packet"
	"github.com/mqadmin/mqadmin/internal/mqtt/topic"
	"github.com/mqadmin/mqadmin/internal/plugin/authfile"
)

// This file has the limits that override other plugins. Unlike permissions, they also apply while they may be out of date.

// CheckClientID implements hook.ClientIDChecker.
func (p *Plugin) CheckClientID(c *hook.Client) hook.Result {
	if pattern := p.rules.Load().table.ClientID(c.Username); !pattern.Matches(c.ID.ClientID) {
		return hook.Deny(packet.ClientIdentifierNotValid, "").Because(fmt.Sprintf("the user may only use client ids that match %.100q", pattern))
	}
	return hook.Pass()
}

// DenyRules implements hook.DenySource.
func (p *Plugin) DenyRules() hook.DenyRules {
	if s := p.rules.Load().denying; s != nil {
		return s
	}
	return nil
}

// AppliesTo implements hook.DenyRules.
func (s *ruleSet) AppliesTo(c *hook.Client) bool {
	m, ok := s.findMatcher(c.Username)
	return ok && m.DenyRules().AppliesTo(c) || s.forAll().DenyRules().AppliesTo(c)
}

// Denies implements hook.DenyRules.
func (s *ruleSet) Denies(c *hook.Client, group, filter string) bool {
	m, ok := s.findMatcher(c.Username)
	return ok && m.DenyRules().Denies(c, group, filter) || s.forAll().DenyRules().Denies(c, group, filter)
}

// deniesFilter is Denies for a filter as the client has sent it.
func (s *ruleSet) deniesFilter(c *hook.Client, filter string) bool {
	if !s.table.HasDenyRules() {
		return false
	}
	group, inner, _ := topic.SplitShare(filter)
	return s.Denies(c, group, inner)
}

// ListDenyLines returns the deny rules that apply to a client, those of its user first.
func (p *Plugin) ListDenyLines(c *hook.Client) (lines []authfile.ACLLine) {
	t := p.rules.Load().table
	rules := t.RulesOf(c.Username)
	if c.Username != "" {
		rules = append(rules, t.RulesOf("")...)
	}
	for _, r := range rules {
		if r.Access == account.Deny {
			lines = append(lines, authfile.ACLLine{User: r.User, Filter: r.Topic, Deny: true, IsPattern: true})
		}
	}
	return lines
}

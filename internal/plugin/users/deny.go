package users

import (
	"fmt"
	"slices"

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

// HasIDPattern reports whether a user has a client id pattern of its own.
func (p *Plugin) HasIDPattern(user string) bool { return p.rules.Load().table.ClientID(user) != "" }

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

// DeniesRead implements hook.DenyRules.
func (s *ruleSet) DeniesRead(c *hook.Client, group, filter string) bool {
	m, ok := s.findMatcher(c.Username)
	return ok && m.DenyRules().DeniesRead(c, group, filter) || s.forAll().DenyRules().DeniesRead(c, group, filter)
}

// DeniesWrite implements hook.DenyRules.
func (s *ruleSet) DeniesWrite(c *hook.Client, name string) bool {
	if !s.table.HasDenyRules() {
		return false
	}
	m, ok := s.findMatcher(c.Username)
	return ok && m.DenyRules().DeniesWrite(c, name) || s.forAll().DenyRules().DeniesWrite(c, name)
}

// deniesFilter is DeniesRead for a filter as the client has sent it.
func (s *ruleSet) deniesFilter(c *hook.Client, filter string) bool {
	if !s.table.HasDenyRules() {
		return false
	}
	group, inner, _ := topic.SplitShare(filter)
	return s.DeniesRead(c, group, inner)
}

// ListDenyLines returns the deny rules that apply to a client, those of its user first.
func (p *Plugin) ListDenyLines(c *hook.Client) []authfile.ACLLine {
	t := p.rules.Load().table
	rules := t.RulesOf(c.Username)
	if c.Username != "" {
		rules = append(rules, t.RulesOf("")...)
	}
	return slices.DeleteFunc(ConvertRules(rules), func(l authfile.ACLLine) bool { return !l.Deny })
}

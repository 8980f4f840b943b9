package users

import (
	"context"
	"fmt"
	"iter"
	"slices"
	"sync"

	"github.com/mqadmin/mqadmin/internal/cluster/account"
	"github.com/mqadmin/mqadmin/internal/engine/hook"
	"github.com/mqadmin/mqadmin/internal/mqtt/packet"
	"github.com/mqadmin/mqadmin/internal/mqtt/topic"
	"github.com/mqadmin/mqadmin/internal/plugin/authfile"
)

// ruleSet matches topics against the rules of one table. It prepares the rules of a user at their first use, so a
// change costs the same for any number of rules.
type ruleSet struct {
	table  *account.Table
	forAll func() authfile.Matcher
	// byUser has a func() (authfile.Matcher, bool) for each user in the table or its rules. Other names are not stored, as clients choose them.
	byUser sync.Map
	// prepared is shared with the sets before and after this one.
	prepared *preparedRules
	// denying is the oldest set with the same deny rules, so that other changes do not affect queues. It is nil without deny rules.
	denying *ruleSet
}

func newRuleSet(t *account.Table, prepared *preparedRules) *ruleSet {
	return &ruleSet{table: t, prepared: prepared, forAll: sync.OnceValue(func() authfile.Matcher { return prepared.findMatcher("", t.RulesOf("")) })}
}

// preparedRules keeps the matcher of each user through the changes that do not concern that user.
type preparedRules struct{ byUser sync.Map }

type preparedUser struct {
	rules   []account.Rule
	matcher authfile.Matcher
}

func (p *preparedRules) findMatcher(user string, rules []account.Rule) authfile.Matcher {
	if known, ok := p.byUser.Load(user); ok && slices.Equal(known.(*preparedUser).rules, rules) {
		return known.(*preparedUser).matcher
	}
	m := newMatcher(rules)
	p.byUser.Store(user, &preparedUser{rules, m})
	return m
}

// newMatcher prepares rules for matching. The number of each line is its position in the list.
func newMatcher(rules []account.Rule) authfile.Matcher {
	return authfile.NewMatcher(ConvertRules(rules))
}

// ConvertRules returns the lines that have the effect of the rules: for each rule one that allows, one that denies, or
// both. The number of a line is the position of its rule in the list.
func ConvertRules(rules []account.Rule) []authfile.ACLLine {
	lines := make([]authfile.ACLLine, 0, len(rules))
	for i, r := range rules {
		add := func(operations account.Access, deny bool) {
			if operations != 0 {
				lines = append(lines, authfile.ACLLine{
					Number: i, User: r.User, Filter: r.Topic, Read: operations&account.Read != 0, Write: operations&account.Write != 0, Deny: deny, IsPattern: true,
				})
			}
		}
		add(r.Access.Allowed(), false)
		add(r.Access.Denied(), true)
	}
	return lines
}

// ConvertLine returns the rule that has the effect of a line.
func ConvertLine(l authfile.ACLLine) account.Rule {
	access := account.NewAccess(l.Read, l.Write)
	if l.Deny {
		access = account.Combine(0, access)
	}
	return account.Rule{User: l.User, Topic: l.Filter, Access: access}
}

// allows reports whether the rules let the client publish to the topic or, without write, subscribe to it.
func (s *ruleSet) allows(c *hook.Client, write bool, name string) bool {
	if write && s.DeniesWrite(c, name) || !write && s.deniesFilter(c, name) {
		return false
	}
	if s.forAll().Allows(c, write, name) {
		return true
	}
	m, ok := s.findMatcher(c.Username)
	return ok && m.Allows(c, write, name)
}

// findMatcher returns the rules of a user, if there are any.
func (s *ruleSet) findMatcher(user string) (authfile.Matcher, bool) {
	prepare, ok := s.byUser.Load(user)
	if !ok {
		if user == "" || s.table.Hash(user) == "" && !s.table.HasRulesOf(user) {
			return authfile.Matcher{}, false
		}
		// After a change, all connections of the user arrive here together.
		prepare, _ = s.byUser.LoadOrStore(user, sync.OnceValues(func() (authfile.Matcher, bool) { return s.prepareUser(user) }))
	}
	return prepare.(func() (authfile.Matcher, bool))()
}

func (s *ruleSet) prepareUser(user string) (authfile.Matcher, bool) {
	rules := s.table.RulesOf(user)
	if len(rules) == 0 {
		s.prepared.byUser.Delete(user)
		return authfile.Matcher{}, false
	}
	return s.prepared.findMatcher(user, rules), true
}

// FindRule returns a rule that lets the client publish to the topic or, without write, subscribe to it. It prefers
// the rules of the user to those for all clients.
func (p *Plugin) FindRule(c *hook.Client, write bool, topic string) (account.Rule, bool) {
	if s := p.currentRules(); s != nil {
		for _, user := range []string{c.Username, ""} {
			rules := s.table.RulesOf(user)
			if line, ok := newMatcher(rules).FindLine(c, write, topic); ok {
				return rules[line.Number], true
			}
		}
	}
	return account.Rule{}, false
}

// currentRules returns nil until the node has caught up after its start. Later the last known rules apply, also
// during a netsplit, where the allow_*_during_netsplit settings decide.
func (p *Plugin) currentRules() *ruleSet {
	if p.hasCaughtUp.Load() {
		return p.rules.Load()
	}
	t, isCurrent := p.cfg.Metadata.Accounts()
	s := p.rules.Load()
	switch {
	case !isCurrent && p.cfg.AllowStale():
		return s
	case !isCurrent:
		return nil
	case s.table != t: // Update is about to be called
		return newRuleSet(t, s.prepared)
	}
	p.hasCaughtUp.Store(true)
	p.edition.Add(1)
	return s
}

// AuthOnPublish allows a topic that a rule with write access matches.
func (p *Plugin) AuthOnPublish(_ context.Context, m *hook.Publish) (*hook.PublishModifiers, hook.Result) {
	switch s := p.currentRules(); {
	case s == nil:
		return nil, hook.Pass().Because(staleCause)
	case s.allows(&m.Client, true, m.Topic):
		return nil, hook.Allow()
	}
	return nil, hook.Pass().Because("no ACL rule allows publishing to the topic")
}

// AuthOnSubscribe allows a SUBSCRIBE if rules with read access cover all its filters.
func (p *Plugin) AuthOnSubscribe(_ context.Context, r *hook.Subscribe) (*hook.SubscribeModifiers, hook.Result) {
	s := p.currentRules()
	if s == nil {
		return nil, hook.Pass().Because(staleCause).AsUndecided()
	}
	for _, sub := range r.Subscriptions {
		if !s.allows(&r.Client, false, sub.Filter) {
			return nil, hook.Pass().Because("no ACL rule allows subscribing to the filter")
		}
	}
	return nil, hook.Allow()
}

// The following methods are the limits that override other plugins. Unlike permissions, they also apply while they may be out of date.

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

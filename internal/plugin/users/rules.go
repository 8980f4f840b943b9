package users

import (
	"context"
	"slices"
	"sync"

	"github.com/mqadmin/mqadmin/internal/cluster/account"
	"github.com/mqadmin/mqadmin/internal/engine/hook"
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

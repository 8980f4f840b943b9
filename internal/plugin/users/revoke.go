package users

import (
	"context"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/mqadmin/mqadmin/internal/base/latch"
	"github.com/mqadmin/mqadmin/internal/cluster/account"
	"github.com/mqadmin/mqadmin/internal/engine/hook"
)

// revocations are the changes that have not been applied to the connected clients yet. The metadata store must
// not wait while the connections are searched, so Run does that.
type revocations struct {
	usersAdded, rulesAdded chan struct{}
	// lastRules are the rules before the latest loss of read access, or nil.
	lastRules atomic.Pointer[ruleSet]

	mu    sync.Mutex // guards the fields below
	users map[string]bool
	rules []*ruleSet // the rules before each loss of read access
}

func (r *revocations) addUsers(names ...string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, name := range names {
		if r.users == nil {
			r.users = map[string]bool{}
			latch.Signal(r.usersAdded)
		}
		r.users[name] = true
	}
}

func (r *revocations) addRules(former *ruleSet) {
	r.lastRules.Store(former)
	r.mu.Lock()
	defer r.mu.Unlock()
	if !slices.Contains(r.rules, former) {
		r.rules = append(r.rules, former)
	}
	latch.Signal(r.rulesAdded)
}

// disconnectDeleted disconnects the clients of deleted users.
func (p *Plugin) disconnectDeleted() {
	p.revocations.mu.Lock()
	names := p.revocations.users
	p.revocations.users = nil
	p.revocations.mu.Unlock()
	p.cfg.Sessions.CloseUsers(names, "the user was deleted")
}

// recheckSubscriptions has all plugins authorize the subscriptions again that are suspended, or that only former rules allow.
func (p *Plugin) recheckSubscriptions(ctx context.Context) {
	p.revocations.mu.Lock()
	former := p.revocations.rules
	p.revocations.rules = nil
	p.revocations.mu.Unlock()
	var isRevoked func(*hook.Client, string) bool
	if len(former) > 0 {
		isRevoked = func(c *hook.Client, filter string) bool { return p.isRevoked(c, filter, former...) }
	}
	p.cfg.Sessions.ReauthorizeConnected(ctx, isRevoked)
}

// isRevoked reports whether former rules allowed a subscription and the current ones do not, or a new rule denies it.
func (p *Plugin) isRevoked(c *hook.Client, filter string, former ...*ruleSet) bool {
	current := p.rules.Load()
	return slices.ContainsFunc(former, func(s *ruleSet) bool { return current.revokes(s, c, filter) })
}

func (s *ruleSet) revokes(former *ruleSet, c *hook.Client, filter string) bool {
	return !s.allows(c, false, filter) && (former.allows(c, false, filter) || s.deniesFilter(c, filter) && !former.deniesFilter(c, filter))
}

// OnSubscribe finds subscriptions whose rule was deleted between their authorization and their SUBACK. The search
// for revoked subscriptions may have missed them.
func (p *Plugin) OnSubscribe(s *hook.Subscribe) {
	former := p.revocations.lastRules.Load()
	if former == nil {
		return
	}
	for i, sub := range s.Subscriptions {
		if (len(s.Reasons) == 0 || !s.Reasons[i].Failed()) && p.isRevoked(&s.Client, sub.Filter, former) {
			p.revocations.addRules(former)
			return
		}
	}
}

// HasWriteRule implements hook.RuleSource.
func (p *Plugin) HasWriteRule(c *hook.Client, topic string) (bool, error) {
	s := p.currentRules()
	if s == nil {
		return false, hook.ErrUndecided
	}
	return s.allows(c, true, topic), nil
}

// NewRevocationCheck returns a function that reports whether a change of the rules takes a subscription from a client.
func NewRevocationCheck(before, after *account.Table) func(c *hook.Client, filter string) bool {
	former, s := newRuleSet(before, &preparedRules{}), newRuleSet(after, &preparedRules{})
	return func(c *hook.Client, filter string) bool { return s.revokes(former, c, filter) }
}

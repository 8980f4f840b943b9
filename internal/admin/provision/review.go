package provision

import (
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/mqadmin/mqadmin/internal/cluster/account"
)

// reviewTime limits one call of Review.ListWarnings, so that it answers within a step of doctor.
const reviewTime = time.Second

// Review finds the likely mistakes in all stored rules. Millions of rules take longer than one call may, so the next
// call continues the search. The zero value is ready for use.
type Review struct {
	mu      sync.Mutex // guards the fields below
	table   *account.Table
	next    string // the key from which the rules are unchecked
	checked int
	found   mistakes
}

// ListWarnings returns the warnings about the rules of t.
func (v *Review) ListWarnings(t *account.Table) []string {
	v.mu.Lock()
	defer v.mu.Unlock()
	if v.table != t {
		v.table, v.next, v.checked, v.found = t, "", 0, mistakes{}
	}
	common := slices.DeleteFunc(t.RulesOf(""), func(r account.Rule) bool { return r.Access.Denied() == 0 })
	for began := time.Now(); v.checked < t.RuleCount(); {
		if time.Since(began) > reviewTime {
			return append(slices.Clone(v.found.List()),
				fmt.Sprintf("only %d of %d stored rules have been checked so far; the next check continues there", v.checked, t.RuleCount()))
		}
		v.checkNextUser(common)
	}
	return slices.Clone(v.found.List())
}

// checkNextUser compares the rules of one user with each other and with common, the deny rules for all clients.
func (v *Review) checkNextUser(common []account.Rule) {
	var user string
	for r := range v.table.Rules(v.next) {
		user = r.User
		break
	}
	own := v.table.RulesOf(user)
	if user == "" {
		common = nil
	}
	for i, texts := range findMistakesByRule(slices.Concat(own, common))[:len(own)] {
		v.found.addRule(own[i], texts)
	}
	v.next, v.checked = user+"\x01", v.checked+len(own) // after all keys of the user
}

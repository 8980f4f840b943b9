package users

import (
	"fmt"
	"sync"
	"testing"

	"github.com/mqadmin/mqadmin/internal/cluster/account"
	"github.com/mqadmin/mqadmin/internal/plugin/authfile"
)

// After a change, all connections of a user need its rules at once. A copy for each could exhaust the memory.
func TestRulesOfAUserArePreparedOnce(t *testing.T) {
	table := account.NewTable()
	for i := range 20_000 {
		table.SetRule(account.Rule{User: "service", Topic: fmt.Sprint("device/", i), Access: account.Write})
	}
	set, matchers := newRuleSet(table, &preparedRules{}), make([]authfile.Matcher, 20)
	var connections sync.WaitGroup
	for i := range matchers {
		connections.Go(func() { matchers[i], _ = set.findMatcher("service") })
	}
	connections.Wait()
	for i, m := range matchers {
		if m != matchers[0] || m == (authfile.Matcher{}) {
			t.Fatalf("connection %d has no rules, or a copy of its own", i)
		}
	}
	if _, ok := set.findMatcher("serv"); ok {
		t.Error("a user without rules has those of the next one")
	}
}

func TestPreparedRulesSurviveOtherChanges(t *testing.T) {
	table, prepared := account.NewTable(), &preparedRules{}
	table.SetRule(account.Rule{User: "ann", Topic: "a", Access: account.Read})
	change := func(r account.Rule) authfile.Matcher {
		table = table.Clone()
		table.SetRule(r)
		m, _ := newRuleSet(table, prepared).findMatcher("ann")
		return m
	}
	first := change(account.Rule{User: "bob", Topic: "b", Access: account.Read})
	if change(account.Rule{User: "eve", Topic: "e", Access: account.Read}) != first {
		t.Error("a rule of another user has discarded the prepared rules")
	}
	if ann := client("ann"); change(account.Rule{User: "ann", Topic: "a", Access: account.Write}).Allows(&ann, false, "a") {
		t.Error("a changed rule still applies")
	}
}

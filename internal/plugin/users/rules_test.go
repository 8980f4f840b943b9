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
	set, matchers := newRuleSet(table), make([]authfile.Matcher, 20)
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

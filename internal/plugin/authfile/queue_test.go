package authfile

import (
	"testing"

	"github.com/mqadmin/mqadmin/internal/engine/hook"
	"github.com/mqadmin/mqadmin/internal/mqtt/topic"
)

func TestRulesForQueueFilters(t *testing.T) {
	m := NewMatcher([]ACLLine{{Filter: "jobs/#", Read: true}, {Filter: "$queue/mail/+", Read: true}, {Filter: "+/secret", Read: true}})
	for filter, want := range map[string]bool{
		"$queue/jobs/a": true, "$queue/mail/a": true, "mail/a": false, "$share/g/mail/a": false, "$queue/secret": false, "$queue/#": false,
	} {
		if got := m.Allows(&hook.Client{}, false, topic.ExpandQueue(filter)); got != want {
			t.Errorf("%s: allowed %t", filter, got)
		}
	}
}

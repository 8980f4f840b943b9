package bridge

import "testing"

func TestRuleWithQueuePrefix(t *testing.T) {
	r := Rule{Pattern: "$queue/jobs/#", In: true, Out: true}
	if r.localFilter() != "$share/$queue/jobs/#" || r.remoteFilter() != r.Pattern {
		t.Errorf("filters %q and %q", r.localFilter(), r.remoteFilter())
	}
	if out, in := r.toRemote("jobs/1"), r.toLocal("jobs/1"); out != "jobs/1" || in != "jobs/1" {
		t.Errorf("topics %q and %q", out, in)
	}
}

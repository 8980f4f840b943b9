package hook_test

import (
	"context"
	"testing"

	"github.com/mqadmin/mqadmin/internal/engine/hook"
)

// slowPlugin does not say whether it waits.
type slowPlugin struct{}

func (slowPlugin) AuthOnPublish(context.Context, *hook.Publish) (*hook.PublishModifiers, hook.Result) {
	return nil, hook.Allow()
}

// cachingPlugin has the answers for two topics in memory.
type cachingPlugin struct{ slowPlugin }

func (cachingPlugin) TryAuthOnPublish(p *hook.Publish) (*hook.PublishModifiers, hook.Result, bool) {
	if p.Topic == "passed" {
		return nil, hook.Pass(), true
	}
	return nil, hook.Allow(), p.Topic == "cached"
}

// TestBeforeWait checks that a batch is interrupted only for a plugin that may wait, and that nothing is allocated.
func TestBeforeWait(t *testing.T) {
	for name, c := range map[string]struct {
		plugins []any
		topic   string
		want    bool
	}{
		"prompt plugin":             {[]any{hook.Permit{}}, "t", false},
		"slow plugin":               {[]any{slowPlugin{}}, "t", true},
		"slow plugin is not called": {[]any{hook.Permit{}, slowPlugin{}}, "t", false},
		"cache hit":                 {[]any{cachingPlugin{}}, "cached", false},
		"cache miss":                {[]any{cachingPlugin{}}, "t", true},
		"passed to a slow plugin":   {[]any{cachingPlugin{}, slowPlugin{}}, "passed", true},
	} {
		r := hook.New(hook.Options{})
		for i, p := range c.plugins {
			if err := r.Attach(string(rune('a'+i)), p); err != nil {
				t.Fatal(err)
			}
		}
		chain, p := r.Default(), &hook.Publish{Topic: c.topic}
		var called, allowed bool
		allocations := testing.AllocsPerRun(10, func() {
			allowed = chain.AuthOnPublishBatched(t.Context(), p, func() { called = true }, new(hook.Result))
		})
		if called != c.want || !allowed || allocations != 0 {
			t.Errorf("%s: beforeWait called: %v, allowed: %v, allocations: %v", name, called, allowed, allocations)
		}
	}
}

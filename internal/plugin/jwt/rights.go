package jwt

import (
	"context"
	"slices"
	"time"

	"github.com/mqadmin/mqadmin/internal/engine/hook"
	"github.com/mqadmin/mqadmin/internal/plugin/rights"
)

// grant notes the patterns of topics that the token and the settings give a client. If
// neither gives any, other plugins decide.
func (p *Plugin) grant(ctx context.Context, s *rules, c *hook.Client, claims proof) *refusal {
	publish, err := collectGrants(claims, s.publishClaims, s.publish)
	if err != nil {
		return refuse("%v", err)
	}
	subscribe, err := collectGrants(claims, s.subscribeClaims, s.subscribe)
	if err != nil {
		return refuse("%v", err)
	}
	if publish == nil && subscribe == nil {
		if _, renewed := p.rights.Lookup(c); !renewed {
			return nil
		} // else the former token's rights end
	}
	if n := len(publish) + len(subscribe); n > s.MaxPatterns {
		return refuse("the token has %d topic patterns, more than vmq_jwt.max_patterns (%d)", n, s.MaxPatterns)
	}
	acl, err := rights.Parse(publish, subscribe, c.Version)
	if err != nil {
		return refuse("a topic pattern in the token is invalid: %v", err)
	}
	p.rights.Insert(ctx, c, rights.Entry{ACL: acl, Username: c.Username, HasUsername: c.HasUsername, Since: time.Now()})
	return nil
}

// AuthOnPublish allows the message if the client's token does. Otherwise another plugin may allow
// it.
func (p *Plugin) AuthOnPublish(ctx context.Context, m *hook.Publish) (*hook.PublishModifiers, hook.Result) {
	changes, res := p.rights.AuthOnPublish(ctx, m)
	if res.Verdict == hook.Refuse {
		return nil, hook.Pass().Because(notGranted)
	}
	return changes, res
}

// AuthOnSubscribe allows the filters if the client's token allows all of them. Otherwise the chain
// calls all plugins for each filter.
func (p *Plugin) AuthOnSubscribe(ctx context.Context, s *hook.Subscribe) (*hook.SubscribeModifiers, hook.Result) {
	changes, res := p.rights.AuthOnSubscribe(ctx, s)
	if res.Verdict == hook.Next && s.Client.Connection == nil && p.rules.Load().canGrantSubscriptions() {
		return nil, hook.Pass().Because("the client is offline, so the permissions in its token are unknown").AsUndecided()
	}
	refused := func(t hook.TopicModifier) bool { return t.Refuse != 0 }
	if res.Verdict == hook.Refuse || changes != nil && slices.ContainsFunc(changes.Topics, refused) {
		return nil, hook.Pass().Because(notGranted)
	}
	return changes, res
}

// canGrantSubscriptions reports whether the settings let a token give the right to subscribe.
func (r *rules) canGrantSubscriptions() bool { return len(r.subscribeClaims)+len(r.subscribe) > 0 }

const notGranted = "neither the client's token nor another plugin allows this operation"

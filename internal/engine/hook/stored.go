package hook

import (
	"context"

	"github.com/mqadmin/mqadmin/internal/mqtt/message"
)

// This file keeps open access away from the users that the cluster stores. An operator who adds such a user expects its password
// and its rules to apply, also where allow_anonymous or the hook of a program admits everybody else.

// UserStore is implemented by the plugin with the users of the cluster.
type UserStore interface {
	AuthOnRegister
	// StoresUser reports whether the client has the name of such a user. It does not wait.
	StoresUser(c *Client) bool
}

func findUserStore(plugins []*plugin) (s subscriber[UserStore]) {
	for _, p := range plugins {
		if store, ok := p.value.(UserStore); ok {
			return subscriber[UserStore]{p, store}
		}
	}
	return s
}

// admitUnlessStored admits a client that needs no login, unless it claims the name of a stored user without proof.
func (c *Chain) admitUnlessStored(ctx context.Context, r *Register) Result {
	t := c.load()
	if t == nil || t.loginStore.call == nil || r.HasCertifiedName || !t.loginStore.call.StoresUser(&r.Client) {
		return Allow()
	}
	_, res := guard(c, t.loginStore, PointAuthOnRegister, func(s UserStore) (*RegisterModifiers, Result) { return s.AuthOnRegister(ctx, r) })
	if res.Verdict == Refuse {
		return res
	}
	if res.Verdict == OK {
		r.Proof = message.Verified
	}
	return Allow()
}

// asksPlugins reports whether the client needs the permission of a plugin for a topic, whatever an Interceptor says.
func (t *table) asksPlugins(c *Client) bool {
	return t.interests.Topics == AsksPlugins || t.ruleStore.call != nil && t.ruleStore.call.StoresUser(c)
}

package hook

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/mqtt/packet"
)

// The methods of Chain for hooks that decide or change something. They call the plugins in their order
// until one answers OK or Refuse.

// AuthOnRegister decides whether the client may connect. With anonymous
// (allow_anonymous, or the listener's own value) only a stored user needs a
// password. A client that has completed an authentication method is
// allowed unless a plugin refuses it. In all cases its user must be allowed the client id.
func (c *Chain) AuthOnRegister(ctx context.Context, r *Register, anonymous bool) Result {
	res := c.interceptConnect(r, Interceptor.InterceptConnect)
	switch {
	case res.Verdict == OK:
		res = c.admitUnlessStored(ctx, r)
	case res.Verdict == Next && anonymous:
		r.Proof = message.Unchecked
		res = c.admitUnlessStored(ctx, r)
	case res.Verdict == Next:
		res = c.Authenticate(ctx, r)
	}
	if r.HasCertifiedName || r.Method != "" {
		r.Proof = message.Verified
	}
	if res.Allowed() {
		if confirmed := c.interceptConnect(r, Interceptor.ConfirmConnect); confirmed.Verdict == Refuse {
			return confirmed
		}
	}
	if t := c.load(); t != nil && res.Allowed() {
		for _, checker := range t.clientIDCheckers {
			if refusal := checker.CheckClientID(&r.Client); refusal.Verdict == Refuse {
				return refusal
			}
		}
	}
	return res
}

// Authenticate asks the plugins about the login of a client, and sets r.Proof if they allow it.
func (c *Chain) Authenticate(ctx context.Context, r *Register) Result {
	name := r.Client.Username
	res := c.authenticateClient(ctx, r)
	if !res.Allowed() {
		return res
	}
	r.Proof = message.Verified
	isJWT := strings.HasPrefix(name, "eyJ") && strings.Count(name, ".") >= 2
	isToken := len(r.Password) == 0 || isJWT
	if hasOwnName := r.Modifiers == nil || r.Modifiers.Username == nil; hasOwnName && isToken {
		r.Proof = message.ByToken
	}
	return res
}

func (c *Chain) authenticateClient(ctx context.Context, r *Register) Result {
	t := c.load()
	if t == nil {
		return exhausted("")
	}
	cause := ""
	for _, s := range t.authOnRegister {
		m, res := guard(c, s, PointAuthOnRegister, func(h AuthOnRegister) (*RegisterModifiers, Result) {
			return h.AuthOnRegister(ctx, r)
		})
		if res.Verdict == OK && m != nil {
			if err := m.check(); err != nil {
				return c.invalid(s.plugin, PointAuthOnRegister, err)
			}
			m.apply(r)
		}
		if res.Verdict != Next {
			return res
		}
		cause = cmp.Or(cause, res.Cause)
	}
	if r.Method != "" {
		return Allow()
	}
	return c.refuseStranger(ctx, t, r, cause)
}

// refuseStranger refuses a client that no plugin knows.
func (c *Chain) refuseStranger(ctx context.Context, t *table, r *Register, cause string) Result {
	if !r.Client.HasUsername {
		return exhausted(cmp.Or(cause, "the client sent no user name, and allow_anonymous is off"))
	}
	for _, s := range t.authOnRegister {
		if h, ok := s.call.(AuthOnStranger); ok {
			_, res := guard(c, s, PointAuthOnRegister, func(AuthOnRegister) (struct{}, Result) {
				return struct{}{}, h.AuthOnStranger(ctx, r)
			})
			return res
		}
	}
	return exhausted(cause)
}

// Renew makes the plugins that decide about topics read the rights of a client again.
func (c *Chain) Renew(ctx context.Context, client *Client) error {
	t := c.load()
	if t == nil {
		return nil
	}
	for _, s := range t.authOnSubscribe {
		if h, ok := s.call.(Renewer); ok {
			if err := h.Renew(ctx, client); err != nil {
				return fmt.Errorf("plugin %s: %w", s.plugin.name, err)
			}
		}
	}
	return nil
}

// AuthOnPublish decides whether a message may be published, and applies the
// modifiers to p. It changes a copy of p.Properties.
func (c *Chain) AuthOnPublish(ctx context.Context, p *Publish) Result {
	var refusal Result
	if !c.AuthOnPublishBatched(ctx, p, func() {}, &refusal) {
		return refusal
	}
	return Allow()
}

// AuthOnPublishBatched is AuthOnPublish for a caller that delays its output. It calls beforeWait before each
// plugin that may wait, and sets refusal only if it returns false. Because it runs for every message, it does not
// return the large Result, and recovers from panics once instead of using guard.
func (c *Chain) AuthOnPublishBatched(ctx context.Context, p *Publish, beforeWait func(), refusal *Result) (isAllowed bool) {
	t := c.load()
	if t == nil {
		*refusal = exhausted("")
		return false
	}
	if isWriteDenied(t.denySources, &p.Client, p.Topic) {
		*refusal = refuseDenied()
		return false
	}
	if t.interests != (Interests{}) {
		return c.interceptPublish(ctx, t, p, beforeWait, refusal)
	}
	isAllowed = c.askPublishPlugins(ctx, t, p, beforeWait, refusal)
	p.IsTopicAllowed = isAllowed && t.decidesByTopic
	return isAllowed
}

// askPublishPlugins calls the plugins in their order.
func (c *Chain) askPublishPlugins(ctx context.Context, t *table, p *Publish, beforeWait func(), refusal *Result) (isAllowed bool) {
	var asked *plugin
	defer func() {
		if v := recover(); v != nil {
			*refusal, isAllowed = c.refusePanicked(asked, PointAuthOnPublish, v), false
		}
	}()
	cause := ""
	for i := range t.authOnPublish {
		s := &t.authOnPublish[i]
		asked = s.plugin
		var m *PublishModifiers
		var res Result
		answered := false
		if s.try != nil {
			m, res, answered = s.try.TryAuthOnPublish(p)
		}
		if !answered {
			if s.waits {
				beforeWait()
			}
			m, res = s.call.AuthOnPublish(ctx, p)
		}
		if res.Verdict == OK {
			if m != nil {
				if err := m.check(); err != nil {
					*refusal = c.invalid(s.plugin, PointAuthOnPublish, err)
					return false
				}
				m.apply(p)
				if m.Topic != nil && isWriteDenied(t.denySources, &p.Client, p.Topic) {
					*refusal = refuseDenied()
					return false
				}
			}
			return true
		}
		if res.Verdict != Next {
			*refusal = completeRefusal(res, s.plugin)
			return false
		}
		if cause == "" {
			cause = res.Cause
		}
	}
	*refusal = exhausted(cause)
	return false
}

// AuthOnSubscribe decides about the filters of a SUBSCRIBE, and writes changed
// filters and single refusals into s: with OK, s.Reasons may still refuse some
// filters. Plugins get all filters at once. If no plugin decides, they get the
// filters one by one, as if each had a SUBSCRIBE of its own [MQTT-3.8.4-5].
func (c *Chain) AuthOnSubscribe(ctx context.Context, s *Subscribe) Result {
	t := c.load()
	if t == nil {
		return exhausted("")
	}
	if s.Client.AcceptsWideFilters {
		s.grants = map[string]Grant{}
	}
	res, decided := c.authOnSubscribe(ctx, t, s)
	s.Cause = res.Cause
	if decided || len(s.Subscriptions) < 2 {
		return res
	}
	granted := false
	reasons := make([]packet.Reason, len(s.Subscriptions))
	subs := slices.Clone(s.Subscriptions)
	for i := range s.Subscriptions {
		one := *s
		one.Subscriptions = s.Subscriptions[i : i+1 : i+1]
		r, _ := c.authOnSubscribe(ctx, t, &one)
		if !r.Allowed() {
			reasons[i] = r.Reason
			continue
		}
		if one.Reasons == nil {
			one.Reasons = make([]packet.Reason, len(one.Subscriptions))
		}
		subs[i], reasons[i] = one.Subscriptions[0], one.Reasons[0]
		subs, reasons = append(subs, one.Subscriptions[1:]...), append(reasons, one.Reasons[1:]...)
		granted = granted || slices.Contains(one.Reasons, packet.Success)
	}
	if !granted {
		return res
	}
	s.Subscriptions, s.Reasons = subs, reasons
	return Allow()
}

// authOnSubscribe applies the deny rules, the plugins and the Interceptor. Unless decided, the filters may get different answers one by one.
func (c *Chain) authOnSubscribe(ctx context.Context, t *table, s *Subscribe) (res Result, decided bool) {
	if t.hasDeniedFilter(s) {
		return refuseDenied(), false // the other filters are then decided one by one
	}
	if t.asksPlugins(&s.Client) {
		res, decided = c.askSubscribePlugins(ctx, t, s)
		if !res.Allowed() || t.interests.Topics != AsksInterceptor {
			return res, decided
		}
	}
	return c.interceptSubscribe(t, s), true
}

// askSubscribePlugins calls the plugins in their order.
func (c *Chain) askSubscribePlugins(ctx context.Context, t *table, s *Subscribe) (res Result, decided bool) {
	cause, undecided := "", false
	for _, sub := range t.authOnSubscribe {
		m, res := guard(c, sub, PointAuthOnSubscribe, func(h AuthOnSubscribe) (*SubscribeModifiers, Result) {
			return h.AuthOnSubscribe(ctx, s)
		})
		if res.Verdict == OK && m != nil {
			if err := m.check(); err != nil {
				return c.invalid(sub.plugin, PointAuthOnSubscribe, err), true
			}
			m.apply(s)
		}
		if res.Verdict == OK {
			s.recordRuleGrant(sub.call)
		}
		if undecided { // an earlier plugin might have allowed it
			res.Undecided, res.Cause = true, cause
		}
		if res.Verdict != Next {
			return res, true
		}
		undecided = res.Undecided
		if undecided || cause == "" {
			cause = res.Cause
		}
	}
	if !undecided && t.grantWideFilter(s) {
		return Allow(), true
	}
	res = exhausted(cause)
	res.Undecided = undecided
	return res, false
}

// OnAuth makes one step of enhanced authentication and sets a.Answer. The reason
// of the result is 0x18 if another step follows, and 0 if the client is
// authenticated. A method that no plugin knows is refused with 0x8C
// [MQTT-4.12.0-1].
func (c *Chain) OnAuth(ctx context.Context, a *Auth) Result {
	t := c.load()
	if t == nil {
		return Deny(packet.BadAuthenticationMethod, "").Because(unknownMethod)
	}
	for _, s := range t.onAuth {
		if a.owner != nil && a.owner != s.plugin {
			continue
		}
		ans, res := guard(c, s, PointOnAuth, func(h OnAuth) (AuthAnswer, Result) { return h.OnAuth(ctx, a) })
		switch res.Verdict {
		case Next:
		case OK:
			if err := ans.check(); err != nil {
				return c.invalid(s.plugin, PointOnAuth, err)
			}
			a.Answer, a.State = ans, ans.State
			a.owner = s.plugin
			if ans.Continue {
				res.Reason = packet.ContinueAuthentication
			}
			return res
		default:
			return res
		}
	}
	return Deny(packet.BadAuthenticationMethod, "").Because(unknownMethod)
}

// OnDeliver lets plugins change a message before it is sent.
func (c *Chain) OnDeliver(ctx context.Context, d *Deliver) {
	t := c.load()
	if t == nil {
		return
	}
	for _, s := range t.onDeliver {
		m, res := guard(c, s, PointOnDeliver, func(h OnDeliver) (*DeliverModifiers, Result) {
			return h.OnDeliver(ctx, d)
		})
		if res.Verdict == OK && m != nil {
			if err := m.check(); err != nil {
				c.invalid(s.plugin, PointOnDeliver, err)
				return
			}
			m.apply(d)
		}
		if res.Verdict != Next {
			return
		}
	}
}

// OnUnsubscribe lets plugins replace the filters of an UNSUBSCRIBE.
func (c *Chain) OnUnsubscribe(ctx context.Context, u *Unsubscribe) {
	t := c.load()
	if t == nil {
		return
	}
	c.interceptUnsubscribe(u)
	for _, s := range t.onUnsubscribe {
		filters, res := guard(c, s, PointOnUnsubscribe, func(h OnUnsubscribe) ([]string, Result) {
			return h.OnUnsubscribe(ctx, u)
		})
		if res.Verdict == OK && filters != nil {
			if err := checkFilters(filters); err != nil {
				c.invalid(s.plugin, PointOnUnsubscribe, err)
				return
			}
			u.Filters = expandRewritten(u.Filters, filters)
		}
		if res.Verdict != Next {
			return
		}
	}
}

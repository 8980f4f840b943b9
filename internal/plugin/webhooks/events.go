package webhooks

import (
	"context"

	"github.com/mqadmin/mqadmin/internal/engine/hook"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/mqtt/packet"
	"github.com/mqadmin/mqadmin/internal/plugin/vernemq"
)

// AuthOnRegister implements hook.AuthOnRegister.
func (p *Plugin) AuthOnRegister(ctx context.Context, r *hook.Register) (*hook.RegisterModifiers, hook.Result) {
	version := r.Client.Version
	q := question{
		hook: vernemq.AuthOnRegister.Of(version), client: &r.Client, gone: r.Gone, failed: packet.ServerUnavailable,
		// VerneMQ's codes: 5 for MQTT 3, 0x86 for MQTT 5.
		refused: packet.NotAuthorized,
		body:    func(*endpoint) any { return newRegisterRequest(r) },
	}
	if version == packet.V5 {
		q.refused = packet.BadUserNameOrPassword
	}
	if !p.has(q.hook) {
		return nil, passFrom(q.hook)
	}
	q.sum = hashRequest(newRegisterRequest(r).withoutPort())
	return ask(ctx, p, &q, func(e *endpoint, a *answer) (*hook.RegisterModifiers, error) {
		if len(a.modifiers) == 0 {
			return nil, nil // nothing is changed
		}
		return vernemq.ParseRegister(a.modifiers, version, e.options())
	})
}

// TryAuthOnPublish implements hook.TryAuthOnPublish. It answers from the cache and builds no request.
func (p *Plugin) TryAuthOnPublish(r *hook.Publish) (*hook.PublishModifiers, hook.Result, bool) {
	at := vernemq.AuthOnPublish.Of(r.Client.Version)
	list := p.table.Load()[at]
	if len(list) == 0 {
		return nil, passFrom(at), true
	}
	g, cached := p.cache.get(list[0], hashPublish(r))
	if !cached {
		return nil, hook.Result{}, false
	}
	m, _ := g.(*hook.PublishModifiers)
	return m, hook.Allow(), true
}

// AuthOnPublish implements hook.AuthOnPublish.
func (p *Plugin) AuthOnPublish(ctx context.Context, r *hook.Publish) (*hook.PublishModifiers, hook.Result) {
	at := vernemq.AuthOnPublish.Of(r.Client.Version)
	if !p.has(at) {
		return nil, passFrom(at)
	}
	q := question{
		hook: at, client: &r.Client, sum: hashPublish(r), patient: !r.Will, failed: packet.NotAuthorized, refused: packet.NotAuthorized,
		body: func(e *endpoint) any { return newPublishRequest(r, e.Base64, e.NoPayload) },
	}
	version := r.Client.Version
	return ask(ctx, p, &q, func(e *endpoint, a *answer) (*hook.PublishModifiers, error) {
		if len(a.modifiers) == 0 {
			return nil, nil // nothing is changed
		}
		return vernemq.ParsePublish(a.modifiers, version, e.options())
	})
}

// AuthOnSubscribe implements hook.AuthOnSubscribe.
func (p *Plugin) AuthOnSubscribe(ctx context.Context, s *hook.Subscribe) (*hook.SubscribeModifiers, hook.Result) {
	version := s.Client.Version
	q := question{
		hook: vernemq.AuthOnSubscribe.Of(version), client: &s.Client, patient: true, failed: packet.NotAuthorized, refused: packet.NotAuthorized,
		body: func(*endpoint) any { return newSubscribeRequest(s, false) },
	}
	if !p.has(q.hook) {
		return nil, passFrom(q.hook)
	}
	q.sum = hashRequest(newSubscribeRequest(s, false))
	return ask(ctx, p, &q, func(_ *endpoint, a *answer) (*hook.SubscribeModifiers, error) {
		topics, err := a.filters()
		if err != nil || len(topics) == 0 {
			return nil, err
		}
		return vernemq.ParseSubscribe(topics, version)
	})
}

// OnAuth implements hook.OnAuth.
func (p *Plugin) OnAuth(ctx context.Context, a *hook.Auth) (hook.AuthAnswer, hook.Result) {
	q := question{
		hook: vernemq.OnAuth5, client: &a.Client, failed: packet.ServerUnavailable, refused: packet.NotAuthorized,
		body: func(*endpoint) any { return newAuthRequest(a) },
	}
	return ask(ctx, p, &q, func(e *endpoint, a *answer) (hook.AuthAnswer, error) {
		return vernemq.ParseAuth(a.modifiers, e.options())
	})
}

// OnDeliver implements hook.OnDeliver.
func (p *Plugin) OnDeliver(ctx context.Context, d *hook.Deliver) (*hook.DeliverModifiers, hook.Result) {
	version := d.Client.Version
	q := question{
		hook: vernemq.OnDeliver.Of(version), client: &d.Client,
		body: func(e *endpoint) any { return newDeliverRequest(d, e.Base64) },
	}
	return ask(ctx, p, &q, func(e *endpoint, a *answer) (*hook.DeliverModifiers, error) {
		if len(a.modifiers) == 0 {
			return nil, nil // nothing is changed
		}
		return vernemq.ParseDeliver(a.modifiers, version, e.options())
	})
}

// OnUnsubscribe implements hook.OnUnsubscribe.
func (p *Plugin) OnUnsubscribe(ctx context.Context, u *hook.Unsubscribe) ([]string, hook.Result) {
	q := question{
		hook: vernemq.OnUnsubscribe.Of(u.Client.Version), client: &u.Client,
		body: func(*endpoint) any { return newUnsubscribeRequest(u) },
	}
	return ask(ctx, p, &q, func(_ *endpoint, a *answer) ([]string, error) {
		topics, err := a.filters()
		if err != nil || len(topics) == 0 {
			return nil, err
		}
		return vernemq.ParseUnsubscribe(topics)
	})
}

// OnRegister implements hook.OnRegister.
func (p *Plugin) OnRegister(r *hook.Register) {
	p.notify(vernemq.OnRegister.Of(r.Client.Version), r.Client.ID, func(*endpoint) any { return newRegisteredRequest(r) })
}

// OnPublish implements hook.OnPublish.
func (p *Plugin) OnPublish(r *hook.Publish) {
	p.notify(vernemq.OnPublish.Of(r.Client.Version), r.Client.ID, func(e *endpoint) any { return newPublishRequest(r, e.Base64, false) })
}

// OnSubscribe implements hook.OnSubscribe.
func (p *Plugin) OnSubscribe(s *hook.Subscribe) {
	p.notify(vernemq.OnSubscribe.Of(s.Client.Version), s.Client.ID, func(*endpoint) any { return newSubscribeRequest(s, true) })
}

// OnOfflineMessage implements hook.OnOfflineMessage.
func (p *Plugin) OnOfflineMessage(m *hook.Message) {
	p.notify(vernemq.OnOfflineMessage, m.Session, func(e *endpoint) any { return newStoredRequest(m, e.Base64) })
}

// OnClientWakeup implements hook.OnClientWakeup.
func (p *Plugin) OnClientWakeup(id message.SessionID) { p.tellOf(vernemq.OnClientWakeup, id) }

// OnClientOffline implements hook.OnClientOffline.
func (p *Plugin) OnClientOffline(id message.SessionID) { p.tellOf(vernemq.OnClientOffline, id) }

// OnClientGone implements hook.OnClientGone.
func (p *Plugin) OnClientGone(id message.SessionID) { p.tellOf(vernemq.OnClientGone, id) }

// OnSessionExpired implements hook.OnSessionExpired.
func (p *Plugin) OnSessionExpired(id message.SessionID) { p.tellOf(vernemq.OnSessionExpired, id) }

// tellOf notifies the endpoints of a hook that is about a session and nothing else.
func (p *Plugin) tellOf(at vernemq.Hook, id message.SessionID) {
	p.notify(at, id, func(*endpoint) any { return sessionFields{id.Mountpoint, id.ClientID} })
}

// notify notifies all endpoints of a hook. It makes the body before it returns, as its data is
// valid only during the call.
func (p *Plugin) notify(at vernemq.Hook, id message.SessionID, body func(*endpoint) any) {
	for _, e := range p.table.Load()[at] {
		p.notices.add(e, id, encode(body(e)))
	}
}

// has reports whether an endpoint is registered for the hook.
func (p *Plugin) has(at vernemq.Hook) bool { return len(p.table.Load()[at]) > 0 }

// options returns the format of modifiers for the endpoint.
func (e *endpoint) options() vernemq.Format {
	return vernemq.Format{Base64: true, PlainPayload: !e.Base64, Replace: true}
}

package lua

import (
	"context"
	"errors"

	gopher "github.com/yuin/gopher-lua"

	"github.com/mqadmin/mqadmin/internal/engine/hook"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/mqtt/packet"
	"github.com/mqadmin/mqadmin/internal/plugin/lua/vm"
	"github.com/mqadmin/mqadmin/internal/plugin/vernemq"
)

// argument returns the argument of a hook function.
type argument func(*state) gopher.LValue

// ask calls the scripts of a hook until one decides: true allows, false refuses, a table
// allows with modifiers, and everything else leaves the decision to the next one. A script that fails refuses.
func ask[M any](ctx context.Context, e *Engine, h vernemq.Hook, c *hook.Client, arg argument, modifiers func(any) (M, error)) (M, hook.Result) {
	var none M
	for _, s := range e.table.Load()[h] {
		m, verdict := none, hook.Next
		err := s.call(ctx, h, c, arg, func(st *state, v gopher.LValue) error {
			switch v := v.(type) {
			case gopher.LBool:
				verdict = hook.Refuse
				if v {
					verdict = hook.OK
				}
			case *gopher.LTable:
				result, err := st.toGo(v)
				if err == nil {
					m, err = modifiers(result)
				}
				if err != nil {
					return &answerError{err}
				}
				verdict = hook.OK
			}
			return nil
		})
		switch {
		case err != nil:
			return none, hook.Deny(failureReason(h, err), "").Because("script " + s.path + " failed: " + err.Error()).AsUndecided()
		case verdict == hook.OK:
			return m, hook.Allow()
		case verdict == hook.Refuse:
			return none, hook.Deny(refusalReason(h), "").Because("script " + s.path + " refused the request")
		}
	}
	return none, hook.Pass()
}

// refusalReason returns the reason code for the result false.
func refusalReason(h vernemq.Hook) packet.Reason {
	if h == vernemq.AuthOnRegister || h == vernemq.AuthOnRegister5 {
		return packet.BadUserNameOrPassword
	}
	return packet.NotAuthorized
}

// failureReason returns the reason code for a failed call. If the client is not the cause, the code makes it try again.
func failureReason(h vernemq.Hook, err error) packet.Reason {
	if _, invalid := errors.AsType[*answerError](err); invalid {
		return refusalReason(h)
	}
	switch {
	case errors.Is(err, errBusy):
		return packet.ServerBusy
	case errors.Is(err, errLoadFailed), errors.Is(err, vm.ErrTimeout), errors.Is(err, vm.ErrMemory):
		return packet.ServerUnavailable
	}
	return packet.NotAuthorized
}

// notify calls all scripts of a hook. Their results are ignored.
func (e *Engine) notify(h vernemq.Hook, c *hook.Client, arg argument) {
	for _, s := range e.table.Load()[h] {
		_ = s.call(e.life, h, c, arg, func(*state, gopher.LValue) error { return nil }) // logged
	}
}

// AuthOnRegister implements the hook.
func (e *Engine) AuthOnRegister(ctx context.Context, r *hook.Register) (*hook.RegisterModifiers, hook.Result) {
	version := r.Client.Version
	m, res := ask(ctx, e, vernemq.AuthOnRegister.Of(version), &r.Client,
		func(st *state) gopher.LValue { return st.newRegisterArgument(r) },
		func(v any) (*hook.RegisterModifiers, error) { return registerAnswer(v, version) })
	if h, ok := e.behind.Load().hooks.(hook.AuthOnRegister); ok && res.Verdict == hook.Next {
		return h.AuthOnRegister(ctx, r)
	}
	return m, res
}

// TryAuthOnPublish implements hook.TryAuthOnPublish. It answers if no script has to run and the plugin behind
// the scripts does not have to wait.
func (e *Engine) TryAuthOnPublish(p *hook.Publish) (*hook.PublishModifiers, hook.Result, bool) {
	entry, known := e.o.Rights.Lookup(&p.Client)
	if !known && len(e.table.Load()[vernemq.AuthOnPublish.Of(p.Client.Version)]) > 0 {
		return nil, hook.Result{}, false
	}
	switch behind := e.behind.Load().hooks.(type) {
	case hook.TryAuthOnPublish:
		return behind.TryAuthOnPublish(p)
	case hook.AuthOnPublish:
		return nil, hook.Result{}, false
	}
	if !known {
		return nil, hook.Pass(), true
	}
	m, res := entry.Publish(p)
	return m, res, true
}

// AuthOnPublish implements the hook. A client with an entry in auth_cache is decided about
// by that alone.
func (e *Engine) AuthOnPublish(ctx context.Context, p *hook.Publish) (*hook.PublishModifiers, hook.Result) {
	h, behind := e.behind.Load().hooks.(hook.AuthOnPublish)
	if entry, known := e.o.Rights.Lookup(&p.Client); known {
		if behind { // it may have to renew them
			return h.AuthOnPublish(ctx, p)
		}
		return entry.Publish(p)
	}
	m, res := ask(ctx, e, vernemq.AuthOnPublish.Of(p.Client.Version), &p.Client,
		func(st *state) gopher.LValue { return st.newPublishArgument(p) },
		func(v any) (*hook.PublishModifiers, error) { return publishAnswer(v, p.Client.Version) })
	if behind && res.Verdict == hook.Next {
		return h.AuthOnPublish(ctx, p)
	}
	return m, res
}

// AuthOnSubscribe implements the hook, with auth_cache as AuthOnPublish.
func (e *Engine) AuthOnSubscribe(ctx context.Context, s *hook.Subscribe) (*hook.SubscribeModifiers, hook.Result) {
	h, behind := e.behind.Load().hooks.(hook.AuthOnSubscribe)
	if entry, known := e.o.Rights.Lookup(&s.Client); known {
		if behind { // it may have to renew them
			return h.AuthOnSubscribe(ctx, s)
		}
		return entry.Subscribe(s)
	}
	m, res := ask(ctx, e, vernemq.AuthOnSubscribe.Of(s.Client.Version), &s.Client,
		func(st *state) gopher.LValue { return st.newSubscribeArgument(s, false) },
		func(v any) (*hook.SubscribeModifiers, error) { return subscribeAnswer(v, s.Client.Version) })
	if behind && res.Verdict == hook.Next {
		return h.AuthOnSubscribe(ctx, s)
	}
	return m, res
}

// Renew implements hook.Renewer.
func (e *Engine) Renew(ctx context.Context, c *hook.Client) error {
	if h, ok := e.behind.Load().hooks.(hook.Renewer); ok {
		return h.Renew(ctx, c)
	}
	return nil
}

// OnUnsubscribe implements the hook. Unless a script replaces the filters, cached rights rewrite them as for SUBSCRIBE.
func (e *Engine) OnUnsubscribe(ctx context.Context, u *hook.Unsubscribe) ([]string, hook.Result) {
	filters, res := ask(ctx, e, vernemq.OnUnsubscribe.Of(u.Client.Version), &u.Client,
		func(st *state) gopher.LValue { return st.newUnsubscribeArgument(u) },
		func(v any) ([]string, error) { return unsubscribeAnswer(v, u.Client.Version) })
	if filters != nil {
		return filters, res
	}
	decided := res
	if filters, res = e.o.Rights.OnUnsubscribe(ctx, u); res.Verdict != hook.Next {
		return filters, res
	}
	if h, ok := e.behind.Load().hooks.(hook.OnUnsubscribe); ok && decided.Verdict == hook.Next {
		return h.OnUnsubscribe(ctx, u)
	}
	return nil, decided
}

// OnDeliver implements the hook.
func (e *Engine) OnDeliver(ctx context.Context, d *hook.Deliver) (*hook.DeliverModifiers, hook.Result) {
	return ask(ctx, e, vernemq.OnDeliver.Of(d.Client.Version), &d.Client,
		func(st *state) gopher.LValue { return st.newDeliverArgument(d) },
		func(v any) (*hook.DeliverModifiers, error) { return deliverAnswer(v, d.Client.Version) })
}

// OnAuth implements the hook.
func (e *Engine) OnAuth(ctx context.Context, a *hook.Auth) (hook.AuthAnswer, hook.Result) {
	m, res := ask(ctx, e, vernemq.OnAuth5, &a.Client, func(st *state) gopher.LValue { return st.newAuthArgument(a) }, authAnswer)
	if h, ok := e.behind.Load().hooks.(hook.OnAuth); ok && res.Verdict == hook.Next {
		return h.OnAuth(ctx, a)
	}
	return m, res
}

// OnRegister implements the hook.
func (e *Engine) OnRegister(r *hook.Register) {
	e.notify(vernemq.OnRegister.Of(r.Client.Version), &r.Client, func(st *state) gopher.LValue { return st.newRegisteredArgument(r) })
	if h, ok := e.behind.Load().hooks.(hook.OnRegister); ok {
		h.OnRegister(r)
	}
}

// OnPublish implements the hook.
func (e *Engine) OnPublish(p *hook.Publish) {
	e.notify(vernemq.OnPublish.Of(p.Client.Version), &p.Client, func(st *state) gopher.LValue { return st.newPublishArgument(p) })
}

// OnSubscribe implements the hook.
func (e *Engine) OnSubscribe(s *hook.Subscribe) {
	e.notify(vernemq.OnSubscribe.Of(s.Client.Version), &s.Client, func(st *state) gopher.LValue { return st.newSubscribeArgument(s, true) })
}

// OnOfflineMessage implements the hook.
func (e *Engine) OnOfflineMessage(m *hook.Message) {
	e.notify(vernemq.OnOfflineMessage, nil, func(st *state) gopher.LValue { return st.newStoredArgument(m) })
}

// OnClientWakeup implements the hook.
func (e *Engine) OnClientWakeup(id message.SessionID) {
	e.notify(vernemq.OnClientWakeup, nil, func(st *state) gopher.LValue { return st.newSessionArgument(id) })
}

// OnClientOffline implements the hook.
func (e *Engine) OnClientOffline(id message.SessionID) {
	e.forget(id, vernemq.OnClientOffline)
	if h, ok := e.behind.Load().hooks.(hook.OnClientOffline); ok {
		h.OnClientOffline(id)
	}
}

// OnClientGone implements the hook.
func (e *Engine) OnClientGone(id message.SessionID) {
	e.forget(id, vernemq.OnClientGone)
	if h, ok := e.behind.Load().hooks.(hook.OnClientGone); ok {
		h.OnClientGone(id)
	}
}

// OnSessionExpired implements the hook.
func (e *Engine) OnSessionExpired(id message.SessionID) {
	e.forget(id, vernemq.OnSessionExpired)
	if h, ok := e.behind.Load().hooks.(hook.OnSessionExpired); ok {
		h.OnSessionExpired(id)
	}
}

// forget ends the rights that a script gave to a session without being called by it.
func (e *Engine) forget(id message.SessionID, h vernemq.Hook) {
	e.o.Rights.Remove(id)
	e.notify(h, nil, func(st *state) gopher.LValue { return st.newSessionArgument(id) })
}

// isUsedBehind reports whether the plugin behind the scripts uses a hook, as the registry would.
func (e *Engine) isUsedBehind(at hook.Point) bool {
	if s, ok := e.behind.Load().hooks.(hook.Selective); ok && !s.Uses(at) {
		return false
	}
	var ok bool
	switch at {
	case hook.PointAuthOnRegister:
		_, ok = e.behind.Load().hooks.(hook.AuthOnRegister)
	case hook.PointAuthOnPublish:
		_, ok = e.behind.Load().hooks.(hook.AuthOnPublish)
	case hook.PointAuthOnSubscribe:
		_, ok = e.behind.Load().hooks.(hook.AuthOnSubscribe)
	case hook.PointOnAuth:
		_, ok = e.behind.Load().hooks.(hook.OnAuth)
	case hook.PointOnRegister:
		_, ok = e.behind.Load().hooks.(hook.OnRegister)
	case hook.PointOnUnsubscribe:
		_, ok = e.behind.Load().hooks.(hook.OnUnsubscribe)
	case hook.PointOnClientOffline:
		_, ok = e.behind.Load().hooks.(hook.OnClientOffline)
	case hook.PointOnClientGone:
		_, ok = e.behind.Load().hooks.(hook.OnClientGone)
	case hook.PointOnSessionExpired:
		_, ok = e.behind.Load().hooks.(hook.OnSessionExpired)
	default: // messages need no log line
	}
	return ok
}

// Waits implements hook.Waits: a hook that scripts have may take its time.
func (e *Engine) Waits(at hook.Point) bool {
	if e.hasScript(at) {
		return true
	}
	if w, ok := e.behind.Load().hooks.(hook.Waits); ok {
		return w.Waits(at)
	}
	_, prompt := e.behind.Load().hooks.(hook.Prompt)
	return !prompt && e.isUsedBehind(at)
}

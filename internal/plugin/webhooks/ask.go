package webhooks

import (
	"context"
	"errors"
	"time"

	"github.com/mqadmin/mqadmin/internal/engine/hook"
	"github.com/mqadmin/mqadmin/internal/mqtt/packet"
	"github.com/mqadmin/mqadmin/internal/plugin/vernemq"
)

// question is one call of a hook with a decision.
type question struct {
	hook   vernemq.Hook
	client *hook.Client
	// sum identifies the question in the cache.
	sum fingerprint
	// body returns the request.
	body func(*endpoint) any
	// patient: the client is connected and shall not lose its connection because an
	// endpoint is started again. It waits for up to Config.OutageTimeout.
	patient bool
	// gone reports whether the client has hung up; nil when that does not matter.
	gone func() bool
	// failed and refused are the reason codes for the client.
	failed, refused packet.Reason
}

// ask calls the endpoints of a hook until one decides. read turns an answer into
// modifiers.
func ask[M any](ctx context.Context, p *Plugin, q *question, read func(*endpoint, *answer) (M, error)) (M, hook.Result) {
	var none M
	for _, e := range p.table.Load()[q.hook] {
		if isCached(q.hook) {
			if g, ok := p.cache.get(e, q.sum); ok {
				m, _ := g.(M)
				return m, hook.Allow()
			}
			e.misses.Add(1)
		}
		epoch := p.cache.epoch.Load()
		a, err := p.consult(ctx, e, q)
		var m M
		if err == nil && a.verdict == hook.OK {
			if m, err = read(e, a); err != nil {
				err = &fault{text: "the response has invalid modifiers: " + err.Error() + "; fix the endpoint"}
			}
		}
		switch {
		case err != nil:
			return none, p.fail(e, q, err)
		case a.verdict == hook.Next:
			continue
		case a.verdict == hook.Refuse:
			p.count.refusals.Inc()
			p.count.of[q.hook].errors.Inc()
			return none, hook.Deny(q.refused, "").Because("webhook " + e.target.shown + " refused the request: " + a.text)
		}
		if a.keep > 0 && isCached(q.hook) {
			p.cache.put(e, q, m, a.keep, epoch)
		}
		return m, hook.Allow()
	}
	return none, hook.Pass()
}

// fail returns the result if no endpoint has answered.
func (p *Plugin) fail(e *endpoint, q *question, err error) hook.Result {
	var f *fault
	if errors.As(err, &f) && !f.clientLeft {
		p.count.failures.Inc()
		if !f.counted && !f.skipped {
			p.count.of[q.hook].errors.Inc()
		}
		e.target.logFailure(p.log, e.hook, f)
	}
	return hook.Deny(q.failed, "").Because("webhook " + e.target.shown + ": " + err.Error()).AsUndecided()
}

// consult asks one endpoint. Its errors are faults.
func (p *Plugin) consult(ctx context.Context, e *endpoint, q *question) (*answer, error) {
	body := encode(q.body(e))
	if q.gone != nil {
		var stop func()
		ctx, stop = untilGone(ctx, q.gone)
		defer stop()
	}
	for {
		a, err := p.attempt(ctx, e, body)
		if err == nil || !q.patient || !err.isDown || ctx.Err() != nil {
			return a, asError(err)
		}
		c := p.client.Load()
		if !e.target.isOutageShorterThan(c.OutageTimeout) {
			return nil, err
		}
		select {
		case <-ctx.Done():
			return nil, err
		case <-time.After(c.RetryInterval):
		}
	}
}

// asError keeps a nil fault from becoming an error that is not nil.
func asError(f *fault) error {
	if f == nil {
		return nil
	}
	return f
}

// attempt asks the endpoint once.
func (p *Plugin) attempt(ctx context.Context, e *endpoint, body []byte) (*answer, *fault) {
	r, f := p.call(ctx, e, body)
	if f != nil {
		return nil, f
	}
	a, err := parseAnswer(r.body)
	if err != nil {
		return nil, &fault{text: err.Error() + "; fix the endpoint"}
	}
	a.keep = maxAge(r.header)
	return a, nil
}

// call makes one request, unless the endpoint's circuit is open.
func (p *Plugin) call(ctx context.Context, e *endpoint, body []byte) (*reply, *fault) {
	c := p.client.Load()
	if !e.target.breaker.Allow(c.RetryInterval) {
		p.count.skipped.Inc()
		return nil, e.target.openFault()
	}
	started := time.Now()
	r, f := c.post(ctx, e, body)
	p.count.countCall(e.hook, len(body), time.Since(started), f)
	switch {
	case f == nil, !f.isDown && !f.clientLeft: // it answers, be it nonsense
		if e.target.recordSuccess() {
			p.log.Info("webhook endpoint is available again", "endpoint", e.target.shown)
		}
	case f.isDown && e.target.breaker.RecordFailure(f, c.MaxFailures):
		p.log.Warn("webhook endpoint has failed several times in a row, and the broker retries it periodically. "+
			"Until the endpoint responds, the broker immediately refuses clients that need it, and queues its notifications",
			"endpoint", e.target.shown, "failures", c.MaxFailures)
	}
	if f != nil && !f.clientLeft {
		e.target.logFailure(p.log, e.hook, f)
	}
	return r, f
}

// goneInterval is how often a client that waits for an answer is looked at.
const goneInterval = 200 * time.Millisecond

// errGone is the cause of a context that ended with its client.
var errGone = errors.New("the client has disconnected")

// untilGone returns a context that ends when the client hangs up.
func untilGone(ctx context.Context, gone func() bool) (context.Context, func()) {
	ctx, cancel := context.WithCancelCause(ctx)
	go func() {
		tick := time.NewTicker(goneInterval)
		defer tick.Stop()
		for {
			select {
			case <-ctx.Done():
				return
			case <-tick.C:
				if gone() {
					cancel(errGone)
					return
				}
			}
		}
	}()
	return ctx, func() { cancel(nil) }
}

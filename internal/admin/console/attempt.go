package console

import (
	"context"
	"sync/atomic"
	"time"

	lru "github.com/hashicorp/golang-lru/v2"
)

const (
	// keptAttempts is how many sent forms a node remembers.
	keptAttempts = 4096
	// attemptGrace is how long an action goes on without a browser. A double click ends the first request just before the second begins.
	attemptGrace = 10 * time.Second
)

// attempts lets a form that is sent again get the result of the first time.
type attempts struct{ byForm *lru.Cache[string, *attempt] }

type attempt struct {
	ctx      context.Context //nolint:containedctx // it outlives the request
	cancel   context.CancelFunc
	watchers atomic.Int32
	done     chan struct{} // closed when result is set
	result   result
}

func newAttempts() attempts {
	byForm, _ := lru.New[string, *attempt](keptAttempts) // the size is positive
	return attempts{byForm}
}

// runOnce calls perform only for the first request with some key, and returns its result to all of them.
func (all attempts) runOnce(r *request, key string, perform func(*request) result) result {
	a := &attempt{done: make(chan struct{})}
	a.ctx, a.cancel = context.WithCancel(context.WithoutCancel(r.Context()))
	first, isRepeated, _ := all.byForm.PeekOrAdd(key, a)
	if isRepeated {
		a = first
	}
	a.watchers.Add(1)
	context.AfterFunc(r.Context(), a.leave)
	if !isRepeated {
		a.run(r, perform)
	}
	<-a.done
	res := a.result
	if a.ctx.Err() != nil {
		res.response = nil // the Back button must not show a secret to the next person at that screen
	}
	return res
}

func (a *attempt) run(r *request, perform func(*request) result) {
	defer close(a.done)
	a.result = perform(r.withContext(a.ctx))
}

func (a *attempt) leave() {
	a.watchers.Add(-1)
	time.AfterFunc(attemptGrace, func() {
		if a.watchers.Load() == 0 {
			a.cancel()
		}
	})
}

package dbpool

import (
	"context"
	"errors"
	"sync"
	"time"

	"github.com/mqadmin/mqadmin/internal/base/backoff"
	"github.com/mqadmin/mqadmin/internal/base/cadence"
	"github.com/mqadmin/mqadmin/internal/base/outbound"
)

const (
	// probeInterval is the pause between two probes of an unreachable database, so that clients can
	// log in within a second after its return.
	probeInterval = 250 * time.Millisecond
	// maxProbes is how many probes may be under way: a host without power answers none, and
	// none must keep the next one from beginning.
	maxProbes = 8
	// maxHandshakePause is the longest pause between probes whose TLS handshake fails. MySQL blocks
	// a host after 100 broken handshakes in a row (max_connect_errors).
	maxHandshakePause = time.Minute
	// shrinkTime is how long the pool stays smaller after the server has refused a further connection.
	shrinkTime = 5 * time.Second
)

// errClosed is the cause of errors after Close.
var errClosed = errors.New("the connection pool was closed because its settings changed or the plugin was disabled")

// link bounds the calls to a database and knows whether it is reachable.
type link struct {
	places   chan struct{} // taken by calls under way, and by shrinkPool
	timeout  time.Duration
	ping     func(ctx context.Context) error
	explain  func(err error) *Error
	onChange func(err error)

	ctx          context.Context // ends with close
	end          context.CancelFunc
	probes       sync.WaitGroup
	breaker      outbound.Breaker // open while the database is down; changed under mu
	mu           sync.Mutex       // guards the fields below
	probing      bool
	closed       bool
	withheld     int       // places that shrinkPool has taken
	refusedSince time.Time // since when every call has met the connection limit; zero otherwise
}

func newLink(s Settings, ping func(context.Context) error, explain func(error) *Error) *link {
	l := &link{places: make(chan struct{}, s.poolSize()), timeout: s.timeout(), ping: ping, explain: explain, onChange: s.OnChange}
	if l.onChange == nil {
		l.onChange = func(error) {}
	}
	l.ctx, l.end = context.WithCancel(context.Background())
	return l
}

// close ends the probes. Calls under way finish.
func (l *link) close() {
	l.mu.Lock()
	l.closed = true
	l.mu.Unlock()
	l.end()
	l.probes.Wait()
}

// do makes a call when there is a connection for it. The wait ends with ctx; the call
// itself goes on, because a connection that is torn down has to be made again. A call for which
// the server has refused a new connection is repeated. Errors are of type *Error, or ctx's.
func (l *link) do(ctx context.Context, call func(ctx context.Context) error) error {
	for {
		if err := l.outage(); err != nil {
			return err
		}
		select {
		case l.places <- struct{}{}:
		case <-ctx.Done():
			return ctx.Err()
		}
		if isDone, err := l.usePlace(ctx, call); isDone {
			return err
		}
	}
}

// usePlace makes a call in a place that the caller has taken, and gives the place up. Unless
// isDone, the call has not reached the server and needs another place.
func (l *link) usePlace(ctx context.Context, call func(ctx context.Context) error) (isDone bool, _ error) {
	isWithheld := false
	defer func() {
		if !isWithheld {
			<-l.places
		}
	}()
	if err := l.outage(); err != nil { // noticed while this call waited
		return true, err
	}
	limited, cancel := context.WithTimeout(context.WithoutCancel(ctx), l.timeout)
	defer cancel()
	var e *Error
	if err := call(limited); err != nil {
		e = l.classifyError(err)
	}
	isRefused := e != nil && e.Kind == ConnectionLimit
	refusedFor := l.trackRefusals(isRefused)
	switch {
	case e == nil:
		return true, nil
	case isRefused && refusedFor < l.timeout:
		if isWithheld = l.shrinkPool(); !isWithheld {
			cadence.Pause(ctx, probeInterval)
		}
		return false, nil
	case e.Kind == Slow || e.Kind.isOutage():
		l.startProbing(e)
	}
	return true, e
}

// trackRefusals records the outcome of a call, and returns for how long all calls have met the
// connection limit of the server.
func (l *link) trackRefusals(isRefused bool) time.Duration {
	l.mu.Lock()
	defer l.mu.Unlock()
	if !isRefused {
		l.refusedSince = time.Time{}
		return 0
	}
	if l.refusedSince.IsZero() {
		l.refusedSince = time.Now()
	}
	return time.Since(l.refusedSince)
}

// shrinkPool withholds the caller's place for shrinkTime, so that calls wait for the connections
// that exist. It reports false for the last place.
func (l *link) shrinkPool() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.withheld == cap(l.places)-1 {
		return false
	}
	l.withheld++
	time.AfterFunc(shrinkTime, func() {
		l.mu.Lock()
		defer l.mu.Unlock()
		l.withheld--
		<-l.places
	})
	return true
}

func (l *link) classifyError(err error) *Error {
	if e, ok := errors.AsType[*Error](err); ok {
		return e
	}
	if e := l.explain(err); e != nil {
		return e
	}
	switch {
	case errors.Is(err, context.DeadlineExceeded):
		return &Error{Kind: Slow, Err: err}
	case isHandshakeError(err):
		return &Error{Kind: Handshake, Err: err}
	}
	return &Error{Kind: Away, Err: err}
}

// outage returns why the database is down, or nil if it is up.
func (l *link) outage() error {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.closed {
		return &Error{Kind: Away, Err: errClosed}
	}
	return l.breaker.Err()
}

// startProbing probes the database until it responds. It counts as down meanwhile, unless e is a timeout: a single
// query may be slow.
func (l *link) startProbing(e *Error) {
	if e.Kind.isOutage() {
		l.markDown(e)
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.probing || l.closed {
		return
	}
	l.probing = true
	l.probes.Go(l.probe)
}

// markDown records the error of an unreachable database, and reports it if it is a new one.
func (l *link) markDown(e *Error) {
	l.mu.Lock()
	previous, wasDown := errors.AsType[*Error](l.breaker.Err())
	isNew := !l.closed && (!wasDown || previous.Kind != e.Kind)
	if !l.closed {
		l.breaker.RecordFailure(e, 1)
	}
	l.mu.Unlock()
	if isNew {
		l.onChange(e)
	}
}

// probe tries the database until it answers. Each probe has as much time as a call.
func (l *link) probe() {
	ctx, cancel := context.WithCancel(l.ctx)
	defer cancel()
	results := make(chan error, maxProbes)
	running, pause := 0, probeInterval
	next := time.NewTimer(0)
	defer next.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case <-next.C:
			if running < maxProbes {
				running++
				l.probes.Go(func() {
					limited, cancel := context.WithTimeout(ctx, l.timeout)
					defer cancel()
					results <- l.ping(limited)
				})
			}
			next.Reset(max(pause, l.timeout/maxProbes)) // in case this probe hangs
		case err := <-results:
			running--
			e := l.findOutage(err)
			if e == nil {
				l.markUp()
				return
			}
			l.markDown(e)
			if pause = backoff.Next(pause, probeInterval, maxHandshakePause); e.Kind != Handshake {
				pause = probeInterval
			}
			next.Reset(pause)
		}
	}
}

// findOutage returns the outage that the result of a probe shows, or nil. A server that refuses
// only the probe's command has answered.
func (l *link) findOutage(err error) *Error {
	if err == nil {
		return nil
	}
	switch e := l.classifyError(err); {
	case e.Kind == Slow:
		return &Error{Kind: Away, Err: e.Err}
	case e.Kind == ConnectionLimit && l.outage() == nil: // slow calls occupy the connections
		return nil
	case e.Kind.isOutage():
		return e
	}
	return nil
}

// markUp records that the database responds again.
func (l *link) markUp() {
	l.mu.Lock()
	wasDown := l.breaker.RecordSuccess()
	l.probing, l.refusedSince = false, time.Time{}
	l.mu.Unlock()
	if wasDown {
		l.onChange(nil)
	}
}

package session

import (
	"cmp"
	"errors"
	"slices"
	"sync"
	"time"

	"github.com/mqadmin/mqadmin/internal/base/budget"
	"github.com/mqadmin/mqadmin/internal/netio"
)

// Reasons for which a CONNECT is not registered.
var (
	errBusy       = errors.New("more clients are connecting than the cluster can register within max_connect_wait")
	errClientGone = errors.New("the client closed the connection while its CONNECT was waiting")
)

// sweepInterval is the time between two checks of the waiting CONNECTs.
const sweepInterval = 500 * time.Millisecond

// admission limits the registrations that are in progress, because a command cannot be cancelled once it is proposed.
// Further CONNECTs wait here, and the newest is admitted first. In the order of arrival, a long line would make every
// client give up just before its turn, and their retries would keep the line that long.
type admission struct {
	settings func() *Settings

	mu      sync.Mutex // guards the fields below
	running int
	// cut is the number of places by which adaptLimit has lowered max_concurrent_connects.
	cut float64

	waiting []*waitingConnect // the oldest first
	sweeper *time.Timer       // nil unless CONNECTs have waited since the last sweep
	// admitted counts the waiting CONNECTs that were admitted since the last sweep. mostAdmitted is its highest value
	// since the line has formed, and sweeps is the number of its values above 0.
	admitted, mostAdmitted, sweeps int
}

type waitingConnect struct {
	deadline time.Time
	isGone   func() bool
	answer   chan error // has room for the one answer
}

// awaitAdmission returns when c may register its session. It has to call release when the cluster has answered.
func (c *conn) awaitAdmission() (release func(), err error) {
	if c.listener.IsTrusted {
		return func() {}, nil
	}
	if c.m.cfg.Budget.Pressure() == budget.Exhausted {
		if isAdmitted := c.admitDespiteMemory(); !isAdmitted {
			c.m.count.refusedForMemory.Inc()
			return nil, ErrNoMemory
		}
	}
	if err := c.m.admission.acquire(c.isGone); err != nil {
		c.m.count.connectsShed.Inc()
		return nil, err
	}
	return sync.OnceFunc(c.m.admission.release), nil
}

func (c *conn) isGone() bool { return c.closed.Load() || netio.PeerClosed(c.NetConn()) }

// acquire waits for a turn. It asks isGone only after a wait: a client may send its messages right behind CONNECT and close.
func (a *admission) acquire(isGone func() bool) error {
	a.mu.Lock()
	if a.hasRoom() {
		a.running++
		a.mu.Unlock()
		return nil
	}
	w := &waitingConnect{deadline: time.Now().Add(a.settings().MaxConnectWait), isGone: isGone, answer: make(chan error, 1)}
	a.waiting = append(a.waiting, w)
	if a.sweeper == nil {
		a.sweeper = time.AfterFunc(sweepInterval, a.sweep)
	}
	a.mu.Unlock()
	err := <-w.answer
	if err == nil && isGone() {
		a.release()
		return errClientGone
	}
	return err
}

// hasRoom reports whether one more registration may begin. The caller has locked a.mu.
func (a *admission) hasRoom() bool {
	limit := a.settings().MaxConcurrentConnects
	return limit <= 0 || a.running < limit-min(int(a.cut), limit-1)
}

// slowRegistration is the duration from which a client that has closed is taken to have given up.
const slowRegistration = 750 * time.Millisecond

// adaptLimit is called after each registration. On a slow node, even the admitted clients wait so long for each other that they give up.
// Each client that does lowers the limit by half a place, so the limit halves if all of them do, down to a sixteenth. Other
// registrations raise it again. A long duration alone does not lower it, because a slow disk needs large batches.
func (a *admission) adaptLimit(took time.Duration, isGone func() bool) {
	var change float64
	switch {
	case took < slowRegistration:
		change = -0.5
	case isGone():
		change = 0.5
	default:
		change = -1.0 / 16
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	a.cut = min(max(a.cut+change, 0), float64(a.settings().MaxConcurrentConnects)*15/16)
}

// release passes a turn on to the newest waiting CONNECT.
func (a *admission) release() {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.running--
	for last := len(a.waiting) - 1; last >= 0 && a.hasRoom(); last-- {
		a.waiting[last].answer <- nil
		a.waiting = slices.Delete(a.waiting, last, last+1)
		a.running++
		a.admitted++
	}
}

func (a *admission) countWaiting() int64 {
	a.mu.Lock()
	defer a.mu.Unlock()
	return int64(len(a.waiting))
}

// findGone returns errClientGone for each waiting CONNECT whose client has closed. It makes its system calls without the lock.
func (a *admission) findGone() map[*waitingConnect]error {
	a.mu.Lock()
	list := slices.Clone(a.waiting)
	a.mu.Unlock()
	gone := map[*waitingConnect]error{}
	for _, w := range list {
		if w.isGone() {
			gone[w] = errClientGone
		}
	}
	return gone
}

// sweep refuses the CONNECTs whose clients have closed, and those whose turn would come too late.
func (a *admission) sweep() {
	gone := a.findGone()
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.admitted > 0 {
		a.mostAdmitted = max(a.mostAdmitted, a.admitted)
		a.admitted = 0
		a.sweeps++
	}
	var kept []*waitingConnect
	for _, w := range slices.Backward(a.waiting) {
		if gone[w] != nil || a.estimateWait(len(kept)) >= time.Until(w.deadline) {
			w.answer <- cmp.Or(gone[w], errBusy)
		} else {
			kept = append(kept, w)
		}
	}
	slices.Reverse(kept)
	a.waiting = kept
	if len(kept) > 0 {
		a.sweeper.Reset(sweepInterval)
	} else {
		a.sweeper = nil
		a.mostAdmitted, a.sweeps = 0, 0
	}
}

// estimateWait returns how long the admission of n CONNECTs takes at the best rate so far. The first interval says little,
// because it may have been spent on an election. The caller has locked a.mu.
func (a *admission) estimateWait(n int) time.Duration {
	if a.sweeps < 2 {
		return 0
	}
	return sweepInterval * time.Duration(n/a.mostAdmitted)
}

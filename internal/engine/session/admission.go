package session

import (
	"cmp"
	"errors"
	"slices"
	"sync"
	"time"

	"github.com/mqadmin/mqadmin/internal/base/budget"
	"github.com/mqadmin/mqadmin/internal/engine/queue"
	"github.com/mqadmin/mqadmin/internal/mqtt/packet"
	"github.com/mqadmin/mqadmin/internal/mqtt/topic"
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

// A node whose memory is used up still needs workers for its waiting jobs, but a CONNECT does not show whether a new client is one. Such
// a node admits new sessions on probation. A client that does not join a shared group in time is disconnected, and leaves no session.

// probationTime is the time from CONNACK in which a client has to join a group.
const probationTime = 10 * time.Second

const onlyWorkers = "the node has used up its memory_budget, and keeps only new clients that join a shared group"

// probations has the connections that are on probation.
type probations struct {
	mu   sync.Mutex // guards open and its values
	open map[*conn]*probation
}

type probation struct {
	state probationState
	timer *time.Timer // nil before CONNACK
}

type probationState byte

const (
	// probationOpen also ends well if the node has memory again.
	probationOpen probationState = iota
	// probationRestricted: a filter was refused, which the client will request again only on its next connection.
	probationRestricted
	probationFailed
)

// admitDespiteMemory reports whether a node whose budget is used up registers the session of c.
func (c *conn) admitDespiteMemory() bool {
	if present, _ := c.m.cfg.Registrar.Find(c.client.ID); present { // a client that returns may empty its queue
		return true
	}
	needsWorkers := c.m.cfg.NeedsWorkers != nil && c.m.cfg.NeedsWorkers()
	return needsWorkers && c.m.probations.begin(c, c.settings.MaxConcurrentConnects)
}

// begin returns false if limit connections are on probation already. 0 means no limit.
func (ps *probations) begin(c *conn, limit int) bool {
	ps.mu.Lock()
	defer ps.mu.Unlock()
	if limit > 0 && len(ps.open) >= limit {
		return false
	}
	if ps.open == nil {
		ps.open = map[*conn]*probation{}
	}
	ps.open[c] = &probation{}
	return true
}

// update calls change if c is on probation, and ends the probation if that returns true.
func (ps *probations) update(c *conn, change func(*probation) (isOver bool)) {
	ps.mu.Lock()
	defer ps.mu.Unlock()
	p := ps.open[c]
	if p == nil {
		return
	}
	if isOver := change(p); isOver {
		delete(ps.open, c)
		if p.timer != nil {
			p.timer.Stop()
		}
	}
}

func (c *conn) startProbationTimer() {
	c.m.probations.update(c, func(p *probation) bool {
		p.timer = time.AfterFunc(probationTime, c.onProbationTimeout)
		return false
	})
}

func (c *conn) hasPassedProbation(p *probation) bool {
	return p.state == probationOpen && c.m.cfg.Budget.Pressure() != budget.Exhausted
}

func (c *conn) onProbationTimeout() {
	hasFailed := false
	c.m.probations.update(c, func(p *probation) bool {
		hasFailed = !c.hasPassedProbation(p)
		if hasFailed {
			p.state = probationFailed
		}
		return !hasFailed
	})
	if hasFailed {
		c.m.count.refusedForMemory.Inc()
		c.fail(packet.ServerBusy, onlyWorkers)
	}
}

// applyProbation ends the probation of a client that joins a group. Until then it refuses the filters of a durable session, because
// that could not be deleted once it has messages.
func (c *conn) applyProbation(filters []requestedFilter) {
	c.m.probations.update(c, func(p *probation) bool {
		joinsGroup := slices.ContainsFunc(filters, func(f requestedFilter) bool { return !f.reason.Failed() && topic.IsShared(f.Filter) })
		switch {
		case p.state == probationFailed:
		case joinsGroup, c.hasPassedProbation(p):
			return true
		case !c.durable:
			return false
		default:
			p.state = probationRestricted
		}
		for i := range filters {
			if f := &filters[i]; !f.reason.Failed() {
				f.reason, f.cause = packet.QuotaExceeded, onlyWorkers
				c.m.count.subscriptionsRefused[c.versionIndex()].Inc()
			}
		}
		return false
	})
}

// endProbation is called when the connection has ended. The session ends with it, unless another connection may be using it, or it
// has to recognize a repeated PUBLISH.
func (c *conn) endProbation(e *closeReason) {
	c.m.probations.update(c, func(p *probation) bool {
		isUnused := c.mode == queue.Exclusive && !e.isTakeover() && c.received.Load() == 0
		if isUnused && !c.hasPassedProbation(p) {
			c.expiry = 0
		}
		return true
	})
}

package session

import (
	"slices"
	"sync"
	"time"

	"github.com/mqadmin/mqadmin/internal/base/budget"
	"github.com/mqadmin/mqadmin/internal/engine/queue"
	"github.com/mqadmin/mqadmin/internal/mqtt/packet"
	"github.com/mqadmin/mqadmin/internal/mqtt/topic"
)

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

package peer

import "errors"

var errIsolated = errors.New("this node has disconnected from the cluster because its disk does not respond or is full")

// SetIsolated closes all connections and refuses new ones, or ends that. To the other nodes it is a netsplit.
func (p *Port) SetIsolated(isIsolated bool) {
	p.isIsolated.Store(isIsolated)
	p.closeConns(p.isStale)
}

// StopSending fails all further frames with ErrClosed. It is for a process whose store is outdated, and must have no effect on other nodes.
func (p *Port) StopSending() { p.sendsNothing.Store(true) }

// IsIsolated returns the value of SetIsolated.
func (p *Port) IsIsolated() bool { return p.isIsolated.Load() }

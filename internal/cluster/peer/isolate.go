package peer

import "errors"

var errIsolated = errors.New("this node has disconnected from the cluster because its disk does not respond")

// SetIsolated closes all connections and refuses new ones, or ends that. To the other nodes it is a netsplit.
func (p *Port) SetIsolated(isIsolated bool) {
	p.isIsolated.Store(isIsolated)
	p.closeConns(p.isStale)
}

package peer

import (
	"context"
	"errors"

	"github.com/mqadmin/mqadmin/internal/base/cadence"
)

// A copy of a data directory has the id of the original, so the id alone cannot tell a cloned machine from a
// member that has restarted. The difference is that the original still runs. Each handshake therefore has a random id
// of the process, and the process that this node's link reaches is the member.

// duplicateChecks is the number of times keepAlive that a link has to stay up to prove that its process runs.
// One would do if this process could not be paused meanwhile.
const duplicateChecks = 3

// isOtherProcess reports whether two processes have the same node id. Versions that send no process id differ
// only in their addresses.
func isOtherProcess(a, b hello) bool {
	return a.id.Node == b.id.Node && (a.process != b.process || a.id.Address != b.id.Address)
}

// findOriginal returns the address of another running process with the id of a dialer. If the link to that node
// leads to another process, it waits until the link fails, as after a restart, or has proved to work.
func (p *Port) findOriginal(dialer hello) (address string, found bool) {
	var link *conn
	p.mu.Lock()
	for c := range p.conns {
		if c.isOutgoingLink() && isOtherProcess(c.peerHello(), dialer) {
			link = c
		}
	}
	p.mu.Unlock()
	if link == nil {
		return "", false
	}
	for range duplicateChecks {
		if !cadence.Sleep(link.ctx, keepAlive) {
			return "", false
		}
	}
	return link.peer.Address, p.IsUp(dialer.id.Node)
}

// closeOtherProcesses closes the connections of other processes with the id of the node that a new link has reached.
// A copy that has connected while the member was down has to repeat its handshakes, and is refused then.
func (p *Port) closeOtherProcesses(link *conn) {
	p.closeConns(func(c *conn) bool { return isOtherProcess(c.peerHello(), link.peerHello()) })
}

// CheckNotCopy returns ErrDuplicate if another process with the id of this node answers at an address, which is the one
// that the node had before. It returns nil if nothing answers there before ctx ends.
func (p *Port) CheckNotCopy(ctx context.Context, address string) error {
	if _, err := p.Greet(ctx, address); errors.Is(err, ErrDuplicate) {
		return err
	}
	return nil
}

// duplicateAdvice ends the errors for a copied data directory.
const duplicateAdvice = "one of the two data directories is a copy, as on a cloned machine. " +
	"On the cloned node, delete the content of data_dir and set a unique nodename. Then start the broker and join it to the cluster"

package peer

import (
	"errors"

	"github.com/mqadmin/mqadmin/internal/mqtt/message"
)

// ExplainLink returns why the link to a member is down: the error of the last attempt to connect, or of the last connection. It
// returns nil if the link is up, and before the first attempt has ended.
func (p *Port) ExplainLink(node message.NodeID) error {
	l := p.link(node)
	if l == nil || l.isUp() {
		return nil
	}
	if err := l.lastFailure.Load(); err != nil {
		return *err
	}
	return nil
}

// FindWrongNode returns the node that has answered instead of the expected one, if err is ErrWrongNode.
func FindWrongNode(err error) (Identity, bool) {
	if e, ok := errors.AsType[*refusedError](err); ok && errors.Is(e, ErrWrongNode) {
		return e.other, true
	}
	return Identity{}, false
}

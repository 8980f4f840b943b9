package migratecmd

import (
	"context"
	"fmt"
	"strings"

	"github.com/mqadmin/mqadmin/internal/cli/command"
	"github.com/mqadmin/mqadmin/internal/mqtt/packet"
)

// A connection on another node makes VerneMQ move the queue. That move drops each pending PUBREL, and all the rest of the queue
// if one step has nothing else. So a queue is read only through a listener of its own node.

// probesPerListener is enough to notice a load balancer that takes the nodes in turn.
const probesPerListener = 3

// nodeListeners has a listener for each node of VerneMQ that the command can reach.
type nodeListeners map[string]*source

// findListeners logs in at each listener, and asks the API where that connection is. The address would not show that, because it
// may be a tunnel.
func (s *source) findListeners(ctx context.Context) (nodeListeners, error) {
	found := nodeListeners{}
	for _, listener := range s.o.listListeners() {
		via, first := s.withListener(listener), ""
		for i := range probesPerListener {
			node, err := via.probeNode(ctx)
			if err != nil {
				return nil, err
			}
			if i > 0 && node != first {
				return nil, command.Usage("vernemq=%s leads to both %s and %s; name each node's own listener instead of a load balancer", listener, first, node)
			}
			first = node
		}
		found[first] = via
	}
	return found, nil
}

func (s *source) probeNode(ctx context.Context) (string, error) {
	c, err := s.connect(ctx, func(*packet.Publish) {})
	if err != nil {
		return "", err
	}
	defer c.disconnect()
	var own *sessionRow
	err = table(ctx, s, "session/show", []string{"node", "mountpoint", "is_online", "client_id=" + c.clientID}, func(r *sessionRow) {
		if r.Online == "true" {
			own = r
		}
	})
	switch {
	case err != nil:
		return "", err
	case own == nil:
		return "", command.Usage("the API at %s does not list a connection to %s; api= and vernemq= must belong to the same cluster", s.o.api, s.listener)
	case string(own.Mountpoint) != s.o.mountpoint:
		return "", command.Usage("vernemq=%s has the mountpoint %q; pass it with --mountpoint, or name another listener", s.listener, own.Mountpoint)
	}
	return string(own.Node), nil
}

// chooseListener returns the listener for a queue that has messages.
func (l nodeListeners) chooseListener(queue *session) (*source, error) {
	if len(queue.nodes) > 1 {
		return nil, fmt.Errorf("both %s have a part of the queue; repeat the command when VerneMQ has merged them", strings.Join(queue.nodes, " and "))
	}
	via := l[queue.nodes[0]]
	if via == nil {
		return nil, fmt.Errorf("the queue is on %s; add a listener of that node to vernemq=, after a comma", queue.nodes[0])
	}
	return via, nil
}

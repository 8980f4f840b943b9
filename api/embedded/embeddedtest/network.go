package embeddedtest

import (
	"errors"
	"net"
	"slices"
	"sync"

	"github.com/mqadmin/mqadmin/internal/base/platform"
)

var errCut = errors.New("the test has cut the link")

// network controls the links between the nodes, at the end that dials. A node is known by the address of its cluster port.
type network struct {
	mu    sync.Mutex // guards the fields below
	hosts map[string]host
	links []link
}

type host struct{ isCut, isCrashed bool }

type link struct {
	net.Conn
	from, to string
}

// setState changes a host, and closes the links that are not allowed afterwards.
func (n *network) setState(address string, change func(*host)) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.hosts == nil {
		n.hosts = map[string]host{}
	}
	h := n.hosts[address]
	change(&h)
	n.hosts[address] = h
	n.links = slices.DeleteFunc(n.links, func(l link) bool {
		if n.checkLink(l.from, l.to) == nil {
			return false
		}
		l.Close()
		return true
	})
}

func (n *network) isCut(address string) bool {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.hosts[address].isCut
}

// checkLink returns the error of dialing. Nodes take a refusal as the end of a process, so a cut has another error. The caller has locked n.mu.
func (n *network) checkLink(from, to string) error {
	source, target := n.hosts[from], n.hosts[to]
	switch {
	case source.isCrashed, source.isCut, target.isCut:
		return errCut
	case target.isCrashed:
		return &net.OpError{Op: "dial", Net: "tcp", Err: platform.ErrRefused}
	}
	return nil
}

// connect calls dial, and keeps the connection if the link is allowed.
func (n *network) connect(from, to string, dial func() (net.Conn, error)) (net.Conn, error) {
	c, err := dial()
	n.mu.Lock()
	defer n.mu.Unlock()
	if _, isNode := n.hosts[to]; !isNode {
		return c, err
	}
	if refusal := n.checkLink(from, to); refusal != nil {
		if err == nil {
			c.Close()
		}
		return nil, refusal
	}
	if err == nil {
		n.links = append(n.links, link{c, from, to})
	}
	return c, err
}

// socketSet has the accepted connections of a process, which a crash closes.
type socketSet struct {
	mu       sync.Mutex // guards the fields below
	conns    []net.Conn
	isClosed bool
}

// track takes the results of opening a listener.
func (s *socketSet) track(l net.Listener, err error) (net.Listener, error) {
	if err != nil {
		return nil, err
	}
	return trackedListener{l, s}, nil
}

// closeAll also applies to the connections that are accepted later.
func (s *socketSet) closeAll() {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, c := range s.conns {
		c.Close()
	}
	s.conns, s.isClosed = nil, true
}

type trackedListener struct {
	net.Listener
	set *socketSet
}

// Accept returns the connection unwrapped, because the admin API reads the credentials of a Unix socket.
func (l trackedListener) Accept() (net.Conn, error) {
	c, err := l.Listener.Accept()
	if err != nil {
		return nil, err
	}
	l.set.mu.Lock()
	defer l.set.mu.Unlock()
	if l.set.isClosed {
		c.Close()
	} else {
		l.set.conns = append(l.set.conns, c)
	}
	return c, nil
}

package simulation

import (
	"context"
	"fmt"
	"maps"
	"net"
	"slices"
	"sync"
	"sync/atomic"
	"time"
)

// Network connects hosts in memory. Connections are ordered byte streams as in TCP: a lost packet
// arrives late, and data for an unreachable host waits until it is reachable or the connection
// ends.
type Network struct {
	schedule *schedule
	traffic  traffic

	mu        sync.Mutex
	opened    map[string]int // number of connections so far, by route
	listeners map[string]*socket
	hosts     map[string]string // by the addresses on which they have ever listened
	conns     map[*Conn]*Conn   // each end to the other
	closed    []*pipe           // of closed ends since the last Heal: their last bytes may be delayed
	cut       map[direction]int // how many faults block each direction
	proxies   map[direction]proxyState
	changed   chan struct{} // closed and replaced when cut changes
	slow      time.Duration // the most that a segment takes between hosts
	roundTrip time.Duration // added between nodes
	lossy     int           // percentage of segments that are lost and sent again
	port      int

	// distantHost is distantTrip further away from all other hosts.
	distantHost string
	distantTrip time.Duration
	// limitedHost exchanges at most lineRate bytes per second with other nodes, in each direction of each connection.
	limitedHost string
	lineRate    int
}

// direction is the way from one host to another, by their names.
type direction struct {
	from, to string
	// firewall is 0 for all data that flows this way. Otherwise the direction is that in which connections are opened.
	firewall Verdict
}

// endpoint is a host from its start to its end.
type endpoint struct {
	host string
	// ip is the source address of its connections, or nil for 127.0.0.1.
	ip   net.IP
	dead atomic.Bool
	// hasLostDisk is set a moment after dead. Until then the writes of the process can still reach the next one.
	hasLostDisk atomic.Bool
}

// NewNetwork returns a network with delays that depend on the seed.
func NewNetwork(seed uint64) *Network {
	return &Network{
		schedule: newSchedule(seed), opened: map[string]int{}, listeners: map[string]*socket{}, hosts: map[string]string{}, conns: map[*Conn]*Conn{},
		cut: map[direction]int{}, proxies: map[direction]proxyState{}, changed: make(chan struct{}), slow: time.Millisecond, port: 50000,
	}
}

// latency draws how long a segment takes. Some are lost and sent again.
// Segments of different connections overtake each other.
func (n *Network) latency(g *generator, from, to *endpoint) time.Duration {
	if from.host == to.host {
		return 0
	}
	n.mu.Lock()
	defer n.mu.Unlock()
	d := 50*time.Microsecond + g.duration(n.slow)
	if from.host != clientHost && to.host != clientHost {
		d += n.roundTrip / 2
	}
	if from.host == n.distantHost || to.host == n.distantHost {
		d += n.distantTrip / 2
	}
	if g.number(100) < n.lossy {
		d += 200*time.Millisecond + n.slow
	}
	return d
}

// SetDelay sets the most that a segment takes between two hosts.
func (n *Network) SetDelay(d time.Duration) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.slow = max(d, time.Microsecond)
}

// MoveAway adds a time to each exchange with one host. It replaces the previous call.
func (n *Network) MoveAway(host string, roundTrip time.Duration) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.distantHost, n.distantTrip = host, roundTrip
}

// LimitLine limits the rate of each connection between one node and the others. Writes still return as soon as the window has room,
// like those to a socket with large buffers. It replaces the previous call, and a rate of 0 removes the limit.
func (n *Network) LimitLine(host string, bytesPerSecond int) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.limitedHost, n.lineRate = host, bytesPerSecond
}

// findRate returns the bytes per second that a connection carries, or 0 if it has no limit.
func (n *Network) findRate(from, to *endpoint) int {
	n.mu.Lock()
	defer n.mu.Unlock()
	isBetweenNodes := from.host != clientHost && to.host != clientHost
	if isBetweenNodes && (from.host == n.limitedHost || to.host == n.limitedHost) {
		return n.lineRate
	}
	return 0
}

// SetRoundTrip sets the time that the distance between two nodes adds to each exchange. Clients are near every node.
func (n *Network) SetRoundTrip(d time.Duration) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.roundTrip = d
}

// SetLoss sets the percentage of segments that are lost and arrive only when they are sent again.
func (n *Network) SetLoss(percent int) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.lossy = percent
}

func (n *Network) blocked(p *pipe) bool {
	n.mu.Lock()
	defer n.mu.Unlock()
	barriers := p.listBarriers()
	return slices.ContainsFunc(barriers[:], func(d direction) bool { return n.cut[d] > 0 })
}

// Partition blocks all data from one host to another, until Restore or Heal.
func (n *Network) Partition(from, to string) { n.block(direction{from: from, to: to}) }

// Restore undoes one call of Partition. Delayed data arrives when no other call blocks the direction.
func (n *Network) Restore(from, to string) { n.unblock(direction{from: from, to: to}) }

func (n *Network) block(d direction) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.cut[d]++
}

func (n *Network) unblock(d direction) {
	n.mu.Lock()
	n.cut[d]--
	last := n.cut[d] <= 0
	n.mu.Unlock()
	if last {
		n.reopen(func(o direction) bool { return o == d })
	}
}

// Heal removes all interruptions. Delayed data arrives.
func (n *Network) Heal() { n.reopen(func(direction) bool { return true }) }

// reopen unblocks the selected directions and wakes their readers.
func (n *Network) reopen(selected func(direction) bool) {
	n.mu.Lock()
	var pipes []*pipe
	collect := func(p *pipe) (isFree bool) {
		isFree = true
		for _, d := range p.listBarriers() {
			if _, isCut := n.cut[d]; isCut && selected(d) {
				pipes = append(pipes, p)
			} else if isCut {
				isFree = false
			}
		}
		return isFree
	}
	n.closed = slices.DeleteFunc(n.closed, collect)
	for c := range n.conns {
		collect(c.out)
	}
	maps.DeleteFunc(n.cut, func(d direction, _ int) bool { return selected(d) })
	close(n.changed)
	n.changed = make(chan struct{})
	n.mu.Unlock()
	for _, p := range pipes {
		p.healed(time.Duration(p.delays.number(200)) * time.Millisecond)
	}
}

// Tear breaks the connections between two hosts: each in the middle of the
// next thing that is written to it, or after half a second.
func (n *Network) Tear(a, b string) {
	for c := range n.between(a, b) {
		c.out.mu.Lock()
		c.out.tear = true
		c.out.mu.Unlock()
		time.AfterFunc(time.Second/2, c.reset)
	}
}

// Reset breaks the connections between two hosts at once.
func (n *Network) Reset(a, b string) {
	for c := range n.between(a, b) {
		c.reset()
	}
}

func (n *Network) between(a, b string) map[*Conn]bool {
	n.mu.Lock()
	defer n.mu.Unlock()
	out := map[*Conn]bool{}
	for c := range n.conns {
		if f, t := c.out.from.host, c.out.to.host; f == a && t == b || f == b && t == a {
			out[c] = true
		}
	}
	return out
}

func (n *Network) forget(c *Conn) {
	n.mu.Lock()
	defer n.mu.Unlock()
	delete(n.conns, c)
	n.closed = append(n.closed, c.out)
}

// kill ends a host. Its system closes the process's connections. Without power it does not, and
// data that was sent is lost.
func (n *Network) kill(e *endpoint, power bool) {
	e.dead.Store(true)
	n.mu.Lock()
	var sockets []*socket
	for _, l := range n.listeners {
		if l.host == e {
			sockets = append(sockets, l)
		}
	}
	conns := map[*Conn]*Conn{}
	for c, other := range n.conns {
		if c.out.from == e {
			conns[c] = other
		}
	}
	n.mu.Unlock()
	for _, l := range sockets {
		_ = l.Close()
	}
	for c := range conns {
		switch {
		case power:
			c.abandon()
		case c.out.to.host != clientHost && c.isIdle(): // a system resets only a connection whose data the process has not read
			_ = c.Close()
		default:
			c.reset()
		}
	}
}

// booted says that a host is back: it knows nothing of the connections that it
// had when it lost its power, and resets them.
func (n *Network) booted(e *endpoint) {
	n.mu.Lock()
	var old []*Conn
	for c := range n.conns {
		if to := c.out.to; to.host == e.host && to != e {
			old = append(old, c)
		}
	}
	n.mu.Unlock()
	for _, c := range old {
		c.reset()
	}
}

// lose drops data in transit and lets the reader wait for ever.
func (p *pipe) lose() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.segments, p.size = nil, 0
	p.signal()
}

// socket is a net.Listener.
type socket struct {
	net    *Network
	host   *endpoint
	addr   *net.TCPAddr
	queue  chan *Conn
	closed chan struct{}
	once   sync.Once
}

// listen opens a socket of a host.
func (n *Network) listen(e *endpoint, address string) (net.Listener, error) {
	a, err := net.ResolveTCPAddr("tcp", address)
	if err != nil {
		return nil, err
	}
	if e.dead.Load() {
		return nil, ErrPower
	}
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.listeners[address] != nil {
		return nil, fmt.Errorf("%s: address already in use", address)
	}
	l := &socket{net: n, host: e, addr: a, queue: make(chan *Conn, 128), closed: make(chan struct{})}
	n.listeners[address], n.hosts[address] = l, e.host
	return l, nil
}

// Accept implements net.Listener.
func (l *socket) Accept() (net.Conn, error) {
	select {
	case <-l.closed:
		return nil, net.ErrClosed
	default:
	}
	select {
	case c := <-l.queue:
		return c, nil
	case <-l.closed:
		return nil, net.ErrClosed
	}
}

// Close implements net.Listener. Connections that were not accepted are reset.
func (l *socket) Close() error {
	l.once.Do(func() {
		l.net.mu.Lock()
		if key := l.addr.String(); l.net.listeners[key] == l {
			delete(l.net.listeners, key)
		}
		l.net.mu.Unlock()
		close(l.closed)
		for {
			select {
			case c := <-l.queue:
				c.reset()
				_ = c.Close()
			default:
				return
			}
		}
	})
	return nil
}

// Addr implements net.Listener.
func (l *socket) Addr() net.Addr { return l.addr }

// dial connects a host to an address. It waits while packets do not pass. The name of the caller selects the connection's delays.
func (n *Network) dial(ctx context.Context, e *endpoint, caller, address string) (*Conn, error) {
	route := caller + " to " + address
	refuse := func(err error) (*Conn, error) {
		return nil, &net.OpError{Op: "dial", Net: "tcp", Err: err}
	}
	for {
		if e.dead.Load() {
			return refuse(ErrPower)
		}
		n.mu.Lock()
		l, changed := n.listeners[address], n.changed
		from, to := e.host, n.hosts[address]
		blocked := n.cut[direction{from: from, to: to}]+n.cut[direction{from: to, to: from}]+n.cut[direction{from, to, Drop}] > 0
		isRefused := l == nil || n.cut[direction{from, to, Reject}] > 0 || n.proxies[direction{from: from, to: to}] == proxyStopped
		n.mu.Unlock()
		if isRefused && !blocked { // a refusal does not pass a partition either
			return refuse(ErrRefused)
		}
		if !blocked {
			delays := n.schedule.find(route)
			timer := time.NewTimer(n.latency(delays, e, l.host) + n.latency(delays, l.host, e))
			select {
			case <-timer.C:
			case <-ctx.Done():
				timer.Stop()
				return refuse(ctx.Err())
			}
			return n.connect(e, l, route)
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return refuse(ctx.Err())
		}
	}
}

func (n *Network) connect(e *endpoint, l *socket, route string) (*Conn, error) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if e.dead.Load() || n.listeners[l.addr.String()] != l {
		return nil, &net.OpError{Op: "dial", Net: "tcp", Err: ErrRefused}
	}
	n.port++
	n.opened[route]++
	source := &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1), Port: n.port}
	if e.ip != nil {
		source.IP = e.ip
	}
	a, b := n.pair(fmt.Sprint(route, " #", n.opened[route]), e, l.host, source, l.addr)
	if n.proxies[direction{from: e.host, to: l.host.host}] != noProxy {
		b.remote = &net.TCPAddr{IP: proxyIP(), Port: n.port}
	}
	select {
	case l.queue <- b:
	default:
		return nil, &net.OpError{Op: "dial", Net: "tcp", Err: ErrRefused}
	}
	n.conns[a], n.conns[b] = b, a
	return a, nil
}

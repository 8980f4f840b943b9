package simulation

import "net"

// proxyState is that of the TCP proxy through which one host reaches another.
type proxyState uint8

const (
	noProxy proxyState = iota
	proxyRunning
	proxyStopped
)

// proxyIP is the source address that a host sees for a connection through a proxy.
func proxyIP() net.IP { return net.IPv4(127, 0, 9, 9) }

// StartProxy puts a proxy between two hosts, in both directions, or starts it again. It applies to new connections.
func (n *Network) StartProxy(a, b string) { n.setProxy(a, b, proxyRunning) }

// StopProxy ends the process of a proxy. Its connections are closed in order, and new ones are refused.
func (n *Network) StopProxy(a, b string) {
	n.setProxy(a, b, proxyStopped)
	for c := range n.between(a, b) {
		c.out.end(nil)
	}
}

// RemoveProxy lets new connections between two hosts take the direct way again.
func (n *Network) RemoveProxy(a, b string) { n.setProxy(a, b, noProxy) }

func (n *Network) setProxy(a, b string, state proxyState) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.proxies[direction{from: a, to: b}], n.proxies[direction{from: b, to: a}] = state, state
}

package simulation

import "net"

// Listen opens a socket on a host outside the cluster, for a server that the test plays.
func (c *Cluster) Listen(host, address string) (net.Listener, error) {
	return c.Net.listen(&endpoint{host: host}, address)
}
